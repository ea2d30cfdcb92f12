package replay

import "errors"

// A resume executes a Lua script again from its first line. This file decides for each call whether it is executed
// again or replayed, which means that it only returns the result that an earlier process of the run has recorded.
//
// A recorded call is executed again if it never ended, if an undo or the resume has marked it with mustRepeat, or if
// its result is not available. Inside a completed step (Scope.rerun), the mark is ignored.

// Replay returns the results that an earlier process has recorded, or "" if the call must be executed. line returns
// the script's position for a warning. The only possible error is ErrLost.
func (c *Call) Replay(line func() string) (string, error) {
	s := c.scope
	recorded := c.recordedCall()
	s.mu.Lock()
	defer s.mu.Unlock()
	if kept := s.past.keptFiles[c.fileWrite]; kept != nil && kept.keepsFile {
		return c.replayKeptFile(kept) // somebody has changed the file that the call writes, and chose to keep it
	}
	if recorded == nil || recorded.Kind == Begun {
		return "", nil
	}
	startsAgain := s.startsAgain(recorded)
	replaysAll := s.dryRun != nil && s.dryRun.replaysAll
	// Even in code that starts again, a read keeps its result if the run has overwritten the data since.
	if startsAgain && !replaysAll && !s.past.keepsAnswer(recorded) {
		return "", nil
	}
	value := s.valueOf(recorded.Entry)
	if value == "" {
		return "", s.handleLostResult(recorded, line)
	}
	if isFirstResult := !recorded.revised; startsAgain && isFirstResult {
		s.warnOnce(line() + " reuses its first result, because the run's own changes may have altered the data. A new run reads the data again")
	}
	c.noteReplayed(recorded, line)
	return value, nil
}

// startsAgain reports whether a recorded call belongs to work that the resume repeats. Call it with mu held.
func (s *Scope) startsAgain(recorded *pastCall) bool {
	switch {
	case s.rerun != nil:
		return false // the step is complete
	case recorded.Kind == Selection:
		return false // the repeated work must cover the same guests
	}
	followsRepeatedChange := s.resultsOutdated
	return recorded.mustRepeat || followsRepeatedChange
}

// noteReplayed updates the scope as if the recorded call had just been made. Call it with mu held.
func (c *Call) noteReplayed(recorded *pastCall, line func() string) {
	s := c.scope
	if c.visit != nil {
		c.visit.replayed = true
		c.visit.source = recorded
	}
	if recorded.revised && s.rerun != nil {
		s.rerun.revised = true
	}
	if recorded.Kind == Change {
		s.markAdvanced()
	}
	if recorded.Kind == Failure {
		s.markFailed()
		s.failures = append(s.failures, line())
	}
	s.skipTasks(recorded)
}

// skipTasks reports the tasks of a replayed call, which do not run in this process.
func (s *Scope) skipTasks(recorded *pastCall) {
	if s.cfg.Skip != nil {
		for _, task := range recorded.Tasks {
			s.cfg.Skip(task)
		}
	}
}

// ErrLost refuses a resume that needs the first answer to a read, and does not have it.
var ErrLost = errors.New("the run cannot be resumed: the run's own changes may have altered the data that this script line has read. " +
	"The data that was read originally is not available, because it contained a secret or is stored on another controller. " +
	"Resume on the controller that started the run, or check the hosts and run pxrun resume to see the choices")

// handleLostResult decides whether a call may run again when this controller lacks its recorded results.
func (s *Scope) handleLostResult(recorded *pastCall, line func() string) error {
	if s.rerun != nil {
		return nil // nothing runs again in a completed step; see Diverge
	}
	isRead := recorded.Kind == Read || recorded.Kind == Selection
	if isRead && s.dryRun == nil && s.past.isAltered(recorded) {
		return ErrLost
	}
	if recorded.Kind == Change {
		s.resultsOutdated = true // the change is made again, so the scope's later results no longer hold
	}
	s.warnOnce(line() + " runs again, and may return a different result: its first result was secret, or is stored on another controller")
	return nil
}

// IsRecorded reports whether an earlier process has made the call.
func (c *Call) IsRecorded() bool { return c.recordedCall() != nil }

// ChangedBefore reports whether an earlier process has begun the call's change, so that the call counts as changed.
func (c *Call) ChangedBefore() bool {
	recorded := c.recordedCall()
	return recorded != nil && (recorded.Kind == Begun || recorded.Kind == Change || recorded.Kind == Failure)
}

func (c *Call) recordedCall() *pastCall { return c.scope.past.calls[address{c.scope.name, c.key}] }
