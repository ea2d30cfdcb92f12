package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// This file is where the planner calls a module's Plan. Its input is a call: a task whose arguments have been evaluated for
// one host and item. It stores two things in the HostPlan: the changes, and the predicted result with which later tasks are
// planned. If an earlier change of the run (evidence.Cause) may affect the task, the plan is marked as conditional.

// planCall asks the module about a task whose arguments are known, and predicts its result.
func (p *planner) planCall(ctx context.Context, t *target, c *call, evidence certainty.Evidence, hp *HostPlan) {
	n := t.n
	if p.e.cfg.Compare {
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
	if p.plan.Conditional && evidence.Cause == nil && hp.footprint.Writes == traits.Listed {
		t.deferred = p.deferredBesidesFiles // the deferred file tasks write other paths
	}
	hp.Changes, err = p.planChangesWithHooks(ctx, n, t, c)
	hp.Gates = t.gates.said()
	switch {
	case err != nil && conditional && p.mayBeFixed(n, hp, evidence.Cause, err):
		hp.Changes = nil
		p.makeConditional(n, hp, evidence.Cause)
		p.warn(ctx, claimOwner{n: n}, "task "+n.task.Name+": "+p.describeCurrentFailure(evidence.Cause, err))
		return
	case err != nil:
		hp.Changes = nil
		hp.args = c.args
		setFailure(hp, cause(ctx, err))
		p.e.tellCrash(ctx, n, hp.Host, err)
		return
	}
	if !hp.guessed {
		t.reportPendingFollowUps(len(hp.Changes) > 0)
	}
	if !conditional {
		hp.Printed = t.printed(c.args)
	}
	if len(hp.Changes) > 0 && hp.footprint.ChangedWhen != nil { // Only the run can tell whether the command counts as a change.
		p.doubtful.Store(n.task.Path, true)
	}
	p.predictResult(ctx, t, c, evidence, hp)
}

// predictResult sets the result that later tasks see while they are planned.
func (p *planner) predictResult(ctx context.Context, t *target, c *call, evidence certainty.Evidence, hp *HostPlan) {
	n := t.n
	switch {
	case len(hp.Changes) > 0:
		hp.result = cmp.Or(p.readCurrentResult(ctx, n, t, c.args, hp.Changes), n.forecast(t, c.args))
	case t.madeBefore: // An earlier process of this run has made the changes.
		hp.Skipped, hp.Code = doneBefore, reasons.DoneBefore
		p.predictOutputs(ctx, t, c, hp)
		return
	case evidence.Cause != nil && isRead(hp.footprint):
		if outputs, err := t.readOutputs(ctx, c.args); err == nil { // the read may fail until the earlier change is made
			hp.result = &HostResult{Status: event.OK, Outputs: outputs}
		}
	case hp.guessed && isRead(hp.footprint): // do not run a read whose condition may be false
	default:
		p.predictOutputs(ctx, t, c, hp)
	}
	if certainty.Decide(evidence) == certainty.Conditional && hp.Error == "" {
		// The result holds only for the present state, so later tasks get a forecast in its place.
		hp.found = hp.result
		if evidence.Cause != nil {
			p.makeConditional(n, hp, evidence.Cause)
		}
		hp.result = n.forecast(t, c.args)
	}
}

// planChangesWithHooks returns the changes of a task and of its before and after hooks. It fails if a gate or check
// refuses them.
func (p *planner) planChangesWithHooks(ctx context.Context, n *node, t *target, c *call) ([]module.Change, error) {
	changes, err := n.planPastHook(ctx, t, c)
	if p.e.cfg.Compare {
		return changes, err // A check for drift has no gates or hooks.
	}
	// Gates are skipped if the planner only looks for work (weighs), or if planGuess has removed t.sheet.
	checksGates := !p.weighs && t.sheet != nil
	if err == nil && len(changes) > 0 && checksGates {
		if err := t.checkGates(ctx); err != nil {
			return nil, err
		}
		err = n.pass(ctx, t, c, changes)
	}
	if err != nil {
		return nil, err
	}
	before, after, err := n.around(ctx, t, c, changes, p.e.owedBefore(n))
	return slices.Concat(before, changes, after), err
}

// predictOutputs reads the result of a task that has nothing to do.
func (p *planner) predictOutputs(ctx context.Context, t *target, c *call, hp *HostPlan) {
	if t.n.isInBlockOrIgnored() { // Later tasks may use the output even if the read fails.
		t.output = &commandOutput{}
	}
	outputs, err := t.readOutputs(ctx, c.args)
	if err != nil && t.output != nil && t.output.value != nil {
		hp.failedOutputs = t.n.encode(t.output.value)
	}
	switch {
	case errors.Is(err, sitecode.ErrSkipped):
		hp.Deferred = sitecode.ErrSkipped.Error()
	case depends.IsLater(err):
		hp.Deferred = "an earlier task may resolve this error: " + transport.Explain(err)
	case err != nil && p.plan.Conditional && t.n.task.Retry.Attempts > 1 && statusOf(err) == event.Failed:
		hp.Deferred = "the task currently fails, and the run will retry it: " + transport.Explain(err)
	case err != nil:
		setFailure(hp, cause(ctx, err))
	case t.changedBefore():
		hp.result = &HostResult{Status: event.Changed, Changed: true, Outputs: outputs}
	default:
		hp.result = &HostResult{Status: event.OK, Outputs: outputs}
	}
}
