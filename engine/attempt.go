package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// attempt is one try of a task for one subject and item. Its method perform lists the phases.
type attempt struct {
	assignment
	item *Item

	// The module plans with the target readOnly, and makes its changes with writable.
	readOnly, writable *target
	// canaryTest is set for a drain that must wait for that test.
	canaryTest *activeCanaryTest
	// redrainReason is the Why of the module.NeedsDrainError that a second drain answers.
	redrainReason string

	// withoutTimeout is for what the task's time limit must not end: the canary test, and the cleanup after a failure.
	withoutTimeout context.Context
	stopTimer      context.CancelFunc

	call    *call           // the task's evaluated arguments
	changes []module.Change // those of the current pass, beginning with the before scripts
	after   []module.Change // the after scripts, which follow the last pass
	// followsRefresh says that the previous pass has filled a cache for the current pass, which is therefore no surprise.
	followsRefresh bool

	// outcome lists the changes that are done and not done. Its first doneEarlier changes belong to earlier attempts.
	outcome     *outcome
	doneEarlier int
}

// newAttempt prepares the task for one item, and adds its changes to o.
func (s assignment) newAttempt(item *Item, o *outcome) *attempt {
	a := &attempt{
		assignment: s, item: item, outcome: o, doneEarlier: len(o.done),
		readOnly: s.r.newTarget(s.n, s.machines), writable: s.r.newTarget(s.n, s.machines), canaryTest: s.r.pendingCanaryTest(s.n, s.subject),
	}
	a.readOnly.key = taskHostItem{s.n.task.Path, s.subject, cmp.Or(item, &Item{}).Key}
	a.readOnly.block = s.r.blockOf(s.n.block, s.machines[0].Name)
	a.readOnly.output = &commandOutput{}
	a.writable.acts = true
	a.writable.block = a.readOnly.block
	a.writable.output = a.readOnly.output
	if a.canaryTest != nil {
		a.readOnly.block.InTrial = true
	}
	return a
}

// perform takes the task through its phases: evaluate, resume, open, admit, apply, prove, canary test and finish.
func (a *attempt) perform(ctx context.Context) (err error) {
	ctx = a.startTimer(ctx)
	defer func() { err = a.end(ctx, err) }()

	if err := a.connect(ctx); err != nil {
		return err
	}
	invalid := a.evaluate(ctx)
	if isDecided, err := a.resume(ctx); isDecided { // A finished task needs no valid arguments.
		return err
	}
	if invalid != nil || a.call.skip != "" {
		return cmp.Or(invalid, a.readOnly.resumed.refusal)
	}
	if err := a.open(ctx); err != nil {
		return err
	}
	if err := a.admit(ctx, firstPass); err != nil {
		return err
	}
	if err := a.applyAndProve(ctx); err != nil {
		return a.abandon(ctx, err)
	}
	if ctx, err = a.finishDrainAfterCanaryTest(ctx); err != nil {
		return a.abandon(ctx, err)
	}
	return a.finish(ctx)
}

// startTimer returns a context that ends at the task's time limit.
func (a *attempt) startTimer(ctx context.Context) context.Context {
	a.withoutTimeout = ctx
	ctx, a.stopTimer = a.n.timeout(ctx)
	return ctx
}

// end stops the timer. After a failure, it keeps the command's output for the tasks that handle the failure.
func (a *attempt) end(ctx context.Context, err error) error {
	defer a.stopTimer()
	if outputs := a.readOnly.output.value; err != nil && outputs != nil {
		a.outcome.result.Outputs = a.n.encode(outputs)
	}
	return cause(ctx, err) // A cancellation gets its reason, such as the timeout.
}

func (a *attempt) connect(ctx context.Context) error {
	if !a.n.needsHost() {
		return nil
	}
	return a.readOnly.connectWhenBooted(ctx, a.readOnly.Host())
}

// evaluate computes the task's condition and arguments. It sets a.call even if they are invalid.
func (a *attempt) evaluate(ctx context.Context) error {
	a.r.gatherFacts(ctx, a.n, a.subject, a.item)
	a.call = a.n.callOf(a.scope())
	a.writable.asked = a.call
	switch {
	case a.call.problems.HasErrors():
		return a.call.problems
	case a.call.unknown != "":
		return fmt.Errorf("a result that the task needs is missing: %s", a.call.unknown)
	}
	return nil
}

func (a *attempt) scope() Scope {
	return a.r.e.scope(a.r.b, a.n, a.r.b.host(a.subject), a.item, a.r.results.view())
}

// resume finds out what earlier processes of the run have done of the task. isDecided says that the attempt ends here: the task
// keeps its earlier result or failure, or may not run again without the user's choice.
func (a *attempt) resume(ctx context.Context) (isDecided bool, _ error) {
	r, scope := a.r, a.scope()
	if r.servesUndo { // The undo is pending, so an earlier run of its hook has reverted only earlier work.
		return false, nil
	}
	resumed := resumeDecider{r.b.past}.decideResumption(a.n, a.call, scope, &r.fresh)
	if !r.b.resumesByJournal() {
		resumed = r.e.resumeInScript(ctx, r.b, a.n, a.call)
	}
	if refusal := a.checkResumedCall(ctx, scope, resumed); refusal != nil {
		return true, refusal
	}
	a.readOnly.resumed = resumed
	a.writable.identity = a.recordPerformedCall(resumed)
	if failure := resumed.replayedFailure; failure != nil {
		a.outcome.result.Outputs = failure.outputs()
		return true, failure
	}
	if resumed.skipped {
		a.outcome.result = resumed.result
		if resumed.result.Status != event.Skipped {
			a.outcome.status = event.OK // This process changes nothing.
		}
		a.recordCompletion(ctx)
	}
	return resumed.skipped, nil
}

// abandon records what a failed pass leaves behind, and returns its error.
func (a *attempt) abandon(ctx context.Context, err error) error {
	if isUntouched(err) && !a.hasChanged() {
		a.writable.withdrawChanges(ctx, a.changes...)
	}
	a.outcome.notDone = append(a.outcome.notDone, promises(a.after)...)
	return err
}

func isUntouched(err error) bool { return errors.As(err, new(*module.UntouchedError)) }

func (a *attempt) hasChanged() bool { return len(a.outcome.done) > a.doneEarlier }

// finish runs the after scripts, stores the task's result, and records that the task is complete. The scripts return the host
// to its normal state, so they need no admission.
func (a *attempt) finish(ctx context.Context) error {
	a.dropDiscounted(ctx)
	if err := a.makeChanges(ctx, a.after); err != nil {
		return err
	}
	err := a.writable.keepError()
	if err == nil {
		err = a.storeResult(ctx)
	}
	if a.hasChanged() || err == nil { // A read is complete only when it has its result.
		a.recordCompletion(ctx)
	}
	return err
}

// storeResult reads the task's outputs, and makes them available to later tasks and to a resume.
func (a *attempt) storeResult(ctx context.Context) error {
	o, args := a.outcome, a.call.args
	outputs, err := a.readOnly.readOutputs(ctx, args)
	if err != nil {
		return fmt.Errorf("cannot read the task's results: %w", err)
	}
	a.r.printValue(ctx, a.readOnly.key, a.readOnly.printed(args))
	status := event.OK
	if a.hasChanged() {
		status = event.Changed
	}
	o.status = worse(o.status, status)
	o.result = HostResult{Status: o.status, Changed: o.status == event.Changed, Outputs: outputs}
	if a.readOnly.countsAsChangedEarlier() {
		o.result.Status = event.Changed
		o.result.Changed = true
	}
	if !footprintOf(args).IsCommand {
		a.r.saveOutputs(ctx, a.n, a.readOnly.key, args, outputs)
		a.recordChecksum()
	}
	return nil
}
