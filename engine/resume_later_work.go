package engine

import "github.com/pxrun/pxrun/internal/plan/certainty"

// A resume must not repeat "stop the service" if the run has later started that service (resume_superseded.go). This file finds
// such later work: the changes that the run has made after one finished call, and that may affect what the call reads.
//
// In a certainty.Change, Task is the index of the task in the runbook. The task has run for the host Subject, and has made the
// change on Host. The two hosts differ if the task is delegated.

// laterChangeSearch searches for the later work of one finished call.
type laterChangeSearch struct {
	pastCall
	past          *pastWork
	reads         certainty.Reader // what the call reads
	declaresState bool             // The call declares a state, such as a file's content, and is not a command or a read.
	hostFinished  bool             // The call is in a rolling block that has finished its host.
}

// findLaterWork returns a later change that may affect what the call reads, or nil.
func (s laterChangeSearch) findLaterWork() *certainty.Change {
	return s.past.possibleChanges.Affecting(s.reads, s.countsAsLaterWork)
}

// hasLaterWork reports whether there is such a change that also matches.
func (s laterChangeSearch) hasLaterWork(matches func(*certainty.Change) bool) bool {
	wanted := func(change *certainty.Change) bool { return s.countsAsLaterWork(change) && matches(change) }
	return s.past.possibleChanges.Affecting(s.reads, wanted) != nil
}

// usesChangedFacts reports whether the run has later changed host facts that the task uses, so that it would get other arguments.
func (s laterChangeSearch) usesChangedFacts() bool {
	return s.node.task.NeedsFacts && s.node.changeOfFacts(s.host, s.past.possibleChanges.Affecting, s.countsAsLaterWork) != nil
}

// countsAsLaterWork is generally true of a change by a task further down in the runbook.
func (s laterChangeSearch) countsAsLaterWork(change *certainty.Change) bool {
	switch {
	case change.Task == s.node.index:
		return s.mayBeLaterCallOfSameTask(change)
	case s.isCleanupBeforeRetry(change):
		return false
	case s.isOnOtherHostOfBlock(change):
		return true
	case s.isAwayFromFailedHost(change):
		return false
	}
	return change.Task > s.node.index
}

// mayBeLaterCallOfSameTask covers a task that changes one machine several times: for several hosts that share a delegate, or
// for several for_each items.
func (s laterChangeSearch) mayBeLaterCallOfSameTask(change *certainty.Change) bool {
	if change.Subject != s.host {
		return s.node.isDelegated()
	}
	return s.node.task.Items != nil
}

// isCleanupBeforeRetry covers "install, test, roll back if the test fails". The resume retries the test, so the rollback must
// not keep the installation from running again.
func (s laterChangeSearch) isCleanupBeforeRetry(change *certainty.Change) bool {
	return s.declaresState && s.past.revertsForRetry(s.node, change)
}

// isOnOtherHostOfBlock covers a rolling block that has finished the call's host. Even its first task on the next host comes
// after the call.
func (s laterChangeSearch) isOnOtherHostOfBlock(change *certainty.Change) bool {
	return s.hostFinished && change.Subject != s.host && s.past.book.nodes[change.Task].block == s.node.block
}

// isAwayFromFailedHost covers a run that has continued on other hosts after the call's host failed. Somebody may have repaired
// the failed host, so the work elsewhere must not keep it from being read again.
func (s laterChangeSearch) isAwayFromFailedHost(change *certainty.Change) bool {
	return s.past.failedHosts[s.host] && change.Subject != s.host && change.Host != s.node.actsOn(s.past.book, s.host).Name
}
