package replay

import (
	"slices"
	"strings"
)

// When a Lua runbook is resumed, its calls return their recorded results instead of running again. This file reads
// those results from the journal entries of the run's earlier processes. A later entry can invalidate a result: the run
// has failed, an undo has reverted the call's work, or an earlier resume has decided to repeat the call.
//
// A position is an index into the entries. A review is the set of decisions that one resume makes; see ReviewPast.

// address identifies a call across passes through a script, by Entry.Scope and Entry.Key.
type address struct{ scope, key string }

// pastCall is the latest entry of a call.
type pastCall struct {
	Entry
	position int
	// mustRepeat means that the call must run again, unless its step is complete.
	mustRepeat bool
	// undone means that an undo is the reason for mustRepeat.
	undone bool
	// afresh means that a read is repeated even if the run itself has changed the data.
	afresh bool
	// surelyUndone is like undone, but for an `always` undo it covers only the calls up to the first change after the
	// undo's registration.
	surelyUndone bool
	// revised says that a resume has replaced the answer, and redone that the present review has added a Redo.
	revised, redone bool
	// atStop and sources are the call's latest entries of the kinds AtStop and Sources. stopPosition is where atStop is.
	atStop, sources Entry
	stopPosition    int
	// keepsOld says that a read whose result has changed keeps the recorded result if the user chooses to continue.
	keepsOld bool
	// keepsFile says that somebody has changed the file which the call wrote, and has chosen to keep that file.
	keepsFile bool
	// fileChanged says that the present review has found such a change.
	fileChanged bool
}

func (c *pastCall) address() address { return address{c.Scope, c.Key} }

// isFinished reports whether the call has ended without a failed task.
func (c *pastCall) isFinished() bool { return c.Kind != Begun && c.Kind != Failure }

// decision returns an entry that records a resume's decision about the call.
func (c *pastCall) decision(kind Kind, value string) Entry {
	return Entry{Kind: kind, Scope: c.Scope, Key: c.Key, Value: value}
}

// past is what the earlier processes of a run have recorded.
type past struct {
	entries []Entry
	calls   map[address]*pastCall
	// order is parallel to entries. It holds the pastCall of each entry, or nil if the entry is not a call.
	order []*pastCall
	steps map[string]Entry // the entry with which each step began, by its name
	// keptFiles has the calls with a Kept entry, by the key of their write.
	keptFiles map[address]*pastCall
	// reopened has the steps that were completed, and whose work an undo has reverted since.
	reopened map[string]bool
	seed     string
	// lastChange has the position of the last change of each subject.
	lastChange map[Subject]int
	// completedAt has the position at which each step was completed, unless a release without replay did that.
	completedAt map[string]int
	// endedAt is the position of the run's last failure.
	endedAt int
	// settledAt is the position up to which a resume has reviewed the failures.
	settledAt int
	// errorPositions has the errors that the script has raised after settledAt.
	errorPositions []int
	// clocks has the readings of each scope, in order.
	clocks map[string][]string
	// changes counts the changes in the last attempt of each step.
	changes map[string]int
	// turns gives each Turn, by its ID, its place in the order in which parallel items ran.
	turns map[string]int
}

// hasUnreviewedFailure reports whether the run has failed since a resume last reviewed its failures.
func (p *past) hasUnreviewedFailure() bool { return p.endedAt > p.settledAt }

// isUnreviewed reports whether a call was made after a resume last reviewed the run's failures.
func (p *past) isUnreviewed(c *pastCall) bool { return c.position > p.settledAt }

// readPast goes through the entries in the order of the journal.
func readPast(entries []Entry) *past {
	p := &past{
		entries: entries, calls: map[address]*pastCall{}, order: make([]*pastCall, len(entries)),
		steps: map[string]Entry{}, reopened: map[string]bool{}, clocks: map[string][]string{}, keptFiles: map[address]*pastCall{},
		lastChange: map[Subject]int{}, completedAt: map[string]int{}, changes: map[string]int{}, turns: map[string]int{},
	}
	undos := map[string]int{} // the positions of the pending undos
	for i, e := range entries {
		p.index(i, e)
		switch e.Kind {
		case Turns: // only indexed
		case Ended:
			p.retryFailures(i)
		case Restart, Recheck:
			p.errorPositions = append(p.errorPositions, i)
		case Settled:
			p.settledAt = i
			p.errorPositions = nil
		case Retry, Redo, Revised, Reopened, AtStop, Sources, Kept:
			p.applyDecision(i, e)
		case Seed:
			p.seed = e.Value
		case Step:
			p.steps[e.Scope] = e
		case Completed:
			delete(p.reopened, e.Scope)
		case Undo, Registered:
			if _, pending := undos[e.Key]; !pending {
				undos[e.Key] = i
			}
		case Dropped:
			delete(undos, e.Key)
		case Reverted:
			if at, pending := undos[e.Key]; pending {
				p.applyUndo(at, i)
			}
			delete(undos, e.Key)
		default:
			p.order[i] = &pastCall{Entry: e, position: i}
			p.calls[address{e.Scope, e.Key}] = p.order[i]
		}
	}
	for _, at := range undos {
		p.recheckTemporaryChange(at)
	}
	return p
}

// index adds the entry at a position to the lookup tables.
func (p *past) index(position int, e Entry) {
	switch e.Kind {
	case Clock:
		p.clocks[e.Scope] = append(p.clocks[e.Scope], e.Value)
	case Begun:
		p.applyLegacyResume()
		p.lastChange[e.On] = position
		p.changes[e.Scope]++
	case Change, Failure: // the reads that a command depends on are written after its Begun
		p.lastChange[e.On] = position
	case Step:
		delete(p.changes, e.Scope)
	case Completed:
		if recordsCalls := p.seed != ""; recordsCalls { // a release with replay writes the seed first
			p.completedAt[e.Scope] = position
		}
	case Ended:
		p.endedAt = position
	case Turns:
		for id := range strings.FieldsSeq(e.Value) {
			p.turns[id] = len(p.turns)
		}
	default:
	}
}

// retryFailures marks the calls that failed before the position end, so that they run again.
func (p *past) retryFailures(end int) {
	for _, c := range p.order[:end] {
		if c != nil && c.Kind == Failure {
			c.mustRepeat = true
		}
	}
}

// applyLegacyResume reproduces the effect of a resume by an older release, which recorded no decisions and repeated
// every scope with a Restart. It is called for each change: one that follows an unreviewed failure reveals such a resume.
func (p *past) applyLegacyResume() {
	if !p.hasUnreviewedFailure() {
		return
	}
	for _, position := range p.errorPositions {
		e := p.entries[position]
		if e.Kind != Restart || position >= p.endedAt {
			continue
		}
		for _, c := range p.order[:p.endedAt] {
			if c != nil && p.restartsWith(c.Scope, e.Scope) {
				c.mustRepeat = true
			}
		}
	}
	p.settledAt = p.endedAt
	p.errorPositions = slices.DeleteFunc(p.errorPositions, func(position int) bool { return position < p.endedAt })
}

// applyDecision updates a call with an entry that was written about it when the run stopped or was resumed.
func (p *past) applyDecision(position int, e Entry) {
	c := p.calls[address{e.Scope, e.Key}]
	switch {
	case e.Kind == Reopened:
		p.reopenSteps(e.Scope)
	case c == nil:
	case e.Kind == Kept:
		c.keepsFile = true
		p.keptFiles[address{e.Scope, e.Value}] = c
	case e.Kind == Sources:
		c.sources = e
	case e.Kind == AtStop:
		c.atStop = e
		c.stopPosition = position
	case e.Kind == Revised:
		c.Value, c.File = e.Value, e.File
		c.Checksum = e.Checksum
		c.revised = true
		c.atStop = e // the next resume compares the host with this result
		c.stopPosition = position
	default: // Retry or Redo
		c.mustRepeat = true
		if e.Kind == Retry {
			c.keepsFile = false
			c.afresh = true
		}
		if c.afresh || c.Kind == Change { // the Redo of a read alone does not make a completed step run again
			p.reopenSteps(e.Scope)
		}
	}
}

func (p *past) reopenSteps(scope string) {
	p.reopened[scope] = true // a step without calls has no entry
	for _, step := range p.stepsAround(scope) {
		p.reopened[step] = true
	}
}
