package scripts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

const (
	guestJobTimeout = time.Hour       // snapshots of large disks and of memory take long
	haTimeout       = 5 * time.Minute // beyond the time that the guest itself may take
)

var errReadOnlyGuest = errors.New("this script is read-only and cannot change guests; move the call to a hook, a task or a runbook")

// guestTask is an operation with how it appears in the plan.
type guestTask struct {
	guest.Operation
	name   string
	action module.Action
	risk   module.Risk
	grace  time.Duration // the time that the guest itself may take
	// possible, if set, is asked once before a change is planned.
	possible func(ctx context.Context, d guest.Detail) error
	// refuseUnchanged, if set, judges a guest in which the operation finds nothing to do.
	refuseUnchanged func(d guest.Detail) error
}

// decide returns the task's step, or nil if the guest is already as wanted.
func (task guestTask) decide(d guest.Detail) (*guest.Step, error) {
	step, err := task.Decide(d)
	if step == nil && err == nil && task.refuseUnchanged != nil {
		return nil, task.refuseUnchanged(d)
	}
	return step, err
}

func (g *scriptGuest) Start(ctx context.Context) (bool, error) {
	return g.change(ctx, guestTask{Operation: guest.Start{}, name: "start", action: module.Update})
}

func (g *scriptGuest) Shutdown(ctx context.Context, timeout time.Duration, force bool) (bool, error) {
	op := guest.Shutdown{Timeout: timeout, Force: force}
	return g.change(ctx, guestTask{Operation: op, name: "shutdown", action: module.Update, risk: module.RiskDisruptive, grace: timeout})
}

func (g *scriptGuest) Set(ctx context.Context, options map[string]string) (bool, error) {
	return g.change(ctx, guestTask{Operation: guest.Set(options), name: "set", action: module.Update})
}

var _ lua.SnapshotChecker = (*scriptGuest)(nil)

// CanSnapshot asks Proxmox VE, since every storage plugin decides for itself.
func (g *scriptGuest) CanSnapshot(ctx context.Context) (bool, error) {
	d, err := g.locate(ctx)
	if err != nil || d.Template {
		return false, err
	}
	answer, err := g.c.API(ctx, fmt.Sprintf("/nodes/%s/%s/%d/feature", d.Node, d.Kind.API(), d.ID), map[string]string{"feature": "snapshot"})
	fields, _ := answer.(map[string]any)
	return fields["hasFeature"] == 1.0 || fields["hasFeature"] == true, err
}

func (g *scriptGuest) refuseSnapshot(ctx context.Context, d guest.Detail) error {
	if possible, err := g.CanSnapshot(ctx); possible || err != nil {
		return err
	}
	return fmt.Errorf("%s cannot have snapshots: the storage or format of one of its volumes does not support snapshots; "+
		"see `%s config %d` on %s", d, d.Kind.Tool(), d.ID, d.Node)
}

func (g *scriptGuest) DeleteSnapshot(ctx context.Context, name string) (bool, error) {
	return g.change(ctx, guestTask{Operation: guest.DeleteSnapshot{Name: name}, name: "delete_snapshot", action: module.Delete, risk: module.RiskDestructive})
}

// change performs a task, unless the guest is already as wanted.
func (g *scriptGuest) change(ctx context.Context, task guestTask) (bool, error) {
	if g.c.perform == nil {
		return false, errReadOnlyGuest
	}
	matters := isAnyJob
	if _, stops := task.Operation.(guest.Shutdown); stops { // it follows an earlier shutdown itself
		matters = isChangeJob
	}
	d, err := g.readIdle(ctx, matters)
	if err == nil {
		err = g.awaitSync(ctx, d, task.Operation)
	}
	if err != nil {
		return false, err
	}
	switch step, err := task.decide(d); {
	case err != nil: // the task reports it
	case step == nil:
		g.warnOfOldSnapshot(d, task)
		return false, nil
	case task.possible != nil:
		if err := task.possible(ctx, d); err != nil {
			return false, err
		}
	}
	g.awaitOtherItems(ctx, task.Operation, d)
	changed, err := g.c.perform(ctx, d.Node, fmt.Sprintf("%s-%d", task.name, g.id), func(ctx context.Context) (*guestChange, error) {
		return g.plan(ctx, task)
	})
	if changed && err == nil && g.c.preview != nil {
		g.c.preview.add(g.id, task.Predict)
		g.remember(task.Predict(d))
	}
	return changed, err
}

// warnOfOldSnapshot reports that no snapshot is taken, because this run has already taken it or the old one is accepted.
func (g *scriptGuest) warnOfOldSnapshot(d guest.Detail, task guestTask) {
	wanted, _ := task.Operation.(guest.TakeSnapshot)
	if old, found := d.Snapshot(wanted.Name); found && g.c.target != nil {
		g.c.target.Warn(d.Node, fmt.Sprintf("%s already has the snapshot %s, which is %s old; no new snapshot is taken", d, old.Name, g.ageOf(old.Time)))
	}
}

func (g *scriptGuest) ageOf(unixTime int64) string {
	now := time.Now()
	if g.c.target != nil {
		now = g.c.target.WallTime()
	}
	return humanize.Span(now.Sub(time.Unix(unixTime, 0)).Round(time.Second))
}

func (g *scriptGuest) plan(ctx context.Context, task guestTask) (*guestChange, error) {
	d, err := g.read(ctx)
	if err != nil {
		return nil, err
	}
	step, err := task.decide(d)
	if step == nil || err != nil {
		return nil, err
	}
	c := module.Change{ID: d.SID() + "/" + task.name, Host: d.Node, Summary: step.Summary, Action: task.action, Risk: task.risk}
	var stop *gates.Stop
	switch task.Operation.(type) {
	case guest.Shutdown:
		c.Impact.Stops, c.Intent = []module.Stop{{Guest: d.String()}}, forecast.Power{Guest: d.ID, Status: "stopped"}
		stop = g.stopOf(task.name, task.Operation, d)
	case guest.Start:
		c.Impact.On, c.Intent = d.String(), forecast.Power{Guest: d.ID, Status: "running"}
	}
	if step.After != nil {
		c.Before, c.After = step.Before, step.After
	}
	return &guestChange{Change: c, stop: stop, apply: func(ctx context.Context, a actor) error {
		if err := g.awaitStop(ctx, a, stop); err != nil {
			return err
		}
		limit := guestJobTimeout + 2*task.grace
		command := transport.Command{Script: step.Script, Argv: step.Argv, Mutates: true, Timeout: limit}
		// Detached: a snapshot that dies with the connection leaves the guest locked.
		job := module.Job{Name: changeJob(d), Command: command, Timeout: limit}
		if step.Script != "" {
			job.Name = d.ShutdownJob(step.HAState)
		}
		if err := g.discardRestarts(ctx, a, d); err != nil {
			return err
		}
		if _, starts := task.Operation.(guest.Start); starts {
			return moves.RecordStart(ctx, a, d.Guest, g.startGuest(ctx, a, task, d, step))
		}
		var r transport.Result
		var err error
		if step.Script != "" {
			r, err = a.runShutdownJob(ctx, d.Guest, job)
		} else {
			r, err = a.Detach(ctx, d.Node, job)
		}
		if err == nil {
			err = r.Err(command)
		}
		switch {
		case err != nil:
			return err
		case step.HAState != "":
			return g.awaitHA(ctx, a, task, step.HAState)
		}
		return g.verify(ctx, a, task)
	}}, nil
}

// startGuest starts the guest, after any task that has locked it, and verifies that the guest is running.
func (g *scriptGuest) startGuest(ctx context.Context, a actor, task guestTask, d guest.Detail, step *guest.Step) error {
	job := module.Job{Name: changeJob(d), Command: d.StartJobCommand(guestJobTimeout), Timeout: guestJobTimeout}
	r, err := moves.RunStartJob(ctx, a, d.Guest, job)
	if err != nil {
		return err
	}
	if err := r.Err(transport.Command{Argv: step.Argv}); err != nil {
		return err
	}
	if !d.ByHA() {
		return g.verify(ctx, a, task)
	}
	defer moves.NewHAStarts(d.Node, d.Guest).Watch(ctx, a)()
	return g.awaitHA(ctx, a, task, "started")
}

func (g *scriptGuest) verify(ctx context.Context, a actor, task guestTask) error {
	d, err := g.read(ctx)
	if err != nil {
		return err
	}
	left, err := task.Decide(d)
	switch {
	case err != nil:
		return err
	case left != nil && left.After != nil:
		return fmt.Errorf("%s has %v instead of %v; write the values as Proxmox VE stores them", d, left.Before, left.After)
	case left != nil:
		return fmt.Errorf("the command succeeded but had no effect; see `pvenode task list --vmid %d` on %s", g.id, d.Node)
	}
	if set, ok := task.Operation.(guest.Set); ok && len(set.Pending(d)) > 0 {
		a.Warn(d.Node, fmt.Sprintf("%s: these options are pending until the next start: %s", d, strings.Join(set.Pending(d), ", ")))
	}
	return nil
}

// awaitHA waits until the HA manager has carried out a request, on whichever node.
func (g *scriptGuest) awaitHA(ctx context.Context, a actor, task guestTask, state string) error {
	return a.WaitFor(ctx, module.Condition{
		Name: fmt.Sprintf("the HA manager has %s guest %d", state, g.id), Timeout: haTimeout + 2*task.grace,
		Check: func(ctx context.Context) error {
			d, err := g.read(ctx)
			if err != nil {
				return err
			}
			if err := d.RefuseHA("error"); err != nil {
				return module.Fatal(err)
			}
			left, err := task.Decide(d)
			if err == nil && (left != nil || d.Managed.Service.State != state) {
				return fmt.Errorf("the guest is %s on %s, in the HA state %q", d.Status, d.Node, d.Managed.Service.State)
			}
			return err
		},
	})
}

func (g *scriptGuest) Migrate(ctx context.Context, node string, options map[string]lua.Value) (bool, error) {
	if g.c.task == nil {
		return false, errors.New("only available in runbooks; outside a runbook script, use a task of the \"migrate\" module")
	}
	for name := range options {
		if slices.Contains([]string{"guests", "with_tags", "pool", "from", "target", "targets"}, name) {
			return false, fmt.Errorf(`%s is not an option for a single guest; use task("migrate", …)`, name)
		}
	}
	args := map[string]lua.Value{"guests": []lua.Value{float64(g.id)}, "target": node}
	maps.Copy(args, options)
	result, err := g.c.task(ctx, "migrate", args)
	if err != nil {
		return false, err
	}
	changed, _ := result["changed"].(bool)
	d, err := g.locate(ctx)
	switch {
	case err != nil:
		return changed, err
	case !changed && d.Node != node:
		return false, fmt.Errorf("%s stays on %s; --limit must include both nodes", d, d.Node)
	}
	g.c.preview.add(g.id, func(d guest.Detail) guest.Detail { d.Node = node; return d })
	g.remember(g.c.preview.apply(d))
	return changed, nil
}
