package engine

import (
	"cmp"
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Later tasks are planned with the predicted result of a call: a task evaluated for one host and item. There are three rules:
//
//  1. A call with changes gets a forecast, in which only the outputs that follow from its arguments are known.
//  2. A call without changes gets the outputs that can be read from the host now.
//  3. If the plan is conditional, the host may look different when the run gets there. The result of rule 1 or 2 is then kept
//     only as the likely one (hp.resultInCurrentState), and later tasks get a forecast.

// predictResult sets the result in hp, the plan of call c. t.n is the call's task. evidence.Cause is an earlier change of
// the run that may affect the call, or nil.
func (p *planner) predictResult(ctx context.Context, t *target, c *call, evidence certainty.Evidence, hp *HostPlan) {
	n := t.n
	switch {
	case len(hp.Changes) > 0: // Rule 1.
		// A drift check never makes the changes, so it prefers the current outputs. In any other plan, current is nil.
		current := p.readCurrentResult(ctx, n, t, c.args, hp.Changes)
		hp.result = cmp.Or(current, n.forecast(t, c.args))
	case t.madeBefore: // Rule 2. The changes were made before the resume, so the result is final and rule 3 does not apply.
		hp.Skipped, hp.Code = doneBefore, reasons.DoneBefore
		p.predictOutputs(ctx, t, c, hp)
		return
	case isRead(hp.footprint): // Rule 2, where reading the outputs means running a command.
		p.predictReadOnlyCommand(ctx, t, c, evidence.Cause, hp)
	default: // Rule 2.
		p.predictOutputs(ctx, t, c, hp)
	}
	if certainty.Decide(evidence) == certainty.Conditional && !hp.hasError() { // Rule 3.
		hp.resultInCurrentState = hp.result
		if evidence.Cause != nil {
			p.makeConditional(n, hp, evidence.Cause)
		}
		hp.result = n.forecast(t, c.args)
	}
}

// predictReadOnlyCommand runs a read-only command of the site during the plan.
func (p *planner) predictReadOnlyCommand(ctx context.Context, t *target, c *call, earlierChange *certainty.Change, hp *HostPlan) {
	if earlierChange != nil { // The command may fail until that change is made, so an error is ignored.
		if outputs, err := t.readOutputs(ctx, c.args); err == nil {
			hp.result = &HostResult{Status: event.OK, Outputs: outputs}
		}
		return
	}
	if conditionMayBeFalse := hp.guessed; conditionMayBeFalse {
		return // The command must not run, so its result stays unknown.
	}
	p.predictOutputs(ctx, t, c, hp)
}

// predictOutputs reads the result of a task that has nothing to do.
func (p *planner) predictOutputs(ctx context.Context, t *target, c *call, hp *HostPlan) {
	if t.n.isInBlockOrIgnored() { // The runbook may rescue or ignore a failure, and then use the output, so capture it.
		t.output = &commandOutput{}
	}
	outputs, err := t.readOutputs(ctx, c.args)
	switch {
	case err != nil:
		p.handleOutputsError(ctx, t, hp, err)
	case t.countsAsChangedEarlier(): // An earlier process of the run has made a change, to which later tasks must still react.
		hp.result = &HostResult{Status: event.Changed, Changed: true, Outputs: outputs}
	default:
		hp.result = &HostResult{Status: event.OK, Outputs: outputs}
	}
}

// handleOutputsError defers the task to the run if reading its outputs may succeed then. Otherwise the plan fails.
func (p *planner) handleOutputsError(ctx context.Context, t *target, hp *HostPlan, err error) {
	// Keep what predictOutputs has captured from the failed command, for the tasks that handle the failure.
	if t.output != nil && t.output.value != nil {
		hp.failedOutputs = t.n.encode(t.output.value)
	}
	runWillRetry := t.n.task.Retry.Attempts > 1 && statusOf(err) == event.Failed
	switch {
	case errors.Is(err, sitecode.ErrSkipped): // This plan may not run the site's own code.
		hp.Deferred = sitecode.ErrSkipped.Error()
	case depends.NeedsEarlierTask(err): // The module says that the read may succeed later in the run.
		hp.Deferred = "an earlier task may resolve this error: " + transport.Explain(err)
	case runWillRetry && p.considersEarlierTasks(): // The latter is false only for a drift check or an older version's saved plan.
		hp.Deferred = "the task currently fails, and the run will retry it: " + transport.Explain(err)
	default:
		setFailure(hp, cause(ctx, err))
	}
}
