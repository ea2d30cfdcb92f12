package replay

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// After a Lua runbook has failed, a person may repair a file that the script has written. A resume could write that
// file again, for example because the step starts over. This file makes the resume ask first.
//
// reviewFiles finds the recorded writes whose content is no longer on the host (NotInEffect). If the user chooses to
// continue, they get a Kept entry in the journal, and the resumed script skips them in replayKeptFile.

// reviewFiles puts the changed files in doubt.
func (r *reviewer) reviewFiles() {
	for _, c := range lists.Filter(r.calls, r.isFileInDoubt) {
		c.fileChanged = true
		*r.factsOf(c) = resume.History{Finished: true, WorkReverted: true}
		if r.choice == resume.ChoiceContinue {
			r.keepFile(r.described[c.address()].fileWrite.digest())
		}
	}
}

// isFileInDoubt reports whether somebody else has changed the file of a finished, unedited call.
func (r *reviewer) isFileInDoubt(c *pastCall) bool {
	writesFile := r.described[c.address()].fileWrite.key != ""
	if !writesFile || r.presentAnswer(c).Value != NotInEffect {
		return false
	}
	facts := r.factsOf(c)
	switch {
	case c.keepsFile:
		return false // the user has already chosen
	case facts.Edited || r.hasEditedSources(c):
		return false // the file differs because the script now declares other content
	case facts.WorkReverted:
		return true // reviewAnswers has found the change
	}
	v := r.current.reached[c.address()] // nil if the dry run of the resume did not get to the call
	mayRunAgain := v == nil || (!v.replayed && !v.inFinishedStep)
	return mayRunAgain && r.shouldBeInEffect(c)
}

// shouldBeInEffect reports whether the run has left a file as the call declares it. That requires that no change or undo
// may have affected the file since it was last seen in that state.
func (r *reviewer) shouldBeInEffect(c *pastCall) bool {
	if r.answerAtStop(c) == NotInEffect {
		return false
	}
	lastSeen := max(c.position, c.stopPosition) // the write itself, or the check when the run stopped
	return !slices.ContainsFunc(r.past.entries[lastSeen+1:], func(e Entry) bool { return r.mayAffectFile(e, c) })
}

// mayAffectFile reports whether a journal entry stands for something that may have changed the file which c wrote.
func (r *reviewer) mayAffectFile(e Entry, c *pastCall) bool {
	if e.Kind == Reverted {
		return true // an undo may change anything
	}
	if e.Kind != Begun {
		return false
	}
	write := r.described[address{e.Scope, e.Key}].fileWrite
	if writesFile := write.key != ""; !writesFile {
		return e.On.alters(cmp.Or(c.On, r.machineOf(c)))
	}
	sameHostsAndPath := write.digest() == r.described[c.address()].fileWrite.digest()
	sameSubject := e.On == c.On && e.On != Anything
	return sameHostsAndPath || sameSubject
}

// keepFile keeps all finished writes of the file with this digest from running again.
func (r *reviewer) keepFile(digest string) {
	for _, c := range r.calls {
		if write := r.described[c.address()].fileWrite; write.digest() == digest && r.factsOf(c).Finished {
			c.keepsFile = true
			r.decided = append(r.decided, pendingEntry{Entry: c.decision(Kept, write.key)})
		}
	}
}

// releaseEditedFiles ends the choice to keep a file if the user has since edited the call that writes it.
func (r *reviewer) releaseEditedFiles() {
	for _, c := range r.calls {
		_, stillMade := r.described[c.address()]
		if c.keepsFile && (r.hasEditedSources(c) || (r.cfg.Edited && !stillMade)) {
			c.keepsFile = false
			r.addDecisions(c.decision(Retry, ""))
		}
	}
}

// SetFile names the hosts and the path of the file that the call writes. The nth write of a file in a scope has the same
// key in every pass, even if the content differs.
func (c *Call) SetFile(texts []string) {
	s := c.scope
	digest := s.digest(append([]string{"file"}, texts...))
	s.mu.Lock()
	defer s.mu.Unlock()
	c.fileWrite.scope = s.name
	c.fileWrite.key, _ = s.nextKey(s.name, digest)
}

// replayKeptFile returns the results of the earlier write instead of writing the file. Call it with mu held.
func (c *Call) replayKeptFile(kept *pastCall) (string, error) {
	value := c.scope.valueOf(kept.Entry)
	if value == "" {
		return "", ErrLost
	}
	if c.visit != nil {
		c.visit.replayed = true
		c.visit.source = kept
	}
	c.scope.markAdvanced()
	c.scope.skipTasks(kept)
	return value, nil
}
