package replay

import (
	"errors"
)

// A resume executes a Lua script again from its first line. This file decides for each call whether it is executed, or
// replayed: it then only returns the result that an earlier process has recorded. The first rule that applies decides:
//  1. A write to a file is replayed if somebody has edited the file since, and the user has chosen to keep that edit.
//  2. A call that was never made, or never ended, is executed.
//  3. A call in work that starts over is executed, unless it has read data that the run has overwritten since.
//  4. A call whose result this controller lacks is executed if that is safe. Otherwise the resume is refused.
//  5. Any other call is replayed.
//
// For example, a script reads a setting, lowers it and fails. An undo reverts the change, so this work starts over. The change is
// executed again, but the read is replayed, because only the record is sure to have the original setting.
//
// The code uses three more terms:
//   - A scope is the part of the script that makes a call, such as a step or a parallel item. Results are recorded by scope.
//   - A completed step is a Lua step that an earlier process has finished. Its body runs again to set the script's variables,
//     but every call in the body is replayed.
//   - A dry run executes the script before the resume, without changes, to see which calls it would make. With replaysAll, it
//     ignores rule 3, in order to retrace what the earlier processes did.

// mustExecute is what Replay returns in place of a recorded result.
const mustExecute = ""

// Replay returns the results that an earlier process has recorded, or "" if the call must be executed. line returns
// the script's position for a warning. It fails only if the result is lost.
func (c *Call) Replay(line func() string) (string, error) {
	s := c.scope
	recorded := c.recordedCall()
	s.mu.Lock()
	defer s.mu.Unlock()
	if kept := s.past.keptFiles[c.fileWrite]; kept != nil && kept.keepsFile { // rule 1
		return c.replayKeptFile(kept)
	}
	if recorded == nil || recorded.Kind == ChangeBegun { // rule 2
		return mustExecute, nil
	}
	startsOver := s.isInWorkThatStartsOver(recorded)
	onlyRetracesRecord := s.dryRun != nil && s.dryRun.replaysAll
	if startsOver && !onlyRetracesRecord && !s.past.mustPreserveAnswer(recorded) { // rule 3
		return mustExecute, nil
	}
	value := s.valueOf(recorded.Entry)
	if isLost := value == ""; isLost { // rule 4
		return mustExecute, s.handleLostResult(recorded, line)
	}
	isFirstResult := !recorded.answerReplaced // A resume can replace the recorded result with a newer one.
	if startsOver && isFirstResult {
		s.warnOnce(line() + " reuses its first result, because the run's own changes may have altered the data. A new run reads the data again")
	}
	c.noteReplayed(recorded, line)
	return value, nil
}

// isInWorkThatStartsOver reports whether a failure, an undo or a resume has marked the call for repetition, or an earlier
// change of its scope was made again. Call it with mu held.
func (s *Scope) isInWorkThatStartsOver(recorded *pastCall) bool {
	listsGuests := recorded.Kind == GuestSelection // the repeated work must cover the same guests
	if s.InCompletedStep() || listsGuests || s.isSkippedInRestartedStep(recorded) {
		return false
	}
	return recorded.invalidated || s.resultsOutdated
}

// isSkippedInRestartedStep protects a finished change from a repeat that the user has not approved. A completed step is
// restarted if its function makes other calls than it has recorded (TryRestartStep). If the approved plan has shown a change
// of that step as skipped, the change stays finished. Call it with mu held.
func (s *Scope) isSkippedInRestartedStep(recorded *pastCall) bool {
	return recorded.Kind == ChangeDone && s.restartedSteps[s.past.stepAround(s.name)] && s.cfg.Review.skipped[recorded.address()]
}

var errUnannouncedRepeat = errors.New("the run cannot be resumed: this script line has finished, but would have to run again, " +
	"because its result was secret or is stored on another controller. Check the hosts, and start a new run")

// ErrLost refuses a resume that needs the first answer to a read, and does not have it.
var ErrLost = errors.New("the run cannot be resumed: the run's own changes may have altered the data that this script line has read. " +
	"The data that was read originally is not available, because it contained a secret or is stored on another controller. " +
	"Resume on the controller that started the run, or check the hosts and run pxrun resume to see the choices")

// handleLostResult prepares the execution of a call whose recorded result this controller lacks. It refuses a read that
// might now return the run's own change instead of the original data.
func (s *Scope) handleLostResult(recorded *pastCall, line func() string) error {
	if s.InCompletedStep() {
		return nil // the interpreter executes no call in a completed step, and abandons its replay instead
	}
	if s.isSkippedInRestartedStep(recorded) {
		return errUnannouncedRepeat
	}
	if recorded.onlyReads() && !s.IsDryRun() && s.past.runMayHaveOverwritten(recorded) {
		return ErrLost
	}
	if recorded.Kind == ChangeDone {
		s.resultsOutdated = true // the change is made again, so the scope's later results no longer hold
	}
	s.warnOnce(line() + " runs again, and may return a different result: its first result was secret, or is stored on another controller")
	return nil
}

// noteReplayed updates the scope as if the recorded call had just been made. Call it with mu held.
func (c *Call) noteReplayed(recorded *pastCall, line func() string) {
	s := c.scope
	c.tellDryRunOfReplay(recorded)
	if recorded.answerReplaced && s.InCompletedStep() {
		s.stepReplay.gotNewAnswer = true // the newer result may lead the completed step to other calls
	}
	if recorded.Kind == ChangeDone {
		s.forbidStepRestart() // a completed step can no longer start over without repeating this change
	}
	if recorded.Kind == TaskFailed {
		s.markFailed()
		s.replayedFailures = append(s.replayedFailures, line())
	}
	s.skipTasks(recorded)
}

// tellDryRunOfReplay updates the call's item in a dry run's list of calls. It does nothing in a real run.
func (c *Call) tellDryRunOfReplay(recorded *pastCall) {
	if c.inDryRun != nil {
		c.inDryRun.replayed = true
		c.inDryRun.record = recorded
	}
}

// skipTasks reports the tasks of a replayed call, which do not run in this process.
func (s *Scope) skipTasks(recorded *pastCall) {
	if s.cfg.Skip != nil {
		for _, task := range recorded.Tasks {
			s.cfg.Skip(task)
		}
	}
}

// IsRecorded reports whether an earlier process has made the call.
func (c *Call) IsRecorded() bool { return c.recordedCall() != nil }

// FinishedBefore reports whether an earlier process has finished the call. c may be nil.
func (c *Call) FinishedBefore() bool {
	return c != nil && c.IsRecorded() && c.recordedCall().isFinished()
}

// IsRetried reports whether the call has failed or was interrupted in an earlier process. c may be nil.
func (c *Call) IsRetried() bool { return c != nil && c.IsRecorded() && !c.FinishedBefore() }

// ChangedBefore reports whether an earlier process has begun the call's change, so that the call counts as changed.
func (c *Call) ChangedBefore() bool {
	recorded := c.recordedCall()
	return recorded != nil && (recorded.Kind == ChangeBegun || recorded.Kind == ChangeDone || recorded.Kind == TaskFailed)
}

func (c *Call) recordedCall() *pastCall { return c.scope.past.calls[address{c.scope.name, c.key}] }
