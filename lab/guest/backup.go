package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/lab/pvetool"
)

// stopWait is how long vzdump waits for a shutdown.
const stopWait = 10 * time.Minute

// prelaunch is the state of a QEMU whose guest has not begun to run.
const prelaunch = "prelaunch"

// HoldForBackup is what vzdump does to a guest while read reads its disks: it locks it, restarts it in the mode "stop",
// and runs a QEMU for a VM that is stopped. These starts have no task.
func (w *World) HoldForBackup(ctx context.Context, node string, id int, mode string, read func() error) error {
	a, k := w.Host(node).byDaemon(ctx), vm
	if slices.Contains(a.ids(ct, node), id) {
		k = ct
	}
	a.backups.Add(1)
	defer a.backups.Add(-1)
	var conf *Config
	err := a.change(ctx, k, id, func(c *Config) error {
		refusal := locked(k, c)
		conf, c.Values["lock"] = c, "backup"
		return refusal
	})
	if err != nil {
		return err
	}
	defer func() { _ = a.SetLock(context.WithoutCancel(ctx), id, "") }() // without power or quorum the lock stays
	switch runs := a.runs(id); {
	case runs && mode == "stop":
		return a.readStopped(ctx, k, id, read)
	case !runs && k == vm:
		i := &instance{k: vm, id: id, conf: conf, halted: prelaunch}
		if err := a.enter(i); err != nil {
			return err
		}
		defer func() {
			if a.statusOf(i) == prelaunch {
				a.leave(i)
			}
		}()
	}
	return read()
}

// startInBackup is the start of a VM whose QEMU runs while it is backed up: the guest runs in that process.
func (a *actor) startInBackup(id int) {
	if i := a.instanceOf(id); i != nil {
		a.w.under(func() {
			if i.halted == prelaunch {
				i.halted = ""
				a.w.trackOutage(id)
			}
		})
	}
}

// removeBackupLocks is what a node does before it starts all its guests, unless a backup is running.
func (a *actor) removeBackupLocks(ctx context.Context, say func(string)) {
	if a.backups.Load() > 0 {
		return
	}
	for _, g := range a.inStartOrder() {
		conf, err := a.load(g.k, g.id)
		if err == nil && conf.Values["lock"] == "backup" && a.SetLock(ctx, g.id, "") == nil {
			say(fmt.Sprintf("removed left over backup lock from '%d'!", g.id))
		}
	}
}

// readStopped keeps a container down while it is read. A VM runs again as soon as its backup has begun.
func (a *actor) readStopped(ctx context.Context, k *kind, id int, read func() error) error {
	if a.managed(k, id) {
		return errStopOfService
	}
	stop := func(ctx context.Context, _ io.Writer) error { return a.halt(ctx, k, id, stopWait, k == ct) }
	start := func() error { return a.launch(ctx, k, id, startOptions{skipLock: true}, func(string) {}) }
	if k == ct {
		if err := stop(ctx, io.Discard); err != nil {
			return err
		}
		return cmp.Or(read(), start())
	}
	if _, err := a.node.Tasks().Background(ctx, &pvetool.Task{Kind: "qmshutdown", ID: strconv.Itoa(id)}, stop); err != nil {
		return err
	}
	if err := start(); err != nil {
		return err
	}
	return read()
}

var errStopOfService = errors.New("Cannot execute a backup with stop mode on a HA managed and enabled Service. " +
	"Use snapshot mode or disable the Service.")
