package scripts

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

var _ lua.RestartableGuest = (*scriptGuest)(nil)

// restartTask is a reboot or a rollback.
type restartTask struct {
	guest.Cycle
	name      string
	grace     time.Duration // the time that the guest itself may take
	unchecked bool          // whether it can start again is not asked
}

func (g *scriptGuest) Reboot(ctx context.Context, timeout time.Duration, force, unchecked bool) (bool, error) {
	op := guest.Reboot{Timeout: timeout, Force: force}
	return g.restart(ctx, restartTask{Cycle: op, name: "reboot", grace: timeout, unchecked: unchecked})
}

func (g *scriptGuest) Rollback(ctx context.Context, snapshot string, start *bool, unchecked bool) (bool, error) {
	op := guest.Rollback{Name: snapshot, Start: start}
	return g.restart(ctx, restartTask{Cycle: op, name: "rollback", unchecked: unchecked})
}

// job names the task's job after what its mark says, so that a task which hands the guest back to HA finds it.
func (task restartTask) job(d guest.Detail) string {
	if _, reboots := task.Cycle.(guest.Reboot); reboots {
		return d.ShutdownJob("restart")
	}
	if task.Predict(d).Running() {
		return d.ShutdownJob("started")
	}
	return d.ShutdownJob("stopped")
}

func (g *scriptGuest) restart(ctx context.Context, task restartTask) (bool, error) {
	if g.c.perform == nil {
		return false, errReadOnlyGuest
	}
	d, err := g.readIdle(ctx, isAnyJob)
	if err == nil {
		err = g.awaitSync(ctx, d, task.Cycle)
	}
	if err != nil {
		return false, err
	}
	done := false
	changed, err := g.c.perform(ctx, d.Node, fmt.Sprintf("%s-%d", task.name, g.id), func(ctx context.Context) (*guestChange, error) {
		if done { // and proved, by proveRestart
			return nil, nil
		}
		d, err := g.read(ctx)
		if err != nil {
			return nil, err
		}
		step, err := task.Decide(d)
		if err != nil {
			return nil, err
		}
		if rollback, ok := task.Cycle.(guest.Rollback); ok {
			if err := g.refuseOldRollback(d, rollback.Name); err != nil {
				return nil, err
			}
		}
		if err := g.refuseRestart(ctx, task, d); err != nil {
			return nil, err
		}
		stop := g.stopOf(task.name, task.Cycle, d)
		c := &guestChange{Change: task.change(d, step), stop: stop, apply: func(ctx context.Context, a actor) error {
			if err := g.awaitStop(ctx, a, stop); err != nil {
				return err
			}
			err := g.applyRestart(ctx, a, task, d, step)
			done = err == nil
			return err
		}}
		if d.Running() && task.Predict(d).Running() {
			c.restarts = moves.Gated(d.Guest)
		}
		return c, nil
	})
	if changed && err == nil && g.c.preview != nil {
		g.c.preview.add(g.id, task.Predict)
		g.remember(task.Predict(d))
	}
	return changed, err
}

func (task restartTask) change(d guest.Detail, step *guest.Step) module.Change {
	c := module.Change{
		ID: d.SID() + "/" + task.name, Host: d.Node, Summary: step.Summary, Action: module.Update, Risk: module.RiskDisruptive,
		Intent: forecast.Power{Guest: d.ID, Status: task.Predict(d).Status},
	}
	if d.Running() {
		c.Impact.Stops = []module.Stop{{Guest: d.String()}}
	}
	if rollback, ok := task.Cycle.(guest.Rollback); ok {
		c.Risk = module.RiskDestructive
		c.Final = fmt.Sprintf("%s loses all data and options that are newer than snapshot %s", d, rollback.Name)
	}
	return c
}

func (g *scriptGuest) applyRestart(ctx context.Context, a actor, task restartTask, d guest.Detail, step *guest.Step) error {
	limit := guestJobTimeout + 2*task.grace
	command := transport.Command{Script: step.Script, Argv: step.Argv, Mutates: true, Timeout: limit}
	r, err := a.runShutdownJob(ctx, d.Guest, module.Job{Name: task.job(d), Command: command, Timeout: limit})
	if err != nil {
		return err
	}
	began, output, _ := strings.Cut(string(r.Stdout), "\n")
	failure := &transport.ExitError{Command: d.Kind.Tool(), Exit: r.Exit, Stdout: output, Stderr: string(r.Stderr)}
	switch {
	case r.Exit == guest.StillRuns:
		return fmt.Errorf("the guest did not shut down and is still running; increase \"timeout\", or pass force = true: %w", failure)
	case r.Exit != 0:
		return failure
	}
	var power guest.Operation = guest.Shutdown{Timeout: time.Minute}
	if task.Predict(d).Running() {
		power = guest.Start{}
	}
	if step.HAState != "" {
		if err := g.awaitHA(ctx, a, guestTask{Operation: power}, step.HAState); err != nil {
			return err
		}
	}
	if d.Kind == guest.VM {
		if err := g.awaitCleanup(ctx, a, d); err != nil {
			return err
		}
	}
	return g.proveRestart(ctx, task, d, began)
}

// awaitCleanup waits for the program that Proxmox VE starts when a VM has stopped. If the VM already runs again, that locks its
// config for 30 seconds, and the script's next change would fail (qemu-server 9.2.6, CLI/qm.pm, cleanup).
func (g *scriptGuest) awaitCleanup(ctx context.Context, a actor, d guest.Detail) error {
	find := transport.Command{Argv: []string{"pgrep", "-f", fmt.Sprintf("/qm cleanup %d ", d.ID)}}
	return a.WaitFor(ctx, module.Condition{
		Name: "Proxmox VE has cleaned up after " + d.String(), Timeout: 5 * time.Minute,
		Check: func(ctx context.Context) error {
			r, err := runOn(ctx, g.c.connect, d.Node, find)
			if err == nil && r.Exit == 0 {
				return fmt.Errorf("`qm cleanup` is still running on %s as process %s", d.Node, r.Out())
			}
			return err
		},
	})
}

// proveRestart reads the guest, and the tasks of its node since the job began.
func (g *scriptGuest) proveRestart(ctx context.Context, task restartTask, before guest.Detail, began string) error {
	answer, err := g.c.API(ctx, "/nodes/"+before.Node+"/tasks", map[string]string{
		"source": "all", "vmid": fmt.Sprint(g.id), "typefilter": task.Task(before.Kind), "since": began,
	})
	if err != nil {
		return err
	}
	now, err := g.read(ctx)
	if err != nil {
		return err
	}
	tasks, _ := answer.([]any)
	want := task.Predict(before)
	look := fmt.Sprintf("see `pvenode task list --vmid %d` on %s", g.id, before.Node)
	switch {
	case len(tasks) == 0 || now.Current["parent"] != want.Current["parent"]:
		return fmt.Errorf("the command succeeded but had no effect; %s", look)
	case now.Status != want.Status:
		return fmt.Errorf("the command succeeded, but %s is %s; %s", now, now.Status, look)
	}
	return nil
}
