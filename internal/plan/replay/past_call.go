package replay

import (
	"strings"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A resume learns from the journal which calls a Lua script has made. The journal is only appended to, so whatever is
// learnt about a call later is a further entry, an amendment. For example, a script reads a file, and the run then fails:
//
//	Read            "a"   the call's own entry, with its result (the answer)
//	AnswerAtStop    "a"   the file's content when the run stopped
//	AnswerReplaced  "b"   the file was edited, and a resume has decided to continue with the new content
//
// This file folds such entries into one pastCall. A position is the index of an entry among all entries.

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
	// The write's Key changes with its content. skippedKey is the Key that it had when it was last skipped, at skippedPosition.
	skippedKey      string
	skippedPosition int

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
