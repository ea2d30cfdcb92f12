package engine

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/inventory"
)

// Suppose that a run writes /etc/app.conf and then fails, and that a person repairs the file by hand. A resume asks before it
// writes the file again. This file stores the user's choice in the journal: resume.Skip keeps the person's file, and
// resume.StartOver overwrites it.
//
// A choice to keep the file also holds in later resumes, until one of these things happens:
//
//  1. The run writes the file after all.
//  2. The user edits the task, and is then asked again.
//  3. The user starts over at this task or an earlier one.
//  4. An earlier task writes the same file during this resume.
//
// There are two ways to notice the repair. Planning the task again is valid only if it has its original arguments (originalCall),
// and the run itself has not edited the file afterwards (shouldBeInEffect). The fingerprint that a run records when it stops
// needs only the path, so it works even if the content came from an output that is lost.

// changedFilePrefix starts the doubt ID of a choice about a changed file.
const changedFilePrefix = "file "

// fileReview finds the files that somebody has changed.
type fileReview struct{ *pastWork }

// decideOnFile applies the user's choice to keep or overwrite a changed file, or marks the call as needing that
// choice. Only the planner calls it. The run follows the recorded choice.
func (w fileReview) decideOnFile(pc pastCall) resumption {
	decision := resume.Decide(resume.History{Finished: true, WorkReverted: true}, w.engine.cfg.OnDoubt)
	w.choices.choose(pc, decision, w.doubtIDOfChangedFile(pc))
	return resumeDecider{w.pastWork}.repeatOrSkipCall(pc, decision)
}

// doubtIDOfChangedFile returns the doubt ID for a choice. It includes a digest of the task's arguments, which reveals a later edit.
func (w fileReview) doubtIDOfChangedFile(pc pastCall) string {
	if hasArguments := pc.call.runs(); !hasArguments {
		return changedFilePrefix
	}
	return changedFilePrefix + w.argumentsDigest(pc)
}

// keepsFile reports whether a choice to keep the file still holds. fresh has the tasks that make a change in this resume.
func (w resumeDecider) keepsFile(pc pastCall, fresh *freshChanges) bool {
	choice, found := w.choiceToKeepFile(pc)
	if conditionIsFalse := pc.call.skip != ""; !found || conditionIsFalse {
		return false
	}
	return !w.wasTaskEditedSince(choice, pc) && !w.choices.startsOver(pc.node, pc.host, choice.Position) && !w.isFileRewritten(pc, fresh)
}

// choiceToKeepFile finds the newest choice about the call's file, if that was to keep it and the run has not written it since.
func (w *pastWork) choiceToKeepFile(pc pastCall) (_ progress.Choice, found bool) {
	for _, c := range slices.Backward(w.choices.listChoices()) {
		if c.Work == pc.work() && strings.HasPrefix(c.Occasion, changedFilePrefix) {
			isAfterLastWrite := c.Position > pc.recorded.MadeAt(pc.call.item) // Both are positions in the journal.
			return c, c.Action == resume.Skip && isAfterLastWrite
		}
	}
	return progress.Choice{}, false
}

// wasTaskEditedSince compares the task's arguments with the digest in the doubt ID of a choice.
func (w resumeDecider) wasTaskEditedSince(choice progress.Choice, pc pastCall) bool {
	comparison := identity.Unknown
	if hasArguments := pc.call.runs(); hasArguments {
		digest := strings.TrimPrefix(choice.Occasion, changedFilePrefix)
		comparison = w.book.identities.Compare(digest, pc.call.args)
	}
	wasChosenJustNow := choice.Position == positionOfThisProcess
	if comparison == identity.Same || wasChosenJustNow {
		return false
	}
	if runbookWasEdited := w.engine.cfg.Edited; runbookWasEdited {
		return true
	}
	if comparison == identity.Unknown {
		return false
	}
	// The runbook is the same, yet the arguments differ. Unless a new result of another task can explain that, somebody has
	// edited a source file of the task.
	return !w.book.argumentsUseResults(pc.node)
}

// isFileRewritten reports whether an earlier task writes the call's file in this process.
func (w *pastWork) isFileRewritten(pc pastCall, fresh *freshChanges) bool {
	return slices.ContainsFunc(w.book.nodes[:pc.node.index], func(earlier *node) bool {
		return fresh.has(earlier, pc.host) && w.writeSameFile(earlier, pc.node, pc.host)
	})
}

// fileFinding says what has happened to the file of a finished call, apart from the run's own changes.
type fileFinding int

const (
	// fileUnknown means that there is no evidence, or that the file did not need an inspection.
	fileUnknown fileFinding = iota
	fileUntouched
	// fileMissing means that writing the file destroys nothing. A reboot may have removed the file.
	fileMissing
	fileChanged
)

// inspectFile finds out whether the resume would overwrite a person's repair.
// r says what the resume intends to do with the call, and fresh has the tasks that make
// new changes during this resume.
// It asks three questions:
//
//  1. Might the resume write the file again, although the user has not asked for that?
//  2. Does the file differ from what the run has left?
//  3. Does it also differ from what the resume would write?
func (w fileReview) inspectFile(ctx context.Context, pc pastCall, r resumption, fresh *freshChanges) fileFinding {
	// Question 1.
	if !pc.node.managesFile() || pc.ranOnOtherHost() || !w.repeatsFileTask(pc, r) {
		return fileUnknown
	}
	if isOverwriteDecided := w.choices.callStartsOver(pc) || w.isFileRewritten(pc, fresh); isOverwriteDecided {
		return fileUnknown
	}
	// Question 2.
	finding := w.findChangeOfFile(ctx, pc, r.decision)
	if finding != fileChanged {
		return finding
	}
	// Question 3. A file that already has the new content counts as untouched, because writing it loses nothing.
	if isNewContentKnown := pc.call.runs(); isNewContentKnown {
		return w.compareFileWith(ctx, pc)
	}
	return fileChanged
}

// repeatsFileTask reports whether a call that has succeeded may run again, although the user has not asked for that.
func (w fileReview) repeatsFileTask(pc pastCall, r resumption) bool {
	switch r.decision.Reason {
	case resume.Finished, resume.FollowsChange, resume.CleanedUp, resume.OutputLost, resume.Edited:
		return !r.skipped
	case resume.Failed:
		// When a failed block starts over, the resume drops the records of all its calls, so even the successful ones look failed.
		// But if the run has checked the call's file when it stopped, the call must have run.
		return pc.hasNoRecord() && w.wasCheckedAtStop(pc)
	default:
		return false
	}
}

// wasCheckedAtStop reports whether the run has looked at the call's file when it stopped. A killed run has not.
func (w fileReview) wasCheckedAtStop(pc pastCall) bool {
	return w.stateAtStop(pc.node, pc.work()) != stateUndetermined
}

// findChangeOfFile answers question 2. It compares the file with one of two things:
//   - The content that the call wrote. This is right only if no later task of the run has edited the file.
//   - The fingerprint, a digest of the file that the run took when it stopped. A killed run has taken none.
func (w fileReview) findChangeOfFile(ctx context.Context, pc pastCall, decision resume.Decision) fileFinding {
	if _, wasKept := w.choiceToKeepFile(pc); wasKept { // An earlier resume has already found the change.
		return fileChanged
	}
	// Without a fingerprint, use the written content even if a later task may have edited it, provided that the user can be
	// asked. A needless question is better than a lost repair.
	canAskAboutCall := decision.Reason == resume.Finished && pc.call.runs() && w.mayAsk(pc.node)
	prefersToAsk := canAskAboutCall && !w.wasCheckedAtStop(pc)

	original, isContentKnown := w.originalCall(pc) // This is the call with the arguments that it had in the run.
	if isContentKnown && (prefersToAsk || w.shouldBeInEffect(original)) {
		return w.compareFileWith(ctx, original)
	}
	return w.compareFingerprint(ctx, pc)
}

// compareFileWith plans a call. If the plan is empty (Intact), the file is as the call declares it.
func (w fileReview) compareFileWith(ctx context.Context, pc pastCall) fileFinding {
	switch now := w.checkNow(ctx, pc); {
	case now.state == stateUndetermined:
		return fileUnknown
	case now.state == progress.Intact:
		return fileUntouched
	case now.onlyCreates:
		return fileMissing
	}
	return fileChanged
}

// originalCall returns the call with the arguments that it had in the run. The journal has at most a digest of them, so they
// must be computed again. found is false if that fails.
func (w fileReview) originalCall(pc pastCall) (_ pastCall, found bool) {
	if !pc.call.runs() || w.compareArguments(pc) == identity.Different {
		// Evaluate the task again, with the results that earlier tasks had before the resume.
		pc.scope = w.engine.scope(w.book, pc.node, w.book.host(pc.host), pc.scope.Item, w.originalResults())
		pc.call = pc.node.evaluate(pc.scope, nil)
	}
	if !pc.call.runs() || pc.recorded.Ending == progress.Skipped {
		return pc, false
	}
	return pc, w.hasOriginalFileArguments(pc)
}

// hasOriginalFileArguments reports whether a call has the arguments with which it wrote its file.
func (w fileReview) hasOriginalFileArguments(pc pastCall) bool {
	if match := w.compareArguments(pc); match != identity.Unknown {
		return match == identity.Same
	}
	// The call's record has no usable digest. The run may have stored another one when it stopped.
	digestAtStop := w.Checks[pc.work()].File.Arguments
	if match := w.book.identities.Compare(digestAtStop, pc.call.args); match != identity.Unknown {
		return match == identity.Same
	}
	// Without a digest, rely on the fact that the same runbook and the same results of other tasks give the same arguments.
	resultsMayDiffer := pc.hasNoRecord() || w.usesRegeneratedOutput(pc.node)
	argumentsMayDiffer := w.runbookEdited || (resultsMayDiffer && w.book.argumentsUseResults(pc.node))
	return !argumentsMayDiffer
}

// shouldBeInEffect reports whether the run has left the file as the call declares it. A run checks and records that when it
// stops. For a killed run, the answer must be inferred from the journal.
func (w fileReview) shouldBeInEffect(pc pastCall) bool {
	if atStop := w.stateAtStop(pc.node, pc.work()); atStop != stateUndetermined {
		return atStop == progress.Intact
	}
	hasRecordedArguments := pc.recorded.Identities[pc.call.item] != ""
	hasRun := pc.hasMadeChange() || hasRecordedArguments
	return hasRun && !w.mayHaveAlteredFile(pc)
}

// mayHaveAlteredFile reports whether the run itself may have changed a call's file afterwards.
func (w fileReview) mayHaveAlteredFile(pc pastCall) bool {
	n := pc.node
	machine := n.actsOn(w.book, pc.host).Name
	file := n.readerOf(machine, pc.footprint()) // the machine and path, in a form that changes can be matched against
	finishedAt := cmp.Or(pc.recorded.MadeAt(pc.call.item), pc.recorded.End)

	// The task's after hook may have done so.
	if n.task.After != nil {
		return true
	}
	// So may any later change whose footprint includes the file.
	isLater := func(change *certainty.Change) bool { return w.mayComeAfterCall(change, pc, finishedAt) }
	if w.possibleChanges.Affecting(file, isLater) != nil {
		return true
	}
	// So may another item of the task's for_each, as when each item adds one line.
	for _, other := range w.callsOf(n, pc.host, pc.scope.Results) {
		isOtherBegunItem := other.call.item != pc.call.item && pc.recorded.BegunItems[other.call.item] && other.call.runs()
		if isOtherBegunItem && w.book.changeOf(n, pc.host, machine, other.footprint()).Affects(file) {
			return true
		}
	}
	return false
}

// mayComeAfterCall compares the positions of a change and a call in the journal. A change that the same task has made for
// another host always counts, because both hosts may delegate the task to one machine.
func (w fileReview) mayComeAfterCall(change *certainty.Change, pc pastCall, callFinishedAt int) bool {
	task, forHost := w.book.nodes[change.Task], change.Subject
	if change.Task == pc.node.index {
		return forHost != pc.host
	}
	return w.progressOf(task, forHost).LastChange > callFinishedAt
}

// fingerprintFile returns the fingerprint of the file that task n has written. c is that task, evaluated for one host and item.
// Arguments that may contain a secret get a keyed digest, against which guesses cannot be tested without the key. The file may
// contain the same secret, so the digest of its state is then keyed too.
func (e *Engine) fingerprintFile(ctx context.Context, b *book, n *node, c *call) progress.Fingerprint {
	f := progress.Fingerprint{Arguments: b.identities.Of(c.args, n.task.Sensitive), Path: e.checksumOfPath(c.args)}
	if state, ok := e.readFileState(ctx, b, n, c); ok {
		f.State = b.identities.Of(state, identity.IsKeyed(f.Arguments))
	}
	return f
}

// compareFingerprint finds out whether the file of the finished call pc has changed since the run stopped.
func (w fileReview) compareFingerprint(ctx context.Context, pc pastCall) fileFinding {
	atStop := w.Checks[pc.work()].File
	wasKilled := !w.engine.cfg.Past.Ended // The fingerprint is then from an earlier stop.
	if atStop.State == "" || wasKilled {
		return fileUnknown
	}
	args, _ := pc.node.argumentsOf(pc.scope) // Arguments that are not known yet have their zero values.
	if args == nil || w.engine.checksumOfPath(args) != atStop.Path {
		return fileUnknown
	}
	state, ok := w.engine.readFileState(ctx, w.book, pc.node, &call{host: pc.host, args: args})
	switch match := w.book.identities.Compare(atStop.State, state); {
	case !ok || match == identity.Unknown:
		return fileUnknown
	case match == identity.Same:
		return fileUntouched
	}
	return fileChanged
}

func (e *Engine) checksumOfPath(args any) string {
	return resume.Checksum(e.cfg.RunID, strings.Join(footprintOf(args).WritePaths, "\n"))
}

// fileState holds a checksum of the outputs of a file's task, which describe the content, mode and owner. It is a struct
// so that package identity can digest it.
type fileState struct{ Checksum string }

func (e *Engine) readFileState(ctx context.Context, b *book, n *node, c *call) (_ fileState, ok bool) {
	if len(n.task.Module.Outputs().Fields()) == 0 {
		return fileState{}, false
	}
	t := &target{e: e, b: b, n: n, hosts: []inventory.Host{*n.actsOn(b, c.host)}, silent: true}
	outputs, err := t.readOutputs(ctx, c.args)
	if err != nil {
		return fileState{}, false
	}
	return fileState{e.checksumOf(n, outputs)}, true
}
