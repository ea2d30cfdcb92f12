package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/sourcegraph/conc"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// worker adapts a function that says lines to a task's.
func worker(work func(ctx context.Context, say func(string)) error) func(context.Context, io.Writer) error {
	return func(ctx context.Context, out io.Writer) error {
		return work(ctx, func(line string) { fmt.Fprintln(out, line) })
	}
}

// start is qm start and pct start. With migratedfrom it makes a machine that waits for a migration.
func start(ctx context.Context, c *call) int {
	o := startOptions{skipLock: c.o.Is("skiplock"), incoming: c.o.Values["migratedfrom"], qemu: c.o.Values["machine"], model: c.o.Values["forcecpu"]}
	if where := c.o.Values["targetstorage"]; where != "" {
		o.storages = parseStorageMap(where).of
	}
	if o.incoming != "" && c.o.Values["stateuri"] == "" {
		o.incoming = "" // an offline guest is started on its new node
	}
	if o.incoming == "" {
		if _, err := c.load(c.k, c.id); err != nil {
			return c.fail(err)
		}
		if !o.skipLock && c.managed(c.k, c.id) {
			return c.requestHA(ctx, "hastart", fmt.Sprintf("Requesting HA start for %s %d", c.k.noun, c.id), "set", c.sid(), "--state", "started")
		}
		if c.k == ct && c.runs(c.id) {
			return c.fail(fmt.Errorf("CT %d already running", c.id))
		}
	}
	return c.task(ctx, c.k.task+"start", func(ctx context.Context, say func(string)) error {
		if c.k == ct {
			unlock, err := c.lockFile(ctx, ct, c.id)
			if err != nil {
				return err
			}
			defer unlock()
		}
		return c.launch(ctx, c.k, c.id, o, say)
	})
}

// defaultShutdown is how long a shutdown waits for the guest.
func (k *kind) defaultShutdown(c *Config) time.Duration {
	if k == ct {
		return 60 * time.Second
	}
	if down := pvecfg.Properties(c.Values["startup"])["down"]; down != "" {
		if n, err := strconv.Atoi(down); err == nil {
			return time.Duration(n) * time.Second
		}
	}
	return 180 * time.Second
}

// stop is qm stop and pct stop.
func stop(ctx context.Context, c *call) int {
	conf, err := c.load(c.k, c.id)
	if err != nil && c.o.Values["migratedfrom"] == "" {
		return c.fail(c.noGuest())
	}
	if err == nil && !c.o.Is("skiplock") {
		if c.managed(c.k, c.id) {
			return c.requestHA(ctx, "hastop", fmt.Sprintf("Requesting HA stop for %s %d", c.k.noun, c.id), "crm-command", "stop", c.sid(), "0")
		}
		if c.k == ct && !c.runs(c.id) {
			return c.fail(fmt.Errorf("CT %d not running", c.id))
		}
	}
	return c.task(ctx, c.k.task+"stop", func(ctx context.Context, say func(string)) error {
		if c.k == ct {
			return c.powerDownLocked(ctx, 0, true, say)
		}
		if conf != nil && !c.o.Is("skiplock") {
			if err := locked(c.k, conf); err != nil {
				return err
			}
		}
		return c.powerDown(ctx, c.k, c.id, 0, true, say)
	})
}

// shutdown is qm shutdown and pct shutdown.
func shutdown(ctx context.Context, c *call) int {
	conf, err := c.load(c.k, c.id)
	if err != nil {
		return c.fail(c.noGuest())
	}
	timeout := c.k.defaultShutdown(conf)
	if _, ok := c.o.Values["timeout"]; ok {
		timeout = time.Duration(c.o.Int("timeout")) * time.Second
	}
	if c.managed(c.k, c.id) { // also with skiplock
		return c.requestHA(ctx, "hashutdown", fmt.Sprintf("Requesting HA stop for %s %d", c.k.noun, c.id), "crm-command", "stop", c.sid(), strconv.Itoa(int(timeout.Seconds())))
	}
	if c.k == ct && !c.runs(c.id) {
		return c.fail(fmt.Errorf("CT %d not running", c.id))
	}
	return c.task(ctx, c.k.task+"shutdown", func(ctx context.Context, say func(string)) error {
		return c.powerDownLocked(ctx, max(timeout, time.Millisecond), c.o.Is("forceStop"), say)
	})
}

// powerDownLocked reads the config only once it has the lock file, so it fails after a migration that held that lock.
func (c *call) powerDownLocked(ctx context.Context, timeout time.Duration, force bool, say func(string)) error {
	unlock, err := c.lockFile(ctx, c.k, c.id)
	if err != nil {
		return err
	}
	defer unlock()
	conf, err := c.load(c.k, c.id)
	if err != nil {
		return err
	}
	if err := locked(c.k, conf); err != nil && !c.o.Is("skiplock") {
		return err
	}
	return c.powerDown(ctx, c.k, c.id, timeout, force, say)
}

// cleanupTime lies between the end of a VM's reboot task and the beginning of its start task.
const cleanupTime = 2 * time.Second

// resume lets a paused VM run again.
func resume(ctx context.Context, c *call) int {
	conf, err := c.load(vm, c.id)
	i := c.instanceOf(c.id)
	if err == nil && i == nil {
		err = fmt.Errorf("VM %d not running", c.id)
	}
	if err != nil {
		return c.fail(err)
	}
	return c.task(ctx, "qmresume", func(context.Context, func(string)) error {
		if err := locked(vm, conf); err != nil && conf.Values["lock"] != "backup" {
			return err
		}
		c.w.mu.Lock()
		defer c.w.mu.Unlock()
		if i.halted == internalError {
			return fmt.Errorf("VM %d qmp command 'cont' failed - Resetting the Virtual Machine is required", c.id)
		}
		i.incoming, i.paused, i.halted = false, false, ""
		c.w.trackOutage(c.id)
		return nil
	})
}

// reboot is qm reboot and pct reboot: a shutdown and a start, which applies what is pending.
func reboot(ctx context.Context, c *call) int {
	conf, err := c.load(c.k, c.id)
	if err == nil && !c.runs(c.id) {
		err = fmt.Errorf("%s %d not running", c.k.noun, c.id)
	}
	if err != nil {
		return c.fail(err)
	}
	timeout := cmp.Or(time.Duration(c.o.Int("timeout"))*time.Second, c.k.defaultShutdown(conf))
	return c.task(ctx, c.k.task+"reboot", func(ctx context.Context, say func(string)) error {
		unlock, err := c.lockFile(ctx, c.k, c.id)
		if err != nil {
			return err
		}
		defer unlock()
		if !c.runs(c.id) { // it has ended or left while this task waited
			return nil
		}
		if err := locked(c.k, conf); err != nil {
			return err
		}
		if err := c.powerDown(ctx, c.k, c.id, timeout, c.k == ct, say); err != nil { // a container is killed
			return err
		}
		if c.k == ct {
			return c.launch(ctx, ct, c.id, startOptions{}, say)
		}
		// qmeventd starts a VM again, after this task has ended. It leaves an HA guest to HA (qemu-server 9, API2/Qemu.pm, vm_start).
		c.m.Work([]string{"/usr/sbin/qm", "cleanup", strconv.Itoa(c.id)}, func(ctx context.Context) {
			if c.m.Sleep(ctx, cleanupTime) != nil {
				return
			}
			if daemon := c.byDaemon(ctx); !daemon.managed(vm, c.id) {
				_ = daemon.startInTask(ctx, vm, c.id) // its task has the error
			}
		})
		return nil
	})
}

// powerDown is halt with the second wait that a container gets. A guest that is down takes its pending changes.
func (a *actor) powerDown(ctx context.Context, k *kind, id int, timeout time.Duration, force bool, say func(string)) error {
	err := a.halt(ctx, k, id, timeout, force)
	if err == nil {
		if conf, gone := a.load(k, id); gone == nil && a.node.Writable() {
			return a.applyPending(ctx, k, id, conf, say)
		}
	}
	if !errors.Is(err, errStillRuns) {
		return err
	}
	// pct only warns, and waits once more, five seconds longer (pve-container 6.1, LXC.pm, vm_stop).
	say(fmt.Sprintf("command 'lxc-stop -n %d --nokill --timeout %d' failed: exit code 1", id, int(timeout.Seconds())))
	return a.halt(ctx, k, id, timeout+5*time.Second, false)
}

// boot starts the guests that are to start with the node, in the background: pve-guests waits for the quorum first.
func (h *Host) boot(context.Context) error {
	h.booting.Add(1)
	if !h.m.Work([]string{"/usr/bin/perl", "-T", "/usr/bin/pvesh", "--nooutput", "create", "/nodes/localhost/startall"}, func(ctx context.Context) {
		defer h.booting.Add(-1)
		h.startAll(pvetool.ByDaemon(ctx, "pve-guests"), false, nil)
	}) {
		h.booting.Add(-1)
	}
	return nil
}

// startAll starts the guests of the node, only those with onboot unless force is set, and only those named if any are.
func (h *Host) startAll(ctx context.Context, force bool, only map[int]bool) {
	for !h.node.Writable() {
		if h.m.Sleep(ctx, time.Second) != nil {
			return
		}
	}
	a := h.byDaemon(ctx)
	_, _ = h.node.Tasks().Background(ctx, &pvetool.Task{Kind: "startall"}, worker(func(ctx context.Context, say func(string)) error {
		a.removeBackupLocks(ctx, say)
		for _, g := range a.inStartOrder() {
			k, id := g.k, g.id
			conf, err := a.load(k, id)
			if err != nil || !conf.is("onboot") && !force || conf.is("template") || a.managed(k, id) || a.runs(id) || only != nil && !only[id] {
				continue
			}
			say(fmt.Sprintf("Starting %s %d", k.noun, id))
			if err := a.startInTask(ctx, k, id); err != nil {
				say(fmt.Sprintf("Starting %s %d failed: %s", k.noun, id, err))
			}
			if ctx.Err() != nil {
				return ctx.Err()
			}
		}
		return nil
	}))
}

type ranked struct {
	k         *kind
	id, order int
}

// inStartOrder sorts the node's guests by the order in their option startup, then by ID. Those without one come last.
func (a *actor) inStartOrder() (all []ranked) {
	for _, k := range []*kind{vm, ct} {
		for _, id := range a.ids(k, a.name) {
			g := ranked{k, id, math.MaxInt}
			if conf, err := a.load(k, id); err == nil {
				p := pvecfg.Properties(conf.Values["startup"])
				if n, err := strconv.Atoi(cmp.Or(p["order"], p[""])); err == nil {
					g.order = n
				}
			}
			all = append(all, g)
		}
	}
	slices.SortFunc(all, func(x, y ranked) int { return cmp.Or(cmp.Compare(x.order, y.order), cmp.Compare(x.id, y.id)) })
	return all
}

// shutdown stops the guests before the node goes down: all that run and that the HA manager does not look after.
func (h *Host) shutdown(context.Context) error {
	done := make(chan struct{})
	if h.m.Work([]string{"/usr/bin/perl", "-T", "/usr/bin/pvesh", "--nooutput", "create", "/nodes/localhost/stopall"}, func(ctx context.Context) {
		defer close(done)
		h.stopAll(pvetool.ByDaemon(ctx, "pve-guests"), 180*time.Second, nil)
	}) {
		<-done
	}
	return nil
}

func (h *Host) stopAll(ctx context.Context, timeout time.Duration, only map[int]bool) {
	a := h.byDaemon(ctx)
	h.w.mu.Lock()
	all := slices.Collect(maps.Values(h.running))
	h.w.mu.Unlock()
	_, _ = h.node.Tasks().Background(ctx, &pvetool.Task{Kind: "stopall"}, worker(func(ctx context.Context, say func(string)) error {
		var stopping conc.WaitGroup
		for _, i := range all {
			if only != nil && !only[i.id] || a.managed(i.k, i.id) {
				continue
			}
			say(fmt.Sprintf("Stopping %s %d (timeout = %d seconds)", i.k.noun, i.id, int(timeout.Seconds())))
			stopping.Go(func() {
				task := &pvetool.Task{Kind: i.k.task + "shutdown", ID: strconv.Itoa(i.id)}
				_, _ = h.node.Tasks().Background(ctx, task, func(ctx context.Context, _ io.Writer) error {
					return a.halt(ctx, i.k, i.id, timeout, true) // force leaves nothing behind
				})
			})
		}
		stopping.Wait()
		return ctx.Err()
	}))
}
