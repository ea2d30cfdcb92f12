package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// This file is where the planner asks a module what it would change. The input is a call: a task (node) whose arguments have
// been evaluated for one host and item, such as "start nginx on web1". The output is that host's entry in the plan, a HostPlan.
//
// The module sees the host as it is now, although an earlier task of the run may yet install nginx. evidence.Cause names such
// an earlier change, if there is one. The plan of the call is then conditional, and an error may be only a warning.

// planCall fills hp with the changes of a call, and with the predicted result that later tasks are planned with.
func (p *planner) planCall(ctx context.Context, t *target, c *call, evidence certainty.Evidence, hp *HostPlan) {
	n := t.n
	if p.isDriftCheck() { // A drift check also reports the objects that no task declares.
		hp.Declares = n.declaredObjectIDs(t, c.args)
	}
	releaseSlot, err := p.e.fork(ctx) // This limits how many hosts are planned at once.
	if err != nil {
		hp.Error = err.Error()
		return
	}
	defer releaseSlot()
	ctx, cancel := n.timeout(ctx)
	defer cancel()

	p.hideUnrelatedFileTasks(t, evidence, hp)
	hp.Changes, err = p.planChangesWithHooks(ctx, n, t, c)
	hp.Gates = t.gates.said() // The plan shows the verdicts of the gates, also after an error.
	if err != nil {
		p.handleModulePlanError(ctx, n, c, evidence, hp, err)
		return
	}
	addCallMessages(t, c, evidence, hp)
	p.distrustChangedWhen(n, hp)
	p.predictResult(ctx, t, c, evidence, hp)
}

// hideUnrelatedFileTasks shortens t.deferred, which tells the module about earlier tasks that could not be planned yet. A task
// that writes only /etc/a, and that no earlier change affects, need not hear of a task that writes only /etc/b.
func (p *planner) hideUnrelatedFileTasks(t *target, evidence certainty.Evidence, hp *HostPlan) {
	writesOnlyNamedPaths := hp.footprint.Writes == traits.Listed
	if p.considersEarlierTasks() && evidence.Cause == nil && writesOnlyNamedPaths {
		t.deferred = p.deferredBesidesFiles
	}
}

// planChangesWithHooks calls the module's Plan, lets the gates and check blocks refuse the changes, and then adds the changes of
// the task's before and after hooks.
func (p *planner) planChangesWithHooks(ctx context.Context, n *node, t *target, c *call) ([]module.Change, error) {
	changes, err := n.planPastHook(ctx, t, c) // This calls the module's Plan.
	if p.isDriftCheck() {
		return changes, err // A drift check has no gates or hooks.
	}
	if err != nil {
		return nil, err
	}
	if len(changes) > 0 && !p.onlyLooksForWork() && !t.isForGuess() {
		if err := t.checkGates(ctx); err != nil {
			return nil, err
		}
		if err := n.runCheckBlocks(ctx, t, c, changes); err != nil {
			return nil, err
		}
	}
	afterHookPendingFromEarlierProcess := p.e.owedBefore(n)
	beforeHookChanges, afterHookChanges, err := n.around(ctx, t, c, changes, afterHookPendingFromEarlierProcess)
	return slices.Concat(beforeHookChanges, changes, afterHookChanges), err
}

// handleModulePlanError fails the plan of a call. If an earlier change may fix the error, it only warns.
func (p *planner) handleModulePlanError(ctx context.Context, n *node, c *call, evidence certainty.Evidence, hp *HostPlan, err error) {
	hp.Changes = nil
	if certainty.Decide(evidence) == certainty.Conditional && p.mayBeFixed(n, hp, evidence.Cause, err) {
		p.makeConditional(n, hp, evidence.Cause)
		p.warnAboutTask(ctx, n, "task "+n.task.Name+": "+p.describeCurrentFailure(evidence.Cause, err))
		return
	}
	hp.args = c.args                // They later show whether this error merely follows from the failure of another task.
	setFailure(hp, cause(ctx, err)) // cause replaces a cancellation with its reason, such as the task's timeout.
	p.e.tellCrash(ctx, n, hp.Host, err)
}

// addCallMessages adds what a plan shows besides changes: a warning if the task is a follow-up that an earlier run has left
// pending, and the value that a debug task prints. Each is left out if the run may turn out differently.
func addCallMessages(t *target, c *call, evidence certainty.Evidence, hp *HostPlan) {
	if mayNeverRun := hp.guessed; !mayNeverRun {
		t.reportPendingFollowUps(len(hp.Changes) > 0)
	}
	if certainty.Decide(evidence) != certainty.Conditional {
		hp.Printed = t.printed(c.args)
	}
}

// distrustChangedWhen marks the predicted result of a command with changed_when as a poor guess for later tasks. Only the run
// can tell whether such a command counts as a change.
func (p *planner) distrustChangedWhen(n *node, hp *HostPlan) {
	if len(hp.Changes) > 0 && hp.footprint.ChangedWhen != nil {
		p.doubtful.Store(n.task.Path, true)
	}
}

// isDriftCheck reports whether the plan only compares the hosts with their declared state.
func (p *planner) isDriftCheck() bool { return p.e.cfg.Compare }

// onlyLooksForWork reports whether the plan only serves to find out if a host has anything to do. Nobody sees such a plan.
func (p *planner) onlyLooksForWork() bool { return p.weighs }

// considersEarlierTasks reports whether the plan allows for what earlier tasks of the run will change. Every plan does, except
// for a check for drift and the saved plan of an older version.
func (p *planner) considersEarlierTasks() bool { return p.plan.Conditional }
