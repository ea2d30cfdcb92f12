package replay

import "strings"

// This file has what a resume knows about one call that a Lua script has made in an earlier process. The journal is only
// appended to, so later entries amend the call's own entry. Most of them come from a review, in which a resume decides
// which calls run again. The result of a read is called its answer.

// address identifies a call across passes through a script, by Entry.Scope and Entry.Key.
type address struct{ scope, key string }

// digest stands for the call's function and arguments. A key is "DIGEST#N" for the Nth such call in its scope.
func (a address) digest() string {
	digest, _, _ := strings.Cut(a.key, "#")
	return digest
}

// pastCall is the latest entry of a call, with its amendments.
type pastCall struct {
	Entry
	position int // the index of the entry in the journal's entries

	// These fields say whether and why the call runs again.

	invalidated   bool // it runs again, unless its step is complete
	undone        bool // an undo may have reverted its work
	surelyUndone  bool // there is no doubt about that; see markCallsUndone
	mustReadAgain bool // it is read again even if the run itself has overwritten the data
	keepsFile     bool // somebody has changed the file that it wrote, and has chosen to keep that file

	// These fields have what was learnt after the call.

	answerReplaced bool  // a resume has replaced the answer in Entry
	atStop         Entry // the answer when the run stopped
	stopPosition   int   // the index of endsWithRecord
	sourcesAtStop  Entry // a digest of the task's source files when the run stopped

	skippedKey      string // the Key with which the write of a kept file was last skipped
	skippedPosition int    // the index of the entry that says so

	// These fields are notes of the present review, and are not in the journal.

	startsOver       bool // the review has arranged that the call runs again
	keepsFirstAnswer bool // the answer has changed, but the first one stays if the user chooses to continue
	fileInDoubt      bool // somebody has changed the file that the call wrote
	mayRepeat        bool // the real run may make the change again, although the prediction does not
}

// isFinished reports whether the call has ended without a failed task.
func (c *pastCall) isFinished() bool { return c.Kind != ChangeBegun && c.Kind != TaskFailed }

func (c *pastCall) onlyReads() bool { return c.Kind == Read || c.Kind == GuestSelection }

// isMarkedForRepeat reports whether the journal or the present review says that the call runs again.
func (c *pastCall) isMarkedForRepeat() bool { return c.invalidated || c.startsOver }

// amendment returns an entry that records a resume's decision about the call.
func (c *pastCall) amendment(kind Kind, value string) Entry {
	return Entry{Kind: kind, Scope: c.Scope, Key: c.Key, Value: value}
}

// withAnswer returns the amendment that replaces the call's recorded result.
func (c *pastCall) withAnswer(value string) Entry {
	return Entry{Kind: AnswerReplaced, Scope: c.Scope, Key: c.Key, Value: value}
}

// applyAmendment amends a call with an entry that was written about it when the run stopped or was resumed.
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
			c.skippedPosition = position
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
		c.atStop = e // the next resume compares the host with this result
		c.stopPosition = position
	case Retry: // the call runs again in any case
		c.invalidated = true
		c.keepsFile = false
		c.mustReadAgain = true
		p.reopenSteps(e.Scope)
	case Invalidated: // weaker than Retry: a read may keep its answer, and does not by itself reopen a completed step
		c.invalidated = true
		if c.mustReadAgain || c.Kind == ChangeDone {
			p.reopenSteps(e.Scope)
		}
	default:
	}
}

// reopenSteps lets the completed steps around a scope make calls again.
func (p *past) reopenSteps(scope string) {
	p.reopened[scope] = true // a step without calls has no entry
	for _, step := range p.stepsAround(scope) {
		p.reopened[step] = true
	}
}
