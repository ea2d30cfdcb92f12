package engine

import (
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Suppose that a run stops a service, converts its data, starts the service, and then fails. A resume normally plans each
// finished task (node) again, and finds nothing to do. Here that would stop the service a second time. The first task is
// superseded by the run's own later work, so the resume must skip it.
//
// This file decides that for one call, which is a task on one host and item. resume_later_work.go finds the later work.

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
