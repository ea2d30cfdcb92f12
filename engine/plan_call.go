package engine

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/zclconf/go-cty/cty"
)

// This file is where the planner asks a module what it would change. The input is a call: a task whose arguments have
// been evaluated for one host and item, such as "start nginx on web1". The output is that host's entry in the plan, a HostPlan.
//
// The module sees the host as it is now, although an earlier task of the run may yet install nginx. evidence.Cause names such
// an earlier change, if there is one. The plan of the call is then conditional, and an error may be only a warning.
//
// Later tasks are planned with the predicted result of the call:
//
//  1. A call with changes gets a forecast, in which only the outputs that follow from its arguments are known.
//  2. A call without changes gets the outputs that can be read from the host now.
//  3. If the plan is conditional, the host may look different when the run gets there. The result of rule 1 or 2 is then kept
//     only as the likely one (hp.resultInCurrentState), and later tasks get a forecast.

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
	hp.Changes, err = p.planChangesWithHooks(ctx, t, c)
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
func (p *planner) planChangesWithHooks(ctx context.Context, t *target, c *call) (changes []module.Change, err error) {
	if p.isDriftCheck() {
		return t.planPastHook(ctx, c) // A drift check has no gates or hooks.
	}
	if p.onlyLooksForWork() || t.isForGuess() {
		changes, err = t.planPastHook(ctx, c)
	} else {
		changes, err = t.planAndCheck(ctx, c)
	}
	if err != nil {
		return nil, err
	}
	afterHookPendingFromEarlierProcess := p.e.owedBefore(t.n)
	beforeHookChanges, afterHookChanges, err := t.enclose(ctx, c, changes, afterHookPendingFromEarlierProcess)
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
// for a check for drift.
func (p *planner) considersEarlierTasks() bool { return p.plan.Conditional }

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
	case runWillRetry && p.considersEarlierTasks(): // The latter is false only for a drift check.
		hp.Deferred = "the task currently fails, and the run will retry it: " + transport.Explain(err)
	default:
		setFailure(hp, cause(ctx, err))
	}
}

// forecast predicts the result of task n before its changes are made. It returns nil if the module cannot predict any output.
func (n *node) forecast(t *target, args any) *HostResult {
	m, ok := n.task.Module.(module.Foreseer)
	if !ok {
		return nil
	}
	var known any
	// After a panic nothing is known; Read, which gives the same values, reports it in the run.
	_ = guard(n.spec.Name, func() error { known = m.Known(t, args); return nil })
	if known == nil {
		return nil
	}
	// The module leaves the outputs that it cannot predict at their zero value. Mark those as unknown.
	outputs := attributes(n.encode(known))
	for name, zero := range attributes(n.encode(reflect.Zero(reflect.TypeOf(known)).Interface())) {
		if outputs[name].RawEquals(zero) {
			outputs[name] = cty.DynamicVal
		}
	}
	return &HostResult{Status: event.Deferred, Forecast: true, Outputs: cty.ObjectVal(outputs)}
}

// attributes converts an object of outputs to a map. Each value inherits the object's cty marks, which flag secrets.
func attributes(outputs cty.Value) map[string]cty.Value {
	all := map[string]cty.Value{}
	if outputs == cty.NilVal || outputs.IsNull() || !outputs.IsKnown() {
		return all
	}
	plain, marks := outputs.Unmark()
	for name, v := range plain.AsValueMap() {
		all[name] = v.WithMarks(marks)
	}
	return all
}
