package replay

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// This file reads the recorded results from the journal entries of the run's earlier processes. A later entry can invalidate a
// result: the run has failed, an undo has reverted the call's work, or an earlier resume has decided to repeat the call. A
// position is an index into the entries.
//
// The journal is only appended to, so whatever is learnt about a call later is a further entry, an amendment. For example, a
// script reads a file, and the run then fails:
//
//	Read            "a"   the call's own entry, with its result (the answer)
//	AnswerAtStop    "a"   the file's content when the run stopped
//	AnswerReplaced  "b"   the file was edited, and a resume has decided to continue with the new content
//
// Such entries are folded into one pastCall.
//
// Each call records its scope: the Lua step, parallel item or called runbook that made it, or "" at the top level. A step's
// journal entry has the enclosing scope as its Value. Other scopes are paths: "deploy/#2" is item 2 of a parallel in "deploy".
//
// Older releases wrote no review. They always started a step over if it had raised an UnexplainedError. That unwritten decision is
// supplied while the journal is read.

// past is what the earlier processes of a run have recorded.
type past struct {
	entries []Entry

	// The script's calls.
	calls      map[address]*pastCall // the latest entry of each call
	callAt     []*pastCall           // by position; nil if that entry is not a call
	lastAtPath map[string]*pastCall  // the latest call with each Entry.Path
	keptFiles  map[address]*pastCall // the writes of files that the user chose not to overwrite
	lastChange map[Subject]int       // the position of the last change of each host, guest or other subject
	// commands has the successful commands of each unfinished call.
	commands map[address][]*pastCommand
	// followUpNotes has the values of the FollowUpsNoted entries of each unfinished call.
	followUpNotes map[address][]string
	// unfinishedUndos has the undos that have failed or were interrupted: by ID, the position at which each was registered.
	unfinishedUndos map[string]int

	// The script's steps, by name.
	steps        map[string]Entry // the entry with which the step began
	completedAt  map[string]int   // a position; missing if an old release ran the step without recording its calls
	reopened     map[string]bool  // the step was completed, but an undo or a review lets it make calls again
	skipped      map[string]bool
	changeCounts map[string]int // the number of changes in the step's last attempt

	// The positions of failures.
	failedAt       int   // the run's last failure
	reviewedUpTo   int   // a resume has reviewed the failures before this position
	errorPositions []int // the errors that the script has raised after reviewedUpTo

	// What would otherwise differ each time that the script is executed.
	seed   string              // of the random numbers
	clocks map[string][]string // the clock readings of each scope, in order
	// Parallel items take turns in the interpreter. turnPositions numbers the IDs of these turns 0, 1, 2 and so on, so that a
	// resume can keep their order. These numbers are not indexes into entries.
	turnPositions map[string]int
}

// hasUnreviewedFailure reports whether the run has failed since a resume last reviewed its failures.
func (p *past) hasUnreviewedFailure() bool { return p.failedAt > p.reviewedUpTo }

// isSinceLastReview reports whether a call was made after a resume last reviewed the run's failures.
func (p *past) isSinceLastReview(c *pastCall) bool { return c.position > p.reviewedUpTo }

func readPast(entries []Entry) *past {
	p := &past{
		entries: entries, calls: map[address]*pastCall{}, callAt: make([]*pastCall, len(entries)), commands: map[address][]*pastCommand{},
		steps: map[string]Entry{}, reopened: map[string]bool{}, clocks: map[string][]string{}, keptFiles: map[address]*pastCall{},
		lastChange: map[Subject]int{}, completedAt: map[string]int{}, changeCounts: map[string]int{}, turnPositions: map[string]int{},
		followUpNotes:   map[address][]string{},
		lastAtPath:      map[string]*pastCall{},
		skipped:         map[string]bool{},
		unfinishedUndos: map[string]int{},
	}
	pendingUndos := map[string]int{} // by ID, the position at which each was registered
	for position, e := range entries {
		switch e.Kind {
		case ScriptUndoAdded, TaskUndoAdded, UndoDropped, UndoBegun, UndoRan:
			p.trackUndo(position, e, pendingUndos)
		case Retry, Invalidated, AnswerReplaced, AnswerAtStop, SourcesAtStop, FileKept: // these amend an earlier call
			p.applyAmendment(position, e)
		case FollowUpsNoted:
			p.followUpNotes[e.address()] = append(p.followUpNotes[e.address()], e.Value)
		case CommandDone, CommandDropped:
			p.trackCommand(position, e)
		case StepBegun: // a step begins, perhaps not for the first time
			p.steps[e.Scope] = e
			delete(p.changeCounts, e.Scope)
		case StepCompleted:
			p.completeStep(position, e.Scope)
		case StepSkipped:
			p.skipped[e.Scope] = true
		case StepReopened:
			delete(p.skipped, e.Scope)
			p.reopenSteps(e.Scope)
		case UnexplainedError, ExplainedError: // the script has raised an error, with or without an evident cause
			p.errorPositions = append(p.errorPositions, position)
		case RunFailed:
			p.failedAt = position
			p.retryFailures(position)
		case FailuresReviewed:
			p.reviewedUpTo = position
			p.errorPositions = nil
			clear(p.unfinishedUndos) // that resume has asked about them
		case Seed: // of the random numbers
			p.seed = e.Value
		case ParallelOrder:
			for id := range strings.FieldsSeq(e.Value) {
				p.turnPositions[id] = len(p.turnPositions)
			}
		default:
			p.addCall(position, e)
		}
	}
	for _, registeredAt := range pendingUndos {
		p.recheckTemporaryChange(registeredAt) // the resume checks that a change which was never undone is still in place
	}
	return p
}

// addCall makes an entry the latest one of its call. A change has two entries: ChangeBegun, and then ChangeDone or TaskFailed.
func (p *past) addCall(position int, e Entry) {
	switch e.Kind {
	case Clock:
		p.clocks[e.Scope] = append(p.clocks[e.Scope], e.Value)
	case ChangeBegun:
		p.applyLegacyResume() // only affects a run that an older release has resumed
		p.lastChange[e.On] = position
		p.changeCounts[e.Scope]++
	case ChangeDone, TaskFailed:
		// Reads that preceded a command may be written to the journal between its two entries. Use the position of the second
		// entry, so that the change counts as later than those reads.
		p.lastChange[e.On] = position
	default:
	}
	if e.Kind == ChangeDone {
		delete(p.commands, e.address()) // a finished call is skipped or repeated as a whole
		delete(p.followUpNotes, address{e.Scope, e.Key + notesSuffix})
	}
	c := &pastCall{Entry: e, position: position}
	c.facts.Finished = c.isFinished()
	if earlier := p.calls[e.address()]; earlier != nil && e.Kind == TaskFailed {
		c.hostsToStartOver = earlier.hostsToStartOver
	}
	if e.Path != "" {
		p.lastAtPath[e.Path] = c
	}
	p.callAt[position] = c
	p.calls[e.address()] = c
}

func (p *past) completeStep(position int, step string) {
	if recordsCalls := p.seed != ""; recordsCalls { // every release that records calls writes the seed first
		p.completedAt[step] = position
	}
	delete(p.reopened, step)
}

// retryFailures marks the calls that failed before the position end, so that they run again.
func (p *past) retryFailures(end int) {
	for _, c := range p.callAt[:end] {
		if c != nil && c.Kind == TaskFailed {
			c.invalidated = true
		}
	}
}

// pastCall is the latest entry of a call, with its amendments.
type pastCall struct {
	Entry
	position int

	// invalidated means that the call runs again, unless the Lua step around it is complete. But suppose that a script reads a
	// setting, changes it, and later restores it. A second read would return the script's own change, so such a read keeps its
	// recorded answer even if it is invalidated. mustReadAgain, which a Retry entry sets, makes it read the host anyway.
	invalidated, mustReadAgain bool
	// undone means that an undo may have reverted the call's work, and surelyUndone that this is certain.
	undone, surelyUndone bool

	// These fields come from the amendments AnswerReplaced, AnswerAtStop and SourcesAtStop.
	answerReplaced bool  // a resume has replaced the answer in Entry
	atStop         Entry // the answer when the run stopped
	stopPosition   int   // the position of atStop
	sourcesAtStop  Entry // a digest of the task's source files when the run stopped

	// hostsToStartOver has the hosts of the commands that were dropped since the call last began a change.
	hostsToStartOver map[string]resume.Reason

	// keepsFile means that somebody has changed the file that the call wrote, and has chosen to keep it. The write is then skipped.
	keepsFile bool
	// The write's Key changes with its content. skippedKey is the Key that it had when it was last skipped.
	skippedKey string

	// The other fields are not in the journal. The present resume sets them while it decides which calls run again.
	facts             resume.History // the input of resume.Decide
	commandItems      []resume.Item  // the decisions about the successful commands of an unfinished call
	omissionNote      string         // tells the user which work the script would omit with a new answer
	startOverArranged bool           // the resume has arranged that the call runs again
	keepsFirstAnswer  bool           // the answer has changed, but the first one stays if the user chooses to continue
	fileInDoubt       bool           // somebody has changed the file that the call wrote
	repeatsIfReached  bool           // the real run may make the change again, although the prediction does not
}

// isFinished reports whether the call has ended without a failed task.
func (c *pastCall) isFinished() bool { return c.Kind != ChangeBegun && c.Kind != TaskFailed }

func (c *pastCall) onlyReads() bool { return c.Kind == Read || c.Kind == GuestSelection }

// isMarkedForRepeat reports whether the journal or the present resume says that the call runs again.
func (c *pastCall) isMarkedForRepeat() bool { return c.invalidated || c.startOverArranged }

// address links an amendment to its call. The scope is the part of the script that made the call, such as a step.
type address struct{ scope, key string }

// digest stands for the call's function and arguments. A key is "DIGEST#N" for the Nth such call in its scope.
func (a address) digest() string {
	digest, _, _ := strings.Cut(a.key, "#")
	return digest
}

// amendment returns an entry that records a resume's decision about the call.
func (c *pastCall) amendment(kind Kind, value string) Entry {
	return Entry{Kind: kind, Scope: c.Scope, Key: c.Key, Value: value}
}

// withAnswer returns the amendment that replaces the call's recorded answer.
func (c *pastCall) withAnswer(value string) Entry { return c.amendment(AnswerReplaced, value) }

// applyAmendment folds an amendment into its call.
func (p *past) applyAmendment(position int, e Entry) {
	c := p.calls[e.address()]
	if c == nil {
		return
	}
	switch e.Kind {
	case FileKept:
		c.keepsFile = true
		p.keptFiles[address{e.Scope, e.Value}] = c // Value identifies the write regardless of the file's content
		if e.SkippedKey != "" {
			c.skippedKey = e.SkippedKey
		}
	case SourcesAtStop:
		c.sourcesAtStop = e
	case AnswerAtStop:
		c.atStop = e
		c.stopPosition = position
	case AnswerReplaced:
		c.Value, c.File = e.Value, e.File
		c.Checksum = e.Checksum
		c.answerReplaced = true
		c.atStop = e // the next resume compares the host with this answer
		c.stopPosition = position
	case Retry:
		// The call runs again in any case, even inside a completed step.
		c.invalidated = true
		c.keepsFile = false
		c.mustReadAgain = true
		p.reopenSteps(e.Scope)
	case Invalidated:
		// A completed step is reopened only for a change, or for a call that has had a Retry before.
		c.invalidated = true
		if c.mustReadAgain || c.Kind == ChangeDone {
			p.reopenSteps(e.Scope)
		}
	default:
	}
}

// reopenSteps lets the completed steps around a scope make calls again.
func (p *past) reopenSteps(scope string) {
	p.reopened[scope] = true // scope may be a step without calls, which is not in the journal, so stepsAround omits it
	for _, step := range p.stepsAround(scope) {
		p.reopened[step] = true
	}
}

// outerScopes lists a scope and those around it, the innermost first.
func (p *past) outerScopes(scope string) []string {
	all := []string{scope}
	for scope != "" && len(all) <= maxDepth {
		if step, isStep := p.steps[scope]; isStep {
			scope = step.Value
		} else {
			scope = scope[:max(strings.LastIndex(scope, "/"), 0)]
		}
		all = append(all, scope)
	}
	return all
}

// maxDepth ends the search in a journal whose steps contain each other.
const maxDepth = 500

func (p *past) isInside(scope, outer string) bool {
	return slices.Contains(p.outerScopes(scope), outer)
}

// isInStepOf reports whether scope lies within the innermost step around other. That is always so if other is in no step.
func (p *past) isInStepOf(scope, other string) bool { return p.isInside(scope, p.stepAround(other)) }

// stepsAround lists the steps that a scope is in, the innermost first.
func (p *past) stepsAround(scope string) []string {
	return slices.DeleteFunc(p.outerScopes(scope), func(name string) bool { return p.steps[name].Kind != StepBegun })
}

// stepAround is the innermost step that a scope is in, or "".
func (p *past) stepAround(scope string) string {
	if steps := p.stepsAround(scope); len(steps) > 0 {
		return steps[0]
	}
	return ""
}

// itemAround is the item of a parallel that a scope is in, or "".
func (p *past) itemAround(scope string) string {
	for _, outer := range p.outerScopes(scope) {
		lastPart := outer[strings.LastIndex(outer, "/")+1:]
		if p.steps[outer].Kind != StepBegun && strings.HasPrefix(lastPart, "#") {
			return outer
		}
	}
	return ""
}

// restartsWith reports whether scope starts over when the scope restarted does. This holds for that scope itself, its
// parallel items and the runbooks that it has called, but not for a nested step, which has its own record.
func (p *past) restartsWith(scope, restarted string) bool {
	for _, outer := range p.outerScopes(scope) {
		if outer == restarted {
			return true
		}
		if p.steps[outer].Kind == StepBegun {
			return false
		}
	}
	return false
}

// applyLegacyResume is called for each change in the journal. It acts only if the review is missing, as at position 4.
func (p *past) applyLegacyResume() {
	if !p.hasUnreviewedFailure() {
		return
	}
	precedesFailure := func(position int) bool { return position < p.failedAt }
	for _, position := range p.errorPositions {
		if e := p.entries[position]; e.Kind == UnexplainedError && precedesFailure(position) {
			p.restartLegacyScope(e.Scope)
		}
	}
	// The failure now counts as reviewed, so its errors need no further decision.
	p.reviewedUpTo = p.failedAt
	p.errorPositions = slices.DeleteFunc(p.errorPositions, precedesFailure)
}

// restartLegacyScope marks the calls that a part of the script made before the failure, so that they no longer count as done.
func (p *past) restartLegacyScope(scope string) {
	for _, call := range p.callAt[:p.failedAt] { // call is nil at the positions of other entries.
		if call != nil && p.restartsWith(call.Scope, scope) {
			call.invalidated = true
		}
	}
}
