package replay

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
