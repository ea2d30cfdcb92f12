package engine

import (
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Suppose that a run stops a service, converts its data, starts the service, and then fails. A resume normally plans each
// finished task again, and finds nothing to do. Here that would stop the service a second time. The first task is
// superseded by the run's own later work, so the resume must skip it.
//
// The later work of a call is the run's changes that came after it, and may affect what it reads.

// supersession is the verdict on one call. The zero value lets the call be planned again.
type supersession struct {
	// supersedes says that later work supersedes the call, so the resume skips the call.
	supersedes bool
	// assumedCause is a later change, such as a shell command, that may or may not have altered the call's state. If the call is
	// skipped although its state differs, the plan warns of that, and names this change as the possible cause.
	assumedCause *certainty.Change
}

// findSupersession decides whether the resume must skip a finished call.
func (w *pastWork) findSupersession(pc pastCall) supersession {
	if pc.awaitsItsOnlyRun() || !pc.recorded.IsDone() {
		return supersession{}
	}
	n := pc.node
	footprint := pc.footprint()
	s := laterChangeSearch{
		pastCall:      pc,
		past:          w,
		declaresState: n.declaresState(footprint),
		hostFinished:  w.hasFinishedHost(n, pc.call.host),
	}
	switch { // In these cases, the later work does not matter.
	case pc.ranOnOtherHost(): // It is a run_once task, and must not run a second time on this host.
		return supersession{supersedes: true}
	case s.hostFinished && !s.declaresState: // Once a rolling block is done with a host, its commands are not repeated there.
		return supersession{supersedes: true}
	case !w.isStillValid(n, pc.host, pc.recorded.End): // An earlier task has changed the host again, or the user starts over.
		return supersession{}
	}
	s.reads = n.readerOf(n.actsOn(w.book, pc.host).Name, footprint)
	if s.declaresState {
		return s.judgeDeclaredState()
	}
	// A command or read is skipped if any later work may have affected it.
	return supersession{supersedes: s.usesChangedFacts() || (s.call.runs() && s.findLaterWork() != nil)}
}

// awaitsItsOnlyRun reports whether this is a run_once task of a rolling block that the hosts so far have skipped.
func (pc pastCall) awaitsItsOnlyRun() bool {
	return pc.node.once() && pc.node.block != nil && pc.recorded.Ending == progress.Skipped && pc.recorded.LastChange == 0
}

// judgeDeclaredState handles a task that declares a state, such as a file's content. Planning it again restores what a person
// has broken since the run stopped, but might also revert the run's later work. The verdict depends on that later work:
//
//	the later work                              the task is
//	has changed host facts that the task uses   skipped, unless it is safe to restore the state
//	has set the same state                      skipped
//	may have affected it, as a command may      skipped, unless it is safe to restore the state
//	is unrelated                                planned again
func (s laterChangeSearch) judgeDeclaredState() supersession {
	mayRestore := s.isSafeToRestore()
	if !mayRestore && s.usesChangedFacts() {
		return supersession{supersedes: true}
	}
	if !s.call.runs() { // Its condition is false or it cannot be evaluated, so it reads nothing.
		return supersession{}
	}
	if s.hasLaterWork(s.setsSameState) {
		return supersession{supersedes: true}
	}
	if change := s.findLaterWork(); change != nil {
		return supersession{supersedes: !mayRestore, assumedCause: change}
	}
	return supersession{}
}

// setsSameState reports whether a change that may affect the call is specific enough to leave no doubt.
func (s laterChangeSearch) setsSameState(change *certainty.Change) bool {
	namesItsPaths := change.Reach == traits.Listed
	usesSameModule := s.past.book.nodes[change.Task].spec.Name == s.node.spec.Name
	return namesItsPaths || usesSameModule
}

// isSafeToRestore reports whether restoring the call's state would leave the run's later work alone. The evidence comes from
// the failed run, which checked the states of its finished tasks when it stopped.
func (s laterChangeSearch) isSafeToRestore() bool {
	if wasKilled := !s.past.engine.cfg.Past.Ended; wasKilled { // There was no such check.
		return false
	}
	switch s.past.stateAtStop(s.node, s.work()) {
	case progress.Intact: // Any difference has arisen since, so it is not the run's work.
		return true
	case progress.Altered: // Any later work may have altered the state.
		return !s.hasLaterWork(s.mustBePreserved)
	default: // The check had no result. Suspect only the direct changes: commands, and writes to the same path.
		return !s.hasLaterWork(func(change *certainty.Change) bool { return change.IsDirect() && s.mustBePreserved(change) })
	}
}

// mustBePreserved reports whether a resume must not revert a later change. There is one exception: a failed command that is
// sure to run again. If that command has damaged its input file, for example, its next attempt needs the file restored.
func (s laterChangeSearch) mustBePreserved(change *certainty.Change) bool {
	n, host := s.past.book.nodes[change.Task], change.Subject
	_, recorded := s.past.hostAndProgressOf(n, host)
	anyPartSucceeded := recorded.IsDone() || recorded.HasMade(progress.AnyItem)
	isFailedCommand := !anyPartSucceeded && n.usesGeneralModule()
	if !isFailedCommand {
		return true
	}
	// A guard, such as `creates`, could prevent the next attempt. Unknown arguments may contain one.
	args, _ := n.argumentsOf(Scope{Host: s.past.book.host(host)})
	return args == nil || footprintOf(args).HasGuard()
}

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
