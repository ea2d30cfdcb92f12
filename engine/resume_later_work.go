package engine

import "github.com/pxrun/pxrun/internal/plan/certainty"

// Suppose that a run has stopped a service, and has started it again in a later task. A resume that planned the finished "stop"
// again would stop the service a second time. To prevent that, resume_superseded.go asks this file for the later work of a
// call (a task on one host and item): the run's changes that came after the call, and may affect what the call reads.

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

// countsAsLaterWork is true of a change by a task further down in the runbook, apart from four special cases. The first that
// applies decides. change.Task is the index of the task, which has run for the host change.Subject. A delegated task makes its
// change on another machine, change.Host.
func (s laterChangeSearch) countsAsLaterWork(change *certainty.Change) bool {
	isForOtherHost := change.Subject != s.host

	// 1. The call's own task may change the machine again: for another host that shares a delegate, or for another for_each item.
	if change.Task == s.node.index {
		if isForOtherHost {
			return s.node.isDelegated()
		}
		return s.node.task.Items != nil
	}
	// 2. In "install, test, roll back if the test fails", the resume retries the test. It has to install again first, so the
	// rollback does not count.
	if s.declaresState && s.past.revertsForRetry(s.node, change) {
		return false
	}
	// 3. A rolling block has finished the call's host. Even the block's first task on the next host comes after the call.
	if s.hostFinished && isForOtherHost && s.past.book.nodes[change.Task].block == s.node.block {
		return true
	}
	// 4. The call's host has failed, and the run has continued on other machines. That work does not count, because somebody may
	// have repaired the failed host, which must therefore be read again.
	if s.past.failedHosts[s.host] && isForOtherHost && change.Host != s.node.actsOn(s.past.book, s.host).Name {
		return false
	}
	return change.Task > s.node.index
}
