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

// hasLaterWork reports whether the call has later work for which matches returns true.
func (s laterChangeSearch) hasLaterWork(matches func(*certainty.Change) bool) bool {
	wanted := func(change *certainty.Change) bool { return s.countsAsLaterWork(change) && matches(change) }
	return s.past.possibleChanges.Affecting(s.reads, wanted) != nil
}

// usesChangedFacts reports whether later work has changed host facts that the task uses. The task would then get other
// arguments.
func (s laterChangeSearch) usesChangedFacts() bool {
	return s.node.task.NeedsFacts && s.node.changeOfFacts(s.host, s.past.possibleChanges.Affecting, s.countsAsLaterWork) != nil
}

// countsAsLaterWork reports whether a change came after the call. Normally that means that its task is further down in the
// runbook (change.Task is the task's index). The four special cases are checked in order.
//
// If a task runs for pve1 but is delegated to a load balancer, change.Subject is pve1 and change.Host is the load balancer.
func (s laterChangeSearch) countsAsLaterWork(change *certainty.Change) bool {
	isForOtherHost := change.Subject != s.host

	// 1. The change is from the call's own task. It counts if several calls of the task can act on one machine: the calls of
	// different hosts on their delegate, or the for_each items of one host.
	if change.Task == s.node.index {
		if isForOtherHost {
			return s.node.isDelegated()
		}
		return s.node.task.Items != nil
	}
	// 2. The call is the "install" of "install, test, roll back if the test fails", and the change is the rollback. It does not
	// count, because the resume must install again before it retries the test.
	if s.declaresState && s.past.revertsForRetry(s.node, change) {
		return false
	}
	// 3. A rolling block has finished the call's host and moved on. All its tasks on other hosts count, even those further up.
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
