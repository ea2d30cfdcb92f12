package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
)

// open plans the task on the hosts as they are now, asks its gates and checks, and adds its before and after scripts.
func (a *attempt) open(ctx context.Context) error {
	if a.r.readsOtherHosts(a.approvedPlan()) {
		a.r.e.links.forgetReads(func(host string) bool { return host == a.readOnly.Host().Name })
	}
	a.readOnly.prefetchReads(ctx, a.call)
	changes, err := a.readOnly.planAndCheck(ctx, a.call)
	if err != nil {
		return err
	}
	// A task without changes may still have an after script pending.
	before, after, err := a.readOnly.enclose(ctx, a.call, changes, a.r.owes(a.n))
	if err != nil {
		return err
	}
	a.after = after
	a.setChanges(slices.Concat(before, changes))
	return nil
}

// setChanges sets the changes of the next pass. The summary lists them as not done if the attempt ends before that pass.
func (a *attempt) setChanges(changes []module.Change) {
	a.changes = changes
	a.outcome.notDone = promises(changes)
}

// planAndCheck plans the task's own changes, and fails unless the site's gates and the task's check blocks allow them. The
// planner uses it too. A task without changes asks nothing.
func (t *target) planAndCheck(ctx context.Context, c *call) ([]module.Change, error) {
	changes, err := t.planPastHook(ctx, c)
	if err != nil || len(changes) == 0 {
		return nil, err
	}
	askedClosedGate, err := t.recheckClosedGates(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := t.checkGates(ctx, c); err != nil {
		return nil, err
	}
	if err := t.runCheckBlocks(ctx, c, changes); err != nil {
		return nil, err
	}
	mayHaveWaited := askedClosedGate || len(t.n.task.Checks) > 0 || t.gateRole(c)&sitegate.Leaves != 0
	if mayHaveWaited && !t.isPlanning() { // The hosts may have changed during the wait.
		return t.planPastHook(ctx, c)
	}
	return changes, nil
}
