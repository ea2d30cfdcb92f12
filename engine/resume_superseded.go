package engine

import (
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// A resume normally plans a finished task again, and finds nothing to do. That is wrong if the run itself has since changed
// what the task reads: after "stop the service" and "start the service", a new plan of the first task would stop the service
// again. Such a task is superseded, and the resume skips it. The rule depends on the kind of task:
//
//   - A command or a read is superseded by any later change that may affect it (judgeCommandOrRead).
//   - A task that declares a state, such as a file, should still repair what a person has broken since the run stopped. So
//     it is superseded only if planning it again may revert the run's own work (judgeDeclaredState).
//
// A call is a task (node) evaluated for one host and item. A certainty.Change is one of the run's changes: the task with the
// index Task has made it for the host Subject, and on the host Host. The two hosts differ if the task is delegated.

// supersession is the verdict on one call. The zero value lets the call be planned again.
type supersession struct {
	supersedes bool
	// assumedCause is a later change that may have altered a declared state, although nothing proves it. It matters only
	// if the call is skipped: the plan then names it in a warning, if the state differs.
	assumedCause *certainty.Change
}

// findSupersession judges a call. It first settles the cases in which the later changes do not matter.
func (w *pastWork) findSupersession(pc pastCall) supersession {
	n, recorded := pc.node, pc.recorded
	// A run_once task in a rolling block is not finished if the hosts so far have only skipped it.
	onlySkippedSoFar := n.once() && n.block != nil && recorded.Ending == progress.Skipped && recorded.LastChange == 0
	if onlySkippedSoFar || !recorded.IsDone() {
		return supersession{}
	}
	footprint := footprintOf(pc.call.args)
	s := laterChangeSearch{pastCall: pc, past: w, declaresState: n.declaresState(footprint), hostFinished: w.hasFinishedHost(n, pc.call.host)}
	if pc.ranOnOtherHost() { // It is a run_once task, and must not run a second time on this host.
		return supersession{supersedes: true}
	}
	if s.hostFinished && !s.declaresState { // On a finished host, only states are checked again.
		return supersession{supersedes: true}
	}
	if !w.isStillValid(n, pc.host, recorded.End) { // An earlier task has changed the host again, or the user starts over.
		return supersession{}
	}
	s.reads = n.readerOf(n.actsOn(w.book, pc.host).Name, footprint)
	if s.declaresState {
		return s.judgeDeclaredState()
	}
	return s.judgeCommandOrRead()
}

// laterChangeSearch searches the changes that the run has made after one finished call.
type laterChangeSearch struct {
	pastCall
	past          *pastWork
	reads         certainty.Reader // what the call reads
	declaresState bool
	hostFinished  bool // The call is in a rolling block that has finished its host.
}

func (s laterChangeSearch) judgeCommandOrRead() supersession {
	return supersession{supersedes: s.usesChangedFacts() || (s.call.runs() && s.find(s.countsAsLaterWork) != nil)}
}

func (s laterChangeSearch) judgeDeclaredState() supersession {
	mayRestore := s.isSafeToRestore()
	if !mayRestore && s.usesChangedFacts() {
		return supersession{supersedes: true}
	}
	if !s.call.runs() { // It is skipped or cannot be evaluated, so it reads nothing.
		return supersession{}
	}
	if s.find(s.isLaterChangeOfSameState) != nil {
		return supersession{supersedes: true}
	}
	cause := s.find(s.countsAsLaterWork) // for example, a shell command, which may have changed anything
	return supersession{supersedes: cause != nil && !mayRestore, assumedCause: cause}
}

// find returns a matching change of the run that may affect what the call reads, or nil.
func (s laterChangeSearch) find(matches func(*certainty.Change) bool) *certainty.Change {
	return s.past.possibleChanges.Affecting(s.reads, matches)
}

// usesChangedFacts reports whether the run has later changed host facts that the task uses, so that it would get other arguments.
func (s laterChangeSearch) usesChangedFacts() bool {
	return s.node.task.NeedsFacts && s.node.changeOfFacts(s.host, s.past.possibleChanges.Affecting, s.countsAsLaterWork) != nil
}

// countsAsLaterWork reports whether a change can supersede the call. As a rule, that is a change by a later task of the
// runbook. The four exceptions come first.
func (s laterChangeSearch) countsAsLaterWork(change *certainty.Change) bool {
	w, n := s.past, s.node
	forOtherHost := change.Subject != s.host
	if change.Task == n.index { // The same task may have gone on to another host on the same delegate, or to another item.
		if forOtherHost {
			return n.isDelegated()
		}
		return n.task.Items != nil
	}
	if s.declaresState && w.revertsForRetry(n, change) {
		return false // The change has cleaned up after a failed task, whose retry needs the call's state back.
	}
	if s.hostFinished && forOtherHost && w.book.nodes[change.Task].block == n.block {
		return true // The rolling block has gone on to another host, where even its first tasks come later.
	}
	if w.failedHosts[s.host] && forOtherHost && change.Host != n.actsOn(w.book, s.host).Name {
		return false // Somebody may have repaired the failed host. A change elsewhere is no reason not to read it again.
	}
	return change.Task > n.index
}

// isLaterChangeOfSameState selects the later changes that leave no doubt about what they have changed.
func (s laterChangeSearch) isLaterChangeOfSameState(change *certainty.Change) bool {
	namesItsPaths := change.Reach == traits.Listed
	usesSameModule := s.past.book.nodes[change.Task].spec.Name == s.node.spec.Name
	return s.countsAsLaterWork(change) && (namesItsPaths || usesSameModule)
}

// isSafeToRestore reports whether the call's declared state can be restored without reverting the run's later work. It uses
// the check that a run makes of its finished tasks when it stops.
func (s laterChangeSearch) isSafeToRestore() bool {
	if wasKilled := !s.past.engine.cfg.Past.Ended; wasKilled { // There was no such check.
		return false
	}
	atStop := s.past.stateAtStop(s.node, s.work())
	if atStop == progress.Intact { // Any difference has arisen since, so it is not the run's work.
		return true
	}
	// If the state was altered, any later change may be the cause. If that is unknown, suspect only the direct changes:
	// commands, and writes to the same path.
	suspect := s.find(func(change *certainty.Change) bool {
		return s.countsAsLaterWork(change) && (atStop == progress.Altered || change.IsDirect()) && !s.past.isSureToRepeat(change)
	})
	return suspect == nil
}

// isSureToRepeat reports whether a change belongs to a failed command that the resume will run again from its start. Reverting
// such a change is right, because the next attempt needs the state that the first one had.
func (w *pastWork) isSureToRepeat(change *certainty.Change) bool {
	n := w.book.nodes[change.Task]
	_, recorded := w.hostAndProgressOf(n, change.Subject)
	if recorded.IsDone() || recorded.HasMade(progress.AnyItem) || !n.usesGeneralModule() {
		return false
	}
	args, _ := n.argumentsOf(Scope{Host: w.book.host(change.Subject)})
	return args != nil && !footprintOf(args).HasGuard() // A guard, such as `creates`, could prevent the repetition.
}
