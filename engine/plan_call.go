package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// This file is where the planner calls a module's Plan. Its input is a call: a task whose arguments have been evaluated for
// one host and item. It stores two things in the HostPlan: the changes, and the predicted result with which later tasks are
// planned. If an earlier change of the run (evidence.Cause) may affect the task, the plan is marked as conditional.

// planCall asks the module about a task whose arguments are known, and predicts its result.
func (p *planner) planCall(ctx context.Context, t *target, c *call, evidence certainty.Evidence, hp *HostPlan) {
	n := t.n
	if checksForDrift := p.e.cfg.Compare; checksForDrift {
		hp.Declares = n.declaredObjectIDs(t, c.args)
	}
	release, err := p.e.fork(ctx) // This limits how many hosts are planned at once.
	if err != nil {
		hp.Error = err.Error()
		return
	}
	defer release()
	ctx, cancel := n.timeout(ctx)
	defer cancel()
	conditional := certainty.Decide(evidence) == certainty.Conditional
	// t.deferred tells the module which earlier tasks have unknown changes. A task that writes /etc/a need not hear of one that
	// only writes /etc/b, so it gets the list without file tasks.
	isIndependentFileTask := evidence.Cause == nil && hp.footprint.Writes == traits.Listed
	if p.considersEarlierTasks() && isIndependentFileTask {
		t.deferred = p.deferredBesidesFiles
	}
	hp.Changes, err = p.planChangesWithHooks(ctx, n, t, c)
	hp.Gates = t.gates.said() // The verdicts of the site's check scripts.
	if err != nil {
		p.handleModulePlanError(ctx, n, c, evidence, hp, err)
		return
	}
	if !hp.guessed { // A guessed call may never run.
		t.reportPendingFollowUps(len(hp.Changes) > 0)
	}
	if !conditional {
		hp.Printed = t.printed(c.args) // The value that a debug task shows.
	}
	if len(hp.Changes) > 0 && hp.footprint.ChangedWhen != nil { // Only the run can tell whether the command counts as a change.
		p.doubtful.Store(n.task.Path, true)
	}
	p.predictResult(ctx, t, c, evidence, hp)
}

// onlyLooksForWork reports whether the plan only serves to find out if a host has anything to do. Nobody sees such a plan.
func (p *planner) onlyLooksForWork() bool { return p.weighs }

// considersEarlierTasks reports whether the plan allows for what earlier tasks of the run will change. Every plan does, except
// for a check for drift and the saved plan of an older version.
func (p *planner) considersEarlierTasks() bool { return p.plan.Conditional }

// handleModulePlanError fails the plan of a call. If an earlier change may fix the error, it only warns.
func (p *planner) handleModulePlanError(ctx context.Context, n *node, c *call, evidence certainty.Evidence, hp *HostPlan, err error) {
	hp.Changes = nil
	if certainty.Decide(evidence) == certainty.Conditional && p.mayBeFixed(n, hp, evidence.Cause, err) {
		p.makeConditional(n, hp, evidence.Cause)
		p.warnAboutTask(ctx, n, "task "+n.task.Name+": "+p.describeCurrentFailure(evidence.Cause, err))
		return
	}
	hp.args = c.args                // collapseDependentErrors needs them.
	setFailure(hp, cause(ctx, err)) // cause replaces a cancellation with its reason, such as the task's timeout.
	p.e.tellCrash(ctx, n, hp.Host, err)
}

// planChangesWithHooks returns the changes of a task and of its before and after hooks. It fails if a gate or check
// refuses them.
func (p *planner) planChangesWithHooks(ctx context.Context, n *node, t *target, c *call) ([]module.Change, error) {
	changes, err := n.planPastHook(ctx, t, c) // This calls the module's Plan.
	if p.e.cfg.Compare {
		return changes, err // A check for drift has no gates or hooks.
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
	isAfterHookPending := p.e.owedBefore(n)                                        // from an earlier process of the run
	beforeHook, afterHook, err := n.around(ctx, t, c, changes, isAfterHookPending) // This plans the two hooks.
	return slices.Concat(beforeHook, changes, afterHook), err
}
