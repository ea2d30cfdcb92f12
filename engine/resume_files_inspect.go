package engine

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/inventory"
)

// A person may repair a file by hand after a run has failed, and the resume must not silently overwrite that repair.
// inspectFile finds out whether somebody else has changed the file of a call: a task evaluated for one host and item.
//
// There are two sources of evidence. If the original arguments are still known, the call is planned with them, and an empty
// plan means that the file is untouched. Otherwise the file is compared with the fingerprint that was recorded when the run
// stopped, which needs only the path.

// fileFinding says what has happened to the file of a finished call, apart from the run's own changes.
type fileFinding int

const (
	// fileUnknown means that there is no evidence, or that the call does not write a file again.
	fileUnknown fileFinding = iota
	fileUntouched
	// fileMissing means that writing the file destroys nothing. A reboot may have removed the file.
	fileMissing
	fileChanged
)

// managesFile reports whether the task declares the state of a file, as the modules file, template and line do.
func (n *node) managesFile() bool {
	return n.isGeneral() && n.writesFiles() && n.declaresState(n.footprint(nil))
}

// inspectFile checks the file of a call that the journal alone would let run again. The call may be unevaluated.
func (w *pastWork) inspectFile(ctx context.Context, pc pastCall, r resumption, fresh *freshChanges) fileFinding {
	ranOnOtherHost := pc.host != pc.call.host // possible with run_once
	if !pc.node.managesFile() || ranOnOtherHost || !w.repeatsFileTask(pc, r) {
		return fileUnknown
	}
	if w.callStartsOver(pc) || w.isFileRewritten(pc, fresh) { // Overwriting the file is already decided.
		return fileUnknown
	}
	finding := w.findChangeOfFile(ctx, pc, r.decision)
	if finding == fileChanged && pc.call.runs() { // The file may already have the content that the call now wants.
		return w.compareFileWith(ctx, pc)
	}
	return finding
}

// repeatsFileTask reports whether a call that has succeeded may run again, although nobody has asked for that.
func (w *pastWork) repeatsFileTask(pc pastCall, r resumption) bool {
	switch r.decision.Reason {
	case resume.Finished, resume.FollowsChange, resume.CleanedUp, resume.OutputLost:
		return !r.superseded
	case resume.Edited: // An edit asks for the new content, but a new result of another task does not.
		return !w.edited || w.b.argumentsUseResults(pc.node)
	case resume.Failed: // A block that starts over also forgets the tasks that had nothing to do.
		return pc.hasNoRecord() && w.wasCheckedAtStop(pc)
	default:
		return false
	}
}

// wasCheckedAtStop reports whether the run has recorded the call's state when it stopped. A killed run has not.
func (w *pastWork) wasCheckedAtStop(pc pastCall) bool { return w.stateAtStop(pc.node, pc.work()) != "" }

// findChangeOfFile chooses the source of evidence, and compares the file with it.
func (w *pastWork) findChangeOfFile(ctx context.Context, pc pastCall, decision resume.Decision) fileFinding {
	if _, wasKept := w.choiceToKeepFile(pc); wasKept { // An edit has ended that choice.
		return fileChanged
	}
	// If a person can be asked, a difference in a file that the resume would simply restore needs no further evidence.
	isFinished := decision.Reason == resume.Finished && pc.call.runs()
	isRestored := isFinished && w.mayAsk(pc.node) && !w.wasCheckedAtStop(pc)
	if original, found := w.originalCall(pc); found && (isRestored || w.shouldBeInEffect(original)) {
		return w.compareFileWith(ctx, original)
	}
	return w.compareFingerprint(ctx, pc)
}

// originalCall returns the call with the arguments that it had before the resume.
func (w *pastWork) originalCall(pc pastCall) (_ pastCall, found bool) {
	if !pc.call.runs() || w.compareArguments(pc) == identity.Different {
		// Evaluate the task again, with the results that earlier tasks had before the resume.
		pc.scope = w.e.scope(w.b, pc.node, w.b.host(pc.host), pc.scope.Item, w.originalResults())
		pc.call = pc.node.evaluate(pc.scope, nil)
	}
	if !pc.call.runs() || pc.recorded.Ending == progress.Skipped {
		return pc, false
	}
	match := w.compareArguments(pc)
	if match == identity.Unknown { // A block that starts over has forgotten the identities of its tasks.
		match = w.b.identities.Compare(w.Checks[pc.work()].File.Arguments, pc.call.args)
	}
	if match != identity.Unknown {
		return pc, match == identity.Same
	}
	// No digest can confirm the arguments. They are the original ones if neither the runbook nor their inputs have changed.
	hasSameResults := !pc.hasNoRecord() && !w.usesLostOutput(pc.node)
	return pc, !w.edited && (hasSameResults || !w.b.argumentsUseResults(pc.node))
}

// shouldBeInEffect reports whether the run has left the file as the call declares it.
func (w *pastWork) shouldBeInEffect(pc pastCall) bool {
	if atStop := w.stateAtStop(pc.node, pc.work()); atStop != "" {
		return atStop == progress.Intact
	}
	hasRun := pc.recorded.HasMade(pc.call.item) || pc.recorded.Identities[pc.call.item] != ""
	return hasRun && !w.mayHaveAlteredFile(pc)
}

// mayHaveAlteredFile reports whether the run may have changed the file of a call after that call.
func (w *pastWork) mayHaveAlteredFile(pc pastCall) bool {
	n := pc.node
	machine := n.actsOn(w.b, pc.host).Name
	reader := n.readerOf(machine, footprintOf(pc.call.args))
	finishedAt := cmp.Or(pc.recorded.MadeAt(pc.call.item), pc.recorded.End)
	isLater := func(change *certainty.Change) bool {
		if change.Task == n.index { // The same task may have written the file for another host, through delegation.
			return change.Subject != pc.host
		}
		return w.progressOf(w.b.nodes[change.Task], change.Subject).LastChange > finishedAt
	}
	hasAfterScript := n.task.After != nil
	if hasAfterScript || w.changed.Affecting(reader, isLater) != nil {
		return true
	}
	// Another for_each item of the task may have written the same file.
	return slices.ContainsFunc(w.callsOf(n, pc.host, pc.scope.Results), func(other pastCall) bool {
		isOtherItem := other.call.item != pc.call.item && pc.recorded.BegunItems[other.call.item] && other.call.runs()
		return isOtherItem && w.b.changeOf(n, pc.host, machine, footprintOf(other.call.args)).Affects(reader)
	})
}

// compareFileWith plans a call, to see whether its file has the declared state.
func (w *pastWork) compareFileWith(ctx context.Context, pc pastCall) fileFinding {
	switch now := w.e.checkCall(ctx, w.b, pc.node, pc.call); {
	case now.state == "": // The check has failed.
		return fileUnknown
	case now.state == progress.Intact:
		return fileUntouched
	case now.onlyCreates:
		return fileMissing
	}
	return fileChanged
}

// compareFingerprint compares the file of a call with the fingerprint from the time when the run stopped.
func (w *pastWork) compareFingerprint(ctx context.Context, pc pastCall) fileFinding {
	atStop := w.Checks[pc.work()].File
	wasKilled := !w.e.cfg.Past.Ended // The fingerprint is then from an earlier stop.
	if atStop.State == "" || wasKilled {
		return fileUnknown
	}
	args, _ := pc.node.argumentsOf(pc.scope) // Arguments that are not known yet have their zero values.
	if args == nil || w.e.checksumOfPath(args) != atStop.Path {
		return fileUnknown
	}
	state, ok := w.e.readFileState(ctx, w.b, pc.node, &call{host: pc.host, args: args})
	switch match := w.b.identities.Compare(atStop.State, state); {
	case !ok || match == identity.Unknown:
		return fileUnknown
	case match == identity.Same:
		return fileUntouched
	}
	return fileChanged
}

// fingerprintFile describes the file of a finished call when the run stops.
func (e *Engine) fingerprintFile(ctx context.Context, b *book, n *node, c *call) progress.Fingerprint {
	f := progress.Fingerprint{Arguments: b.identities.Of(c.args, n.task.Sensitive), Path: e.checksumOfPath(c.args)}
	if state, ok := e.readFileState(ctx, b, n, c); ok {
		f.State = b.identities.Of(state, identity.IsKeyed(f.Arguments))
	}
	return f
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
