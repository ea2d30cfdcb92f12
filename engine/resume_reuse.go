package engine

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/zclconf/go-cty/cty"
)

// This file resumes the ordinary call: one that was not edited, and before which nothing has changed. Such a call keeps the
// result that the journal records, so that later tasks see what they would have seen without the stop.
//
// A call is a task (node) evaluated for one host and item. The functions return a resumption. If its field superseded is set,
// the call is skipped. Otherwise the call is planned again, and finds whatever is left to do.

// reuseResult resumes such a call. It first deals with the calls that have no result to reuse.
func (w *pastWork) reuseResult(pc pastCall) resumption {
	n := pc.node
	if failure := w.failureToReplay(n, pc.call); failure != nil { // The call fails as before, without another try.
		return resumption{replayedFailure: failure}
	}
	if pc.hasNoRecord() { // The run has not reached the call.
		return resumption{}
	}
	hasRun := pc.recorded.IsDone() && pc.recorded.Ending == progress.Completed
	if n.once() && !hasRun && w.hasFinishedHost(n, pc.call.host) {
		// Leave a run_once task to a host that its rolling block has yet to finish.
		return resumption{skipped: true, result: HostResult{Status: event.Skipped}}
	}
	if w.hasFailedAssertionOn(n, pc.host) {
		return w.repeatCall(pc, decisionToRetry())
	}
	return w.reuseOutputs(pc)
}

// reuseOutputs gives a call its recorded result. The outputs of that result may be lost, because they were secret or are
// stored on another controller. The switch then takes the least intrusive way to continue.
func (w *pastWork) reuseOutputs(pc pastCall) resumption {
	n, c := pc.node, pc.call
	r := w.repeatCall(pc, resume.Decision{})            // This loads the recorded result.
	r.ranUnchanged = pc.recorded.UnchangedItems[c.item] // A command has run, but changed_when was false.
	hasActed := r.result.Changed || r.ranUnchanged

	footprint := footprintOf(c.args)
	hadOutputs := r.result.Status != event.Skipped && (hasActed || !footprint.IsCommand) // A command has outputs only if it ran.
	outputsLost := n.outputsUsed() && hadOutputs && r.result.Outputs == cty.NilVal
	// After an edit, even finished tasks need the outputs, so that their arguments can be compared. That is not worth
	// repeating a command, though.
	neededToDetectEdits := w.engine.cfg.Edited && !n.isImperative(c.args)

	laterWork := w.findSupersession(pc) // Would a new plan be misled by the run's own later changes?
	switch {
	case !outputsLost:
		r.skipped = laterWork.supersedes
		r.assumedCause = laterWork.assumedCause
		r.made = func(changeID string) bool { return w.isChangeAlreadyMade(pc, changeID) }
	case !laterWork.supersedes && !hasActed:
		// Planning the call again produces the outputs, and repeats nothing.
	case !neededToDetectEdits && pc.recorded.IsDone() && !w.needsOutput(n, pc.host):
		// Nothing needs the outputs, so skip the call.
		w.continueWithoutOutput(n)
		r.skipped = true
	default:
		// Run the call again with a warning, or refuse if a different output would do harm.
		r.decision = resume.Decide(resume.History{Finished: true, OutputLost: true}, withoutUserChoice)
		r.refusal = cmp.Or(r.refusal, w.refuseIfGuardedCommandUsed(n, c, footprint))
		w.noteLostOutput(n, pc.host)
	}
	return r
}

// isChangeAlreadyMade reports whether the journal shows a change of the call, such as its command, that must not be repeated.
func (w *pastWork) isChangeAlreadyMade(pc pastCall, changeID string) bool {
	// An ID begins with the name of its host, and a run_once task may have run on another host than it would now.
	hostNow, hostThen := pc.call.host, pc.host
	if rest, found := strings.CutPrefix(changeID, pc.node.machineOf(hostNow)+"/"); found {
		changeID = pc.node.machineOf(hostThen) + "/" + rest
	}
	return w.isStillValid(pc.node, hostThen, pc.recorded.Made[changeID])
}

// hasFailedAssertionOn reports whether an assertion has failed on the result of task n, and the run has ended rather than
// crashed. Somebody may have fixed the cause, so that result must not be used again.
func (w *pastWork) hasFailedAssertionOn(n *node, host string) bool {
	if n.task.Unreferenced || len(w.failedHosts) == 0 {
		return false
	}
	for _, consumer := range w.book.usersOf(n) {
		if consumer.spec.Purpose != module.Check || !n.outputsUsed() {
			continue
		}
		hosts := w.hostsOf[consumer.task.Path]
		if slices.Contains(hosts, host) && !n.once() {
			hosts = []string{host} // Each host checks only its own result.
		}
		for _, h := range hosts {
			key := progress.Key{Step: consumer.task.Path, Host: h}
			if w.Tasks[key].Ending == progress.Failed && !w.FailedBeforeKill(key) {
				return true
			}
		}
	}
	return false
}
