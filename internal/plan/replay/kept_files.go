package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// If somebody has changed a file that a Lua runbook wrote, the user can choose to keep that file when resuming. This file
// follows that choice through its life:
//  1. SetFile gives every write a key that does not depend on the content, which may differ in the resume.
//  2. keepFile records the choice, as a FileKept entry with that key.
//  3. replayKeptFile skips the write in this and any later resume, and records the arguments that it had.
//  4. releaseEditedFiles ends the choice when the user edits the write.
//
// A call's address contains a digest of its arguments, so new content means a new address. A dry run executes the script
// without changes. It lists its calls as "visits", and adds each to r.descriptions under its address.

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

// keepFile keeps all finished writes of a file from running again.
func (r *reviewer) keepFile(fileID string) {
	for _, c := range r.recordedCalls {
		if d := r.describe(c); d.fileID() == fileID && r.factsOf(c).Finished {
			c.keepsFile = true
			r.decisions = append(r.decisions, pendingEntry{Entry: c.amendment(FileKept, d.fileWrite.key)})
		}
	}
}

// replayKeptFile returns the results of the earlier write instead of writing the file. Call it with mu held.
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

// releaseEditedFiles ends the choice to keep a file if the user has since edited the call that writes it.
func (r *reviewer) releaseEditedFiles(dry *dryRun) {
	for _, c := range r.recordedCalls {
		if !c.keepsFile {
			continue
		}
		if r.hasEditedSources(c) {
			r.releaseFile(c)
		} else if r.cfg.Edited {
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

// reviewKeptWrite releases a file if the edit of the script has changed the arguments of its write. If a newer result of
// an earlier call could also explain the new arguments, the user chooses again.
func (r *reviewer) reviewKeptWrite(c *pastCall, dry *dryRun) {
	if r.isStillMade(c) {
		return // The write has its original arguments.
	}
	asLastSkipped := address{c.Scope, c.skippedKey} // the write with the arguments that it had in the previous resume
	if description, unedited := r.descriptions[asLastSkipped]; unedited {
		r.descriptions[c.address()] = description // the rest of the review must not regard the write as removed
		return
	}
	write := slices.IndexFunc(dry.visits, func(v *visit) bool { return v.record != nil && v.record.address() == c.address() })
	if write < 0 {
		return // The real run may still reach the write, so the file stays kept.
	}
	isNewInput := func(v *visit) bool { return dry.isNewInputOf(c, v) }
	if !slices.ContainsFunc(dry.visits[:write], isNewInput) {
		r.releaseFile(c) // Only the edit can explain the new arguments.
		return
	}
	// Either the edit or a new result, such as a version that was read again, has changed the content. The user is asked, and
	// the question shows the new write as not in effect on the host.
	r.descriptions[c.address()] = r.descriptions[dry.visits[write].address]
	r.adjustedAnswers[c.address()] = Answer{Value: NotInEffect}
	r.putFileInDoubt(c)
	if r.choice == resume.ChoiceStartOver {
		r.releaseFile(c)
	}
}

// isNewInputOf reports whether an earlier call may have given a kept write other arguments than it last had.
func (dry *dryRun) isNewInputOf(kept *pastCall, earlier *visit) bool {
	if earlier.record == nil {
		return true // The dry run has guessed the result, or has read it anew.
	}
	isInput := earlier.record.onlyReads() || dry.outputUsed[earlier.address]
	writeLastSeenAt := max(kept.position, kept.skippedPosition) // positions are indexes into the journal
	return isInput && earlier.record.position > writeLastSeenAt
}
