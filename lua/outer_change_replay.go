package lua

import (
	"cmp"
	"maps"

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
// So a step is searched before its replay, after each file that the replay loads, and after the failure.

// replayedStep collects the results of these searches.
type replayedStep struct {
	function *lua.LFunction
	found    outerChange
}

// watchReplay makes the first search. The caller must defer stop.
func (s *session) watchReplay(f *lua.LFunction) (step *replayedStep, stop func()) {
	step = &replayedStep{function: f, found: outerChange{guests: map[*lua.LTable]bool{}}}
	// A resume makes many dry runs. They change nothing, so they save time by making only the last search.
	if !s.root.IsDryRun() {
		s.searchStep(step)
		s.replayedSteps[step] = true
	}
	return step, func() { delete(s.replayedSteps, step) }
}

// searchReplayedSteps must be called when require has loaded a file.
func (s *session) searchReplayedSteps() {
	for step := range s.replayedSteps {
		s.searchStep(step)
	}
}

// changeAfterFailedReplay makes the last search, and returns what all searches have found.
func (s *session) changeAfterFailedReplay(step *replayedStep) outerChange {
	s.searchStep(step)
	change := step.found
	change.line = cmp.Or(change.line, change.unloadedLine) // A file that is still not loaded may set globals.
	return change
}

func (s *session) searchStep(step *replayedStep) {
	latest := s.findOuterChange(step.function)
	step.found.line = cmp.Or(step.found.line, latest.line)
	step.found.unloadedLine = latest.unloadedLine
	maps.Copy(step.found.guests, latest.guests)
}
