package controller

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/replay"
)

// runSteps executes the steps of one call in a Lua script, such as task(...). The engine (s.series) plans the steps, asks
// for approval if they have changes, and applies them. In a preview it only plans.
//
// runSteps also updates the call's entry in the log from which a resume replays the script: Begin marks the call as one
// that changes something, and Fail as failed.
func (s *scriptRun) runSteps(ctx context.Context, path string, steps []engine.Step) (engine.TaskResult, error) {
	if s.trial { // a silent pass, with which a resume checks the earlier work
		return s.trySteps(ctx, steps)
	}
	call := replay.CallOf(ctx)
	tasks := (&engine.Runbook{Steps: steps}).Tasks()
	s.noteCall(ctx, call, lists.Map(tasks, func(t *engine.Task) string { return t.Path })...)

	approved := false
	beforeChanges := func(ctx context.Context, p *engine.Plan) error {
		if err := s.approveChanges(ctx, p, call); err != nil {
			return err
		}
		approved = true
		return call.BeginChange(ctx, runsCommands(p))
	}
	result, err := s.series.Do(ctx, steps, beforeChanges)
	if s.previews && result.Changed { // a preview does not call beforeChanges
		_ = call.BeginChange(ctx, false) // it writes no journal, so this cannot fail
	}
	if err != nil {
		call.Fail()
	}

	// A task that never started has no result in the report, and the script may catch its error. Note it for the user.
	started := approved && result.Status != ""
	if err != nil && !started && !s.previews && !errors.Is(err, engine.ErrInterrupted) {
		s.updateNotes(func(n *scriptNotes) {
			n.unstarted = append(n.unstarted, unstartedTask{strings.TrimPrefix(path, s.book.Name+"/"), err})
		})
	}
	if result.Changed {
		s.changed.Add(1)
	}
	return result, err
}

// noteCall remembers, in a preview, which call has created the tasks with these paths.
func (s *scriptRun) noteCall(ctx context.Context, call *replay.Call, paths ...string) {
	if call == nil || !s.previews {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, path := range paths {
		s.calls[path] = plannedCall{call.Digest, preview.CertaintyOf(ctx)}
	}
}

// plannedCall describes the call that has created a task in a preview.
type plannedCall struct {
	digest            string // of the call's arguments
	preview.Certainty        // whether the run is sure to make the same call
}

// runsCommands reports whether a plan has a bare command. A resume cannot see on the host whether such a change was made.
func runsCommands(p *engine.Plan) bool {
	isCommand := func(c module.Change) bool { return c.Impact.Opaque }
	return slices.ContainsFunc(p.Tasks, func(t engine.TaskPlan) bool {
		return slices.ContainsFunc(t.Hosts, func(h engine.HostPlan) bool { return slices.ContainsFunc(h.Changes, isCommand) })
	})
}
