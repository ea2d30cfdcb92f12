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

// When a Lua script calls task("file", …), the call becomes steps for the engine, and this file executes them. What that means
// depends on why the script is running:
//
//   - In the real run, the engine plans the steps, gets approval for their changes, and applies them.
//   - In the preview, which produces the plan that the user reads, the engine only plans them.
//   - In a dry run, with which a resume checks the earlier work, dryRunSteps handles them.
//
// A replay.Call is the call's entry in the log from which a resume replays the script. It must be told when a change
// begins, and when the call fails.

// runSteps executes the steps of one call. path names the call in the report.
func (s *scriptRun) runSteps(ctx context.Context, path string, steps []engine.Step) (engine.TaskResult, error) {
	if s.dryRun {
		return s.dryRunSteps(ctx, steps)
	}
	call := replay.CallOf(ctx)
	tasks := (&engine.Runbook{Steps: steps}).Tasks()
	if wholly, err := s.postponeCall(call, tasks); wholly || err != nil {
		return engine.TaskResult{}, err
	}
	s.noteCall(ctx, call, lists.Map(tasks, func(t *engine.Task) string { return t.Path })...)

	approved := false
	beforeChanges := func(ctx context.Context, p *engine.Plan) error {
		if err := s.approveChanges(ctx, p, call); err != nil {
			return err
		}
		approved = true
		return call.BeginChange(ctx, runsCommands(p.Tasks))
	}
	result, err := s.series.Do(ctx, steps, beforeChanges)
	if s.previews && result.Changed {
		// A preview does not call beforeChanges, so mark the change here. That cannot fail, since no journal is written.
		const isCommand = false
		_ = call.BeginChange(ctx, isCommand)
	}
	if err != nil {
		call.Fail()
		if started := approved && result.Status != ""; !started {
			s.noteUnstartedTask(path, err)
		}
	}
	if result.Changed {
		s.changed.Add(1)
	}
	return result, err
}

// noteUnstartedTask keeps the error of a task that failed before it started. Otherwise the user might never see the error:
// the report has no result for the task, and the script may catch the error.
func (s *scriptRun) noteUnstartedTask(path string, err error) {
	if s.previews || errors.Is(err, engine.ErrInterrupted) {
		return
	}
	s.updateNotes(func(n *scriptNotes) {
		n.unstarted = append(n.unstarted, unstartedTask{strings.TrimPrefix(path, s.book.Name+"/"), err})
	})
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

// runsCommands reports whether a task has a bare command. A resume cannot see on the host whether such a change was made.
func runsCommands(tasks []engine.TaskPlan) bool {
	isCommand := func(c module.Change) bool { return c.Impact.Opaque }
	return slices.ContainsFunc(tasks, func(t engine.TaskPlan) bool {
		return slices.ContainsFunc(t.Hosts, func(h engine.HostPlan) bool { return slices.ContainsFunc(h.Changes, isCommand) })
	})
}
