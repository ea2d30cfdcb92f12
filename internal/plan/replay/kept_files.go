package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A Lua runbook writes /etc/app.conf and fails later. Somebody repairs that file by hand, and chooses to keep it when
// resuming. This resume and all later ones must then skip the write, until the user edits the write in the script.
//
// The journal normally finds a call by its address, which depends on all arguments. That is not enough here, because a
// resume may compute other content for the file. So a write has a second identity, fileWrite, which ignores the content.

// SetFile gives the call its fileWrite: "the nth write of this file in this scope". texts are the hosts and the path.
func (c *Call) SetFile(texts []string) {
	s := c.scope
	digest := s.digest(append([]string{"file"}, texts...))
	s.mu.Lock()
	defer s.mu.Unlock()
	c.fileWrite.scope = s.name
	c.fileWrite.key, _ = s.nextKey(s.name, digest)
}

// keepFile records the user's choice for all finished writes of a file.
func (r *reviewer) keepFile(fileID string) {
	for _, c := range r.recordedCalls {
		if d := r.describe(c); d.fileID() == fileID && r.factsOf(c).Finished {
			c.keepsFile = true
			r.decisions = append(r.decisions, pendingEntry{Entry: c.amendment(FileKept, d.fileWrite.key)})
		}
	}
}

// replayKeptFile skips the write c, and returns the result of the recorded write kept instead. The journal notes the
// address that c had, so that the next resume can tell whether its arguments have changed since. Call it with mu held.
func (c *Call) replayKeptFile(kept *pastCall) (string, error) {
	value := c.scope.valueOf(kept.Entry)
	if value == "" {
		return "", ErrLost // this controller lacks the result, and must not write the file to get one
	}
	c.tellDryRunOfReplay(kept)
	c.scope.forbidStepRestart() // restarting a completed step from here would repeat finished work
	c.scope.skipTasks(kept)
	skipped := kept.amendment(FileKept, c.fileWrite.key)
	skipped.SkippedKey = c.key
	c.scope.addPending(pendingEntry{Entry: skipped})
	return value, nil
}

// releaseEditedFiles stops keeping the files whose writes the user has edited, in a source file such as a template or in
// the script. dry is an execution of the present script that has changed nothing.
func (r *reviewer) releaseEditedFiles(dry *dryRun) {
	for _, c := range r.recordedCalls {
		if !c.keepsFile {
			continue
		}
		if r.hasEditedSources(c) {
			r.releaseFile(c)
		} else if lacksOriginalWrite := r.cfg.Edited && !r.isStillMade(c); lacksOriginalWrite {
			r.reviewKeptWrite(c, dry)
		}
	}
}

// releaseFile lets the resume overwrite a file that was kept.
func (r *reviewer) releaseFile(c *pastCall) {
	c.keepsFile = false
	r.decideRetry(c)
	r.updatePrediction()
}

// reviewKeptWrite handles a write that the edited script no longer makes with its original arguments. It releases the file
// if only the edit can explain that. r.descriptions has the calls that the script makes now, and dry.visits has their order.
func (r *reviewer) reviewKeptWrite(c *pastCall, dry *dryRun) {
	inLastResume := address{c.Scope, c.skippedKey}
	if description, unchangedSince := r.descriptions[inLastResume]; unchangedSince {
		r.descriptions[c.address()] = description // the rest of the review must not regard the write as removed
		return
	}
	i := slices.IndexFunc(dry.visits, func(v *visit) bool { return v.record != nil && v.record.address() == c.address() })
	if i < 0 {
		return // the dry run has not reached the write, but the real run may, so the file stays kept
	}
	earlierCalls, write := dry.visits[:i], dry.visits[i]
	if dry.hasNewInputFor(c, earlierCalls) {
		r.askAgainAboutFile(c, write.address)
	} else {
		r.releaseFile(c)
	}
}

// hasNewInputFor reports whether the write's new content may come from a new result of an earlier call, such as a version
// that was read again.
func (dry *dryRun) hasNewInputFor(write *pastCall, earlierCalls []*visit) bool {
	lastMadeOrSkipped := max(write.position, write.skippedPosition) // positions are indexes into the journal
	for _, call := range earlierCalls {
		if call.record == nil {
			return true // the result is not from the journal: the dry run has guessed it, or has read it anew
		}
		isInput := call.record.onlyReads() || dry.outputUsed[call.address]
		if isInput && call.record.position > lastMadeOrSkipped {
			return true
		}
	}
	return false
}

// askAgainAboutFile lets the user choose between the kept file and the new write, which is shown as not in effect on the host.
func (r *reviewer) askAgainAboutFile(c *pastCall, newWrite address) {
	r.descriptions[c.address()] = r.descriptions[newWrite]
	r.adjustedAnswers[c.address()] = Answer{Value: NotInEffect}
	r.putFileInDoubt(c)
	if r.choice == resume.ChoiceStartOver {
		r.releaseFile(c)
	}
}
