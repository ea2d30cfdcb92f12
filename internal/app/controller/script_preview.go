package controller

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/replay"
	"github.com/pxrun/pxrun/lua"
)

// The plan of a Lua runbook is a preview: the script runs with real reads, but its changes are only planned and return
// placeholder results. Where the script depends on such a result, the real run may differ. preview.Tracker records
// these places as gaps, which make the plan incomplete.

// previewScript runs the script with all changes only planned.
func (s *session) previewScript(ctx context.Context) (*engine.Plan, error) {
	s.signals.SetWorking(true)
	defer s.signals.SetWorking(false)
	if err := s.reviewScript(ctx); err != nil {
		return nil, err
	}
	stepwise := s.req.Script.Stepwise // each change is approved separately, so this plan is never applied
	pass, tracker := s.beginPreview(ctx)
	callLog := pass.newLog()
	failure := pass.interpret(callLog.In(tracker.In(pass.series.Context())))
	if errors.Is(failure, preview.ErrEndless) {
		s.warn(failure.Error())
		failure = nil
	}

	plan := s.planOfPreview(pass, tracker)
	// Judge the plan before addFailure adds a task to it.
	plan.ErrorsCaught = failure == nil && plan.Blocked() != nil
	applicable := !stepwise && runsDespite(failure, plan, pass.printed.Load())
	failedBeforeAnyTask := stepwise && failure != nil && len(plan.Tasks) == 0
	if interrupted := pass.series.Context().Err() != nil; !interrupted {
		pass.addFailure(ctx, plan, failure)
	}
	for i := range plan.Tasks {
		task := &plan.Tasks[i]
		call := pass.calls[task.Step]
		task.Call = call.digest
		if call.AfterRead && s.req.approvesAnyPlan() && !stepwise { // the arguments may come from a read that the run repeats
			markReadInRun(task.Hosts)
		}
		if applicable && hasError(*task) {
			task.Continue = true // the error must not block the plan
		}
	}
	if err := pass.series.EndPreview(ctx, plan); err != nil {
		return nil, Exit(engine.ExitInterrupted) // the report has said so
	}
	if failedBeforeAnyTask { // there is no plan to show
		return nil, Fail(ExitCode(failure), &ScriptError{failure})
	}
	s.approvedPlan = newShownChanges(plan, pass.stemOf, callLog.Readings())
	s.approvedPlan.calls = pass.calls
	return plan, nil
}

// beginPreview prepares a pass through the script that only plans, and the tracker that notes what this pass cannot
// know. With a saved plan, the script sees the time at which that plan was created.
func (s *session) beginPreview(ctx context.Context) (*scriptRun, *preview.Tracker) {
	pass := s.newScriptRun(s.engine.Preview(ctx, s.book))
	pass.previews = true
	pass.silent = s.recorded || s.req.beforeApply // a run follows, which prints the script's output
	s.plannedAt = module.WallTime(pass.series.Target())
	if s.req.Saved != nil {
		s.plannedAt = s.req.Saved.plan.Created
	}
	tracker := &preview.Tracker{Patient: s.req.Script.Stepwise} // Patient: sleeps are real until the first change
	if s.req.Saved != nil && !s.req.approvesAnyPlan() {
		// After the approval of a complete plan, the run refuses any other change.
		tracker.Binding = len(s.req.Saved.plan.Incomplete) == 0
	}
	pass.clock = preview.NewClock(tracker, s.plannedAt)
	return pass, tracker
}

// planOfPreview builds the plan from the tasks that the script has called.
func (s *session) planOfPreview(pass *scriptRun, tracker *preview.Tracker) *engine.Plan {
	plan := pass.series.Planned()
	plan.Created = s.plannedAt
	plan.Resume = s.scriptReview.Items
	plan.Incomplete = tracker.Gaps()
	for i, gap := range plan.Incomplete {
		if short, err := filepath.Rel(pass.folder(), gap.File); err == nil && filepath.IsAbs(gap.File) {
			plan.Incomplete[i].File = short
		}
	}
	return plan
}

func hasError(t engine.TaskPlan) bool {
	return slices.ContainsFunc(t.Hosts, func(h engine.HostPlan) bool { return h.Error != "" })
}

// runsDespite reports whether a plan can be applied whatever problems it has. That is so if the script catches them, if
// they may come from a placeholder, and if it calls fail on purpose after printing or doing something.
func runsDespite(failure error, plan *engine.Plan, printed bool) bool {
	if errors.Is(failure, replay.ErrLost) {
		return false
	}
	_, onPurpose := errors.AsType[*verdictError](failure)
	return failure == nil || len(plan.Incomplete) > 0 || (onPurpose && (printed || !plan.Empty()))
}

// addFailure puts the error that has ended the script into its plan.
func (s *scriptRun) addFailure(ctx context.Context, plan *engine.Plan, failure error) {
	if failure == nil {
		return
	}
	for _, text := range s.notes.warnings(failure) {
		s.warn(text)
	}
	if _, ofTask := errors.AsType[*engine.BlockedError](failure); ofTask {
		s.warn(failure.Error()) // the plan has the problem, but not its line
		return
	}
	step := s.book.Name + "/script"
	failed := engine.HostPlan{Host: "controller", Error: failure.Error(), Unreachable: ExitCode(failure) == engine.ExitUnreachable}
	plan.Tasks = append(plan.Tasks, engine.TaskPlan{Step: step, Module: "lua", Hosts: []engine.HostPlan{failed}})
	if s.req.Script.Stepwise {
		s.warn(failed.Error)
	} else if !s.recorded { // programs read a plan in its events
		_ = s.bus.Emit(ctx, step, failed.Host, event.HostDone{Status: event.Failed, Error: failed.Error})
	}
}

// noteChecking marks the lines at which a script asks whether it is previewed.
func noteChecking(tracker *preview.Tracker, script *lua.Script) {
	for _, use := range script.Uses() {
		if use.Name == "checking" {
			gap := preview.Gap{File: use.At.Filename, Line: use.At.Start.Line, Why: "uses the variable `checking`, so the run may differ from the plan"}
			_ = tracker.Note(gap, "") // an error would only report an endless loop
		}
	}
}
