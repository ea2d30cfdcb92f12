package lua

import (
	"cmp"

	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// If the replay of a completed step fails halfway, a resume may skip the rest of the step, provided that findOuterChange finds
// no modification of an outer variable. That search starts from the present values of the variables, which the first half
// may already have altered:
//
//	function setup()
//	  setup = function() end             -- From here on, a search finds only this empty function.
//	  version = node:query("pveversion") -- The replay fails here.
//	end
//
// So a step is searched before its replay, after each file that the replay loads, and after the failure. Inside
// parallel(), other items may alter the variables too, so the step is also searched when the items take turns.

// replayedStep collects the results of these searches.
type replayedStep struct {
	*changeSearch
	thread *lua.LState
	scope  *replay.Scope
}

// watchReplay makes the first search. The caller must defer stop.
func (s *session) watchReplay(l *lua.LState, scope *replay.Scope, f *lua.LFunction) (step *replayedStep, stop func()) {
	step = &replayedStep{changeSearch: s.newChangeSearch(f), thread: l, scope: scope}
	// A resume makes many dry runs. They change nothing, so they save time by making only the last search.
	if !s.root.IsDryRun() {
		step.findOuterChange()
		s.replayedSteps[step] = true
	}
	return step, func() { delete(s.replayedSteps, step) }
}

// searchReplayedSteps searches all steps that are being replayed again. Call it when require has loaded a file.
func (s *session) searchReplayedSteps() {
	for step := range s.replayedSteps {
		step.findOuterChange()
	}
}

// searchStepsAtTurn must be called when the thread l of parallel() continues. It searches that thread's steps again, because
// other threads may have altered their variables. A step whose replay has failed is searched when any thread continues,
// because it is not known when the rest of that step would have run.
func (s *session) searchStepsAtTurn(l *lua.LState) {
	for step := range s.replayedSteps {
		if step.thread == l || step.scope.HasDiverged() {
			step.findOuterChange()
		}
	}
}

// changeAfterFailedReplay makes the last search, and returns what all searches have found.
func (step *replayedStep) changeAfterFailedReplay() outerChange {
	step.findOuterChange()
	change := step.found
	change.line = cmp.Or(change.line, change.unloadedLine) // A file that is still not loaded may set globals.
	return change
}
