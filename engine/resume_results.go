package engine

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/zclconf/go-cty/cty"
)

// Suppose that the task conf has changed a file, and the run has failed later. The resume skips conf, but a later task with
// "when = task.conf.changed" still needs its result. This file rebuilds such results from two sources:
//
//   - The journal has a progress.Task for each task and host. It says how the task has ended, and which for_each items have
//     made a change. The item key progress.AnyItem stands for the task as a whole.
//   - The controller has stored the task's outputs.
//
// A task whose module only checks something (module.Check) never counts as changed, whatever the journal says.
//
// reuseResult handles the ordinary call: one that was not edited, and before which nothing has changed. It uses the record of
// pc.host, which differs from pc.call.host only if another host has run a run_once task.

// itemResult rebuilds the result of one finished call, which is a task evaluated for one host and item.
func (w *pastWork) itemResult(n *node, host string, c *call, recorded progress.Task) HostResult {
	r := HostResult{Status: event.OK, Outputs: w.engine.loadOutputs(n, n.storageKey(host, c.item))}
	switch {
	case recorded.ChangedItems[c.item] && n.spec.Purpose != module.Check && !n.neverChanges(c):
		r.Status = event.Changed
		r.Changed = true
	case recorded.Ending == progress.Skipped || c.skip != "":
		r.Status = event.Skipped
	}
	return r
}

func (w *pastWork) recordedResult(pc pastCall) HostResult {
	return w.itemResult(pc.node, pc.host, pc.call, pc.recorded)
}

// storageKey identifies a call of the task in the controller's store of outputs.
func (n *node) storageKey(host, item string) approvedKey { return approvedKey{n.task.Path, host, item} }

// resultOf rebuilds a result without evaluating the task. A rolling block needs that for a host that it skips, such as a
// node that was upgraded before the resume. w is nil in a run that is not resumed.
func (w *pastWork) resultOf(n *node, host string) HostResult {
	skipped := HostResult{Status: event.Skipped}
	if w == nil {
		return skipped
	}
	if text := w.handledFailure(n, host); text != "" { // The task has failed, and that was ignored or rescued.
		stored := cmp.Or(w.loadFailure(n, host, progress.AnyItem), &replayedError{Status: event.Failed})
		return HostResult{Status: stored.Status, Failed: true, Error: text, Outputs: stored.outputs()}
	}
	if n.task.Items != nil { // The result of a for_each needs its items, which are not evaluated here.
		return skipped
	}
	ranOn, recorded := w.hostAndProgressOf(n, host)
	if !recorded.IsDone() {
		return skipped
	}
	return w.itemResult(n, ranOn, &call{item: progress.AnyItem}, recorded)
}

// changeOrFailureOf returns as much of a result as the expressions any_changed and any_failed need. found is false if the task
// has neither failed nor finished with a change.
func (w *pastWork) changeOrFailureOf(n *node, host string) (_ HostResult, found bool) {
	recorded := w.progressOf(n, host)
	changed := recorded.ChangedItems[progress.AnyItem] && n.spec.Purpose != module.Check
	switch {
	case recorded.Ending == progress.Failed:
		return HostResult{Status: event.Failed, Failed: true, Changed: changed}, true
	case changed && recorded.IsDone():
		return HostResult{Status: event.Changed, Changed: true}, true
	}
	return HostResult{}, false
}

// hostAndProgressOf returns the progress of a task on a host. A run_once task runs on one host on behalf of all, so the
// function then searches for that host: the one with the latest change or, without a change, one that has completed the task.
func (w *pastWork) hostAndProgressOf(n *node, host string) (ranOn string, recorded progress.Task) {
	ranOn, recorded = host, w.progressOf(n, host)
	if !n.once() {
		return ranOn, recorded
	}
	for _, otherHost := range w.recordedHosts[n.task.Path] {
		other := w.progressOf(n, otherHost)
		noChangeFound := recorded.LastChange == 0
		onlyOtherCompleted := other.Ending == progress.Completed && recorded.Ending != progress.Completed
		if other.LastChange > recorded.LastChange || (noChangeFound && onlyOtherCompleted) {
			ranOn, recorded = otherHost, other
		}
	}
	return ranOn, recorded
}

// hasRepairedFailure reports whether a host has a failure that a later task of the rolling block is declared to handle (n.repaired),
// whether or not that task has run. The resume does not count such a host as finished.
func (w *pastWork) hasRepairedFailure(block *Rolling, host string) bool {
	return w != nil && w.failedHosts[host] && slices.ContainsFunc(w.book.nodes, func(n *node) bool {
		return n.block == block && n.repaired && w.progressOf(n, host).Ending == progress.Failed
	})
}

// reuseResult resumes an ordinary call. It first deals with the calls that have no result to reuse.
func (w resumeDecider) reuseResult(pc pastCall) resumption {
	n := pc.node
	if failure := w.failureToReplay(n, pc.call); failure != nil { // The call fails as before, without another try.
		return resumption{replayedFailure: failure}
	}
	if pc.hasNoRecord() { // The run has not reached the call.
		return resumption{}
	}
	hasRun := pc.recorded.IsDone() && pc.recorded.Ending == progress.Completed
	if n.once() && !hasRun && w.hasFinishedHost(n, pc.call.host) {
		// The rolling block is done with this host, so one of the remaining hosts will run the run_once task.
		return resumption{skipped: true, result: HostResult{Status: event.Skipped}}
	}
	if w.hasFailedAssertionOn(n, pc.host) {
		return w.repeatCall(pc, decisionToRetry)
	}
	return w.reuseOutputs(pc)
}

// reuseOutputs gives a call its recorded result, and decides whether the call is planned again.
func (w resumeDecider) reuseOutputs(pc pastCall) resumption {
	r := w.loadRecordedResult(pc)
	r.ranUnchanged = pc.recorded.UnchangedItems[pc.call.item] // A command has run, but changed_when was false.

	// Later work may supersede the call. After "stop the service" and "start the service", the first task must be skipped,
	// because a new plan would stop the service again.
	laterWork := w.findSupersession(pc)
	if pc.hasLostOutputs(r) {
		return w.resumeWithLostOutputs(pc, r, laterWork)
	}
	r.skipped = laterWork.supersedes
	// If a skipped call's work is no longer in place on the host, the plan warns of that. The warning names assumedCause,
	// a later change of this run, as the possible cause.
	r.assumedCause = laterWork.assumedCause

	// A command may be planned again although it has run. r.isAlreadyMade keeps it from running twice.
	r.isAlreadyMade = func(changeID string) bool { return w.isChangeAlreadyMade(pc, changeID) }
	return r
}

// hasActed reports whether the call has made a change or run a command before the resume.
func (r resumption) hasActed() bool { return r.result.Changed || r.ranUnchanged }

// hasLostOutputs reports whether r lacks outputs that other tasks use. They were secret, or are stored on another controller.
func (pc pastCall) hasLostOutputs(r resumption) bool {
	commandDidNotRun := pc.footprint().IsCommand && !r.hasActed()
	fileIsUnfinished := pc.node.managesFile() && !pc.recorded.IsDone() && !pc.hasMadeChange()
	if r.result.Status == event.Skipped || commandDidNotRun || fileIsUnfinished { // There never were any outputs.
		return false
	}
	return pc.node.outputsUsed() && r.result.Outputs == cty.NilVal
}

// resumeWithLostOutputs takes the least intrusive of three ways to continue.
func (w resumeDecider) resumeWithLostOutputs(pc pastCall, r resumption, laterWork supersession) resumption {
	n, c := pc.node, pc.call
	// 1. Plan the call again, if that gives the same outputs and repeats no change.
	if !laterWork.supersedes && !r.hasActed() {
		return r
	}
	// 2. Skip the call, if nothing needs the outputs. After an edit, even finished tasks need them, so that their arguments can be
	// compared. That is not worth repeating a command, though.
	neededToDetectEdits := w.engine.cfg.Edited && !n.isImperative(c.args)
	if !neededToDetectEdits && pc.recorded.IsDone() && !w.needsOutput(n, pc.host) {
		w.unneededOutputs.add(n.task.Path)
		r.skipped = true
		return r
	}
	// 3. Run the call again, with a warning. Refuse if a command with `creates` or `unless` has used the old outputs, because
	// that command would not run with the new ones.
	r.decision = decisionWithoutChoice(resume.History{Finished: true, OutputLost: true})
	r.refusal = cmp.Or(r.refusal, w.refuseIfGuardedCommandUsed(n, c))
	w.noteRegeneratedOutput(n, pc.host)
	return r
}

// isChangeAlreadyMade reports whether the journal shows a change of the call, such as its command, that must not be repeated.
func (w resumeDecider) isChangeAlreadyMade(pc pastCall, changeID string) bool {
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
	return slices.ContainsFunc(w.book.usersOf(n), func(consumer *node) bool {
		return consumer.spec.Purpose == module.Check && n.outputsUsed() && w.hasAssertionRejectedResult(consumer, n, host)
	})
}

// hasAssertionRejectedResult reports whether the assertion has failed on the result that the task source had on a host.
// A failure before a crash does not count.
func (w *pastWork) hasAssertionRejectedResult(assertion, source *node, host string) bool {
	checkingHosts := w.recordedHosts[assertion.task.Path]
	if checksOwnResult := slices.Contains(checkingHosts, host) && !source.once(); checksOwnResult {
		checkingHosts = []string{host}
	}
	return slices.ContainsFunc(checkingHosts, func(h string) bool {
		key := assertion.keyOn(h)
		return w.Tasks[key].Ending == progress.Failed && !w.FailedBeforeKill(key)
	})
}
