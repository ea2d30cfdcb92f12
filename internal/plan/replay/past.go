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
	pendingUndos := map[string]int{} // by ID, the position at which each was registered
	for position, e := range entries {
		switch e.Kind {
		case Undo, Registered, Dropped, Reverted:
			p.trackUndo(position, e, pendingUndos)
		case Retry, Redo, Revised, AtStop, Sources, Kept: // these amend an earlier call
			p.applyDecision(position, e)
		case Step: // a step begins, perhaps not for the first time
			p.steps[e.Scope] = e
			delete(p.changes, e.Scope)
		case Completed:
			p.completeStep(position, e.Scope)
		case Reopened:
			p.reopenSteps(e.Scope)
		case Restart, Recheck: // the script has raised an error
			p.errorPositions = append(p.errorPositions, position)
		case Ended: // the run has failed
			p.endedAt = position
			p.retryFailures(position)
		case Settled: // a resume has reviewed all failures so far
			p.settledAt = position
			p.errorPositions = nil
		case Seed: // of the random numbers
			p.seed = e.Value
		case Turns:
			for id := range strings.FieldsSeq(e.Value) {
				p.turns[id] = len(p.turns)
			}
		default:
			p.addCall(position, e)
		}
	}
	for _, registeredAt := range pendingUndos {
		p.recheckTemporaryChange(registeredAt)
	}
	return p
}

// addCall makes an entry the latest one of its call. A change has two entries: Begun, and then Change or Failure.
func (p *past) addCall(position int, e Entry) {
	switch e.Kind {
	case Clock:
		p.clocks[e.Scope] = append(p.clocks[e.Scope], e.Value)
	case Begun:
		p.applyLegacyResume()
		p.lastChange[e.On] = position
		p.changes[e.Scope]++
	case Change, Failure: // this position counts too, because the reads that led to a command are written after its Begun
		p.lastChange[e.On] = position
	default:
	}
	p.order[position] = &pastCall{Entry: e, position: position}
	p.calls[address{e.Scope, e.Key}] = p.order[position]
}

func (p *past) completeStep(position int, step string) {
	if recordsCalls := p.seed != ""; recordsCalls { // every release that records calls writes the seed first
		p.completedAt[step] = position
	}
	delete(p.reopened, step)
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
