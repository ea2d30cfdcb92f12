package provision

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// run performs a drill, and removes its copy however that ends.
func (all *drills) run(ctx context.Context, t module.Target, d *drill) error {
	select {
	case all.turn <- struct{}{}:
		defer func() { <-all.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for _, old := range d.leftovers {
		if err := old.remove(ctx, t); err != nil {
			return err
		}
	}
	out, failed := d.perform(ctx, t)
	if err := d.copy.remove(ctx, t); err != nil {
		return errors.Join(failed, err)
	}
	if failed != nil {
		return &module.RevertedError{Cause: failed}
	}
	all.results.Store(drillKey(t, d.drillArgs), out)
	return nil
}

// drillGrace is the time for the removal after the task's own is over.
const drillGrace = time.Minute

func (c drillCopy) remove(ctx context.Context, t module.Target) error {
	if ctx.Err() != nil {
		var cancel func()
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), drillGrace)
		defer cancel()
	}
	r, err := runOn(ctx, t, c.node, c.removal())
	if err != nil {
		return fmt.Errorf("the copy %d may still exist (pxrun release or the next drill removes it): %w", c.id, err)
	}
	if _, caveat, ok := strings.Cut(r.Out(), module.UndoCaveat); ok {
		t.Warn(c.node, caveat)
	}
	return nil
}

// runOn runs a script that must succeed.
func runOn(ctx context.Context, t module.Target, node string, c transport.Command) (transport.Result, error) {
	r, err := members.Try(ctx, t, node, c)
	if err == nil && r.Exit != 0 {
		err = fmt.Errorf("%s: exit %d: %s", node, r.Exit, drillSaid(r))
	}
	return r, err
}

// drillSaid is the end of a command's output, in one line.
func drillSaid(r transport.Result) string {
	lines := strings.Split(strings.TrimSpace(string(r.Stdout)+string(r.Stderr)), "\n")
	return cmp.Or(strings.Join(lines[max(0, len(lines)-6):], "; "), "no output")
}

// perform restores, starts and checks the copy, and tells how long each step took, as far as they succeeded.
func (d *drill) perform(ctx context.Context, t module.Target) (drillOut, error) {
	out := drillOut{Backup: d.backup.Volume, Age: int(d.age().Seconds())}
	conn, err := t.Conn(ctx, d.copy.node)
	if err != nil {
		return out, err
	}
	if err := d.chooseID(ctx, t, d.copy.node); err != nil { // a drill that was planned at the same time may have used it up
		return out, err
	}
	d.copy.id = d.spare()
	if err := d.stillFits(ctx, t, conn); err != nil {
		return out, err
	}
	report := fmt.Sprintf("guest %d: backup %s old", d.Guest, humanize.Span(d.age()))
	if d.backup.outside != nil {
		report += fmt.Sprintf(" (missing from the backup: all data of %s)", strings.Join(d.backup.outside, ", "))
	}
	defer func() { t.Output().Tell(d.copy.node, report) }()
	var took time.Duration
	for _, step := range []struct {
		done    string
		seconds *int
		do      func(context.Context, module.Target, transport.Conn) error
	}{{"restored", &out.Restore, d.restore}, {"started", &out.Start, d.start}, {"checked", &out.Check, d.check}} {
		if err := t.Rules().GoOn(ctx, d.copy.node); err != nil {
			return out, err
		}
		began := time.Now()
		if err := step.do(ctx, t, conn); err != nil {
			return out, err
		}
		took = time.Since(began).Round(time.Second)
		*step.seconds = int(took.Seconds())
		report += fmt.Sprintf(", %s in %s", step.done, humanize.Span(took))
	}
	if err := t.Sleep(ctx, max(0, d.StayUp-took)); err != nil {
		return out, err
	}
	return out, d.running(ctx, conn)
}

// stillFits asks the storage itself: the plan had pvestatd's last report, and other copies may have come and gone.
func (d *drill) stillFits(ctx context.Context, t module.Target, conn transport.Conn) error {
	node := d.copy.node
	r, err := runOn(ctx, t, node, drillProbe(d.copy.id))
	if err != nil {
		return err
	}
	if d.nodes[node], err = parseDrillNode(node, r.Out()); err != nil {
		return err
	}
	var status struct{ Total, Avail int64 }
	if err := api.Do(ctx, conn, api.Get(api.Join("/nodes", node, "storage", d.copy.storage, "status"), nil), &status); err != nil {
		return err
	}
	if why := d.lacks(node, d.copy.storage, status.Total, status.Avail); why != "" {
		return d.noRoom(why)
	}
	return nil
}

func (d *drill) restore(ctx context.Context, t module.Target, conn transport.Conn) error {
	d.copy.mark = drillMark + rand.Text()
	parameters := d.backup.parameters(d.copy)
	if d.Limit > 0 {
		parameters.Set("bwlimit", strconv.Itoa(d.Limit))
	}
	if _, err := runOn(ctx, t, d.copy.node, d.copy.restoring(d.backup, parameters)); err != nil {
		return err
	}
	var r transport.Result
	err := t.WaitFor(ctx, module.Condition{
		Name: d.backup.Volume + " is restored", Timeout: d.Restore, Every: time.Second,
		Check: func(ctx context.Context) (err error) {
			if r, err = conn.Run(ctx, d.copy.outcome(d.backup.kind)); err == nil && r.Exit == drillBusy {
				return errors.New(drillSaid(r))
			}
			return err
		},
	})
	switch {
	case err != nil:
		return err
	case r.Exit != 0:
		return fmt.Errorf("the restore of %s failed: %s", d.backup.Volume, drillSaid(r))
	}
	if ties := d.copy.ties(r.Out()); len(ties) > 0 {
		return fmt.Errorf("the copy was not started, since it is not isolated: it has %s", strings.Join(ties, ", "))
	}
	return nil
}

func (d *drill) path(segments ...string) string {
	return api.Join(api.Join("/nodes", d.copy.node, d.backup.kind.API(), strconv.Itoa(d.copy.id)), segments...)
}

func (d *drill) start(ctx context.Context, t module.Target, _ transport.Conn) error {
	return members.Call(ctx, t, d.copy.node, api.Call{Method: http.MethodPost, Path: d.path("status", "start")}, nil)
}

var errDrillDown = errors.New("the copy did not keep running")

// running also fails for a VM that QEMU has paused, as it does after an I/O error.
func (d *drill) running(ctx context.Context, conn transport.Conn) error {
	var s struct{ Status, QMPStatus string }
	if err := api.Do(ctx, conn, api.Get(d.path("status", "current"), nil), &s); err != nil {
		return err
	}
	if state := cmp.Or(s.QMPStatus, s.Status); state != "running" {
		return fmt.Errorf("%w: its state is %q", errDrillDown, state)
	}
	return nil
}

func (d *drill) check(ctx context.Context, t module.Target, conn transport.Conn) error {
	await := func(name string, try func(context.Context) error) error {
		return t.WaitFor(ctx, module.Condition{Name: name, Timeout: d.Ready, Check: func(ctx context.Context) error {
			err := d.running(ctx, conn)
			if errors.Is(err, errDrillDown) {
				return module.Fatal(err)
			} else if err != nil {
				return err
			}
			return try(ctx)
		}})
	}
	if d.asksAgent() {
		ping := api.Call{Method: http.MethodPost, Path: d.path("agent", "ping")}
		err := await("the guest agent of the copy responds", func(ctx context.Context) error { return api.Do(ctx, conn, ping, nil) })
		if err != nil {
			return err
		}
	}
	if len(d.Command) == 0 {
		return nil
	}
	inside := guest.Detail{Guest: guest.Guest{ID: d.copy.id, Kind: d.backup.kind, Node: d.copy.node}}
	return await("the command succeeds in the copy", func(ctx context.Context) error {
		r, err := guest.Exec(ctx, conn, inside, transport.Command{Argv: d.Command, Mutates: true, Timeout: d.Ready})
		if err == nil && r.Exit != 0 {
			return fmt.Errorf("exit %d: %s", r.Exit, drillSaid(r))
		}
		return err
	})
}
