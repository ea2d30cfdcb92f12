package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A Lua runbook writes /etc/app.conf and fails later. Somebody repairs that file by hand, and chooses to keep it when resuming.
// This resume and all later ones must then skip the write, until the user edits the write in the script.
//
// The journal normally finds a call by a key that depends on all its arguments. But a resume may compute other content for the
// file, and so another key. A write therefore also has a name without the content, Call.fileWrite, which stands for something like
// "the second write of /etc/app.conf on web1 in this step".
//
// In a later resume, the first rule that applies decides:
//  1. A source of the write, such as a template, was edited. The file is overwritten.
//  2. The script is unedited, or the write has the arguments that it had originally or in the last resume. The file stays kept.
//  3. The write has other arguments. The user is asked again.
//
// The recorded write c has two keys: the original one in c.address(), and c.skippedKey from the last resume that skipped the
// write.
//
// r.descriptions has an entry for each address that the present script calls. A recorded call without an entry counts as removed
// from the script. To prevent that, this file copies the entry of the write's present address to its original address.

// SetFile computes that name. The interpreter calls it for each write.
func (c *Call) SetFile(hostsAndPath []string) {
	s := c.scope
	digest := s.digest(append([]string{"file"}, hostsAndPath...))
	s.mu.Lock()
	defer s.mu.Unlock()
	c.fileWrite.scope = s.name
	c.fileWrite.key, _ = s.nextKey(s.name, digest)
}

// keepFile is called before the resume, when the user chooses to keep a file. It marks all finished writes of that file, and
// queues an amendment for each: a journal entry that adds the decision to the recorded call.
func (r fileReview) keepFile(fileID string) {
	for _, write := range r.recordedCalls {
		if d := r.describe(write); d.fileID() == fileID && write.facts.Finished {
			write.keepsFile = true
			r.decisions = append(r.decisions, pendingEntry{Entry: write.amendment(FileKept, d.fileWrite.key)})
		}
	}
}

// replayKeptFile is called, with mu held, when the resumed script reaches a marked write again. It leaves the file alone, and
// returns the result of the original write.
func (c *Call) replayKeptFile(original *pastCall) (string, error) {
	result := c.scope.valueOf(original.Entry)
	if result == "" {
		return "", ErrLost // This controller lacks the result, and must not write the file to get one.
	}
	c.tellDryRunOfReplay(original)
	c.scope.forbidStepRestart() // This write is finished work, so the enclosing Lua step must not start over.
	c.scope.skipTasks(original) // Count the write's task, so that later tasks keep their names, such as "file-2".
	entry := original.amendment(FileKept, c.fileWrite.key)
	entry.SkippedKey = c.key // The next resume can then tell whether the write's arguments have changed since.
	c.scope.addPending(pendingEntry{Entry: entry})
	return result, nil
}

// stopKeepingEditedFiles applies the rules. dry is an execution of the present script that has changed nothing.
func (r fileReview) stopKeepingEditedFiles(dry *dryRun) {
	for _, c := range r.recordedCalls {
		addressInLastResume := address{c.Scope, c.skippedKey}
		description, isAsInLastResume := r.descriptions[addressInLastResume]
		switch {
		case !c.keepsFile: // The call is not the write of a kept file.
		case r.hasEditedSources(c): // Rule 1.
			r.stopKeepingFile(c)
		case !r.cfg.Edited || r.isStillMade(c): // Rule 2, with the original arguments.
		case isAsInLastResume: // Rule 2, with the arguments of the last resume.
			r.descriptions[c.address()] = description
		default:
			r.reviewKeptWrite(c, dry)
		}
	}
}

// reviewKeptWrite applies rule 3 to a write with new arguments. dry.calls lists the calls of the present script in order,
// each with the recorded call that has supplied its result.
func (r fileReview) reviewKeptWrite(c *pastCall, dry *dryRun) {
	i := slices.IndexFunc(dry.calls, func(v *dryRunCall) bool { return v.record != nil && v.record.address() == c.address() })
	if i < 0 {
		return // the dry run has not reached the write, but the real run may, so the file stays kept
	}
	// The user chooses between the kept file and the new write, which is shown as not in effect on the host.
	r.descriptions[c.address()] = r.descriptions[dry.calls[i].address]
	r.adjustedAnswers[c.address()] = Answer{Value: NotInEffect}
	c.putFileInDoubt()
	if r.choice == resume.ChoiceStartOver {
		r.stopKeepingFile(c)
	}
}

// stopKeepingFile lets the resume overwrite a file that was kept.
func (r fileReview) stopKeepingFile(c *pastCall) {
	c.keepsFile = false
	r.decideRetry(c)
	r.updatePrediction()
}
