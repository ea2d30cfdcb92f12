package replay

// If somebody has changed a file that a Lua runbook wrote, the user can choose to keep that file when resuming. This file
// follows that choice through its life:
//  1. SetFile gives every write a key that does not depend on the content, which may differ in the resume.
//  2. keepFile records the choice, as a Kept entry with that key.
//  3. replayKeptFile skips the write in this and any later resume.
//  4. releaseEditedFiles ends the choice when the user edits the write.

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

// keepFile keeps all finished writes of the file with this digest from running again.
func (r *reviewer) keepFile(digest string) {
	for _, c := range r.calls {
		if write := r.described[c.address()].fileWrite; write.digest() == digest && r.factsOf(c).Finished {
			c.keepsFile = true
			r.decided = append(r.decided, pendingEntry{Entry: c.decision(Kept, write.key)})
		}
	}
}

// replayKeptFile returns the results of the earlier write instead of writing the file. Call it with mu held.
func (c *Call) replayKeptFile(kept *pastCall) (string, error) {
	value := c.scope.valueOf(kept.Entry)
	if value == "" {
		return "", ErrLost
	}
	c.tellDryRunOfReplay(kept)
	c.scope.markAdvanced() // as after any replayed change, a completed step can no longer start over
	c.scope.skipTasks(kept)
	return value, nil
}

// releaseEditedFiles ends the choice to keep a file if the user has since edited the call that writes it.
func (r *reviewer) releaseEditedFiles() {
	for _, c := range r.calls {
		_, stillMade := r.described[c.address()]
		if c.keepsFile && (r.hasEditedSources(c) || (r.cfg.Edited && !stillMade)) {
			c.keepsFile = false
			r.decideRetry(c)
		}
	}
}
