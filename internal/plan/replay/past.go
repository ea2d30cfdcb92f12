package replay

import "strings"

// When a Lua runbook is resumed, its calls return their recorded results instead of running again. This file reads
// those results from the journal entries of the run's earlier processes. A later entry can invalidate a result: the run
// has failed, an undo has reverted the call's work, or an earlier resume has decided to repeat the call.
//
// A position is an index into the entries. A review is the set of decisions that one resume makes; see ReviewPast.
// An entry's Scope is the name of its step, or "" outside steps. Each item of a parallel call adds a suffix, such as "/#2".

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
