package replay

// A Lua runbook writes /etc/app.conf and fails later. Somebody repairs that file by hand, and chooses to keep it when
// resuming. This resume and all later ones must then skip the write, until the user edits the write in the script.
//
// The journal normally finds a call by a key that depends on all its arguments. But a resume may compute other content for the
// file, and so another key. A write therefore also has a name without the content, Call.fileWrite, which stands for something like
// "the second write of /etc/app.conf on web1 in this step".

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
func (r *reviewer) keepFile(fileID string) {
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
