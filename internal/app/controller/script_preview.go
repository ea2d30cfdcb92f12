package controller

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/lua"
)

// The plan of a Lua runbook is a preview: the script runs with real reads, but its changes are only planned and return
// placeholder results. Where the script depends on such a result, the real run may differ. preview.Tracker records
// these places as gaps, which make the plan incomplete.
//
// A Stepwise script asks for approval before each change. Its preview is only shown, and never applied.
//
// An error does not block the plan if the script has caught it, if a placeholder may have caused it, or if the script calls
// fail() on purpose after printing or changing something. A parameter named failure is the error that has ended the script, or
// nil.

// previewScript runs the script with all changes only planned, and returns the plan. It also stores the plan in
// s.approvedPlan, with which a following run compares its tasks.
func (s *session) previewScript(ctx context.Context) (*engine.Plan, error) {
	s.signals.SetWorking(true)
	defer s.signals.SetWorking(false)
	if err := s.reviewScript(ctx); err != nil { // in a resume: decide which earlier calls run again
		return nil, err
	}
	pass, tracker := s.beginPreview(ctx)
	callLog := pass.newLog()
	scriptCtx := callLog.In(tracker.In(pass.series.Context())) // the script's calls find both in their context
	failure := pass.interpret(scriptCtx)
	if errors.Is(failure, preview.ErrEndless) { // a loop waits for a change that a preview does not make
		s.warn(failure.Error())
		failure = nil
	}

	plan := s.planOfPreview(pass, tracker)
	// This is decided first, because addPreviewErrors may add the failure to the plan as a task.
	failedBeforeAnyTask := failure != nil && len(plan.Tasks) == 0
	pass.addPreviewErrors(ctx, plan, failure)
	pass.linkTasksToCalls(plan)
	if err := pass.series.EndPreview(ctx, plan); err != nil {
		return nil, Exit(engine.ExitInterrupted) // the report has said so
	}
	if s.req.Script.Stepwise && failedBeforeAnyTask { // There is no plan to show.
		return nil, Fail(ExitCode(failure), &ScriptError{failure})
	}

	// The run ticks its tasks off this checklist. stemOf removes the number that makes the name of a repeated task unique.
	clockReadings := callLog.Readings()
	s.approvedPlan = newChecklist(plan, pass.stemOf, clockReadings)
	s.approvedPlan.calls = pass.calls
	return plan, nil
}

// beginPreview prepares a pass through the script that only plans, and the tracker that notes what this pass cannot
// know. With a saved plan, the script sees the time at which that plan was created.
func (s *session) beginPreview(ctx context.Context) (*scriptRun, *preview.Tracker) {
	pass := s.newScriptRun(s.engine.Preview(ctx, s.book))
	pass.previews = true
	pass.silent = s.hasJournal || s.req.beforeApply // a run follows, which prints the script's output
	s.plannedAt = pass.series.Target().WallTime()
	if s.req.Saved != nil {
		s.plannedAt = s.req.Saved.plan.Created
	}
	tracker := &preview.Tracker{
		// Whether the script's sleeps are real until it plans its first change.
		RealSleeps: s.req.Script.Stepwise,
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

// linkTasksToCalls gives each task the digest of the arguments that the script has passed, by which the run recognises it.
func (s *scriptRun) linkTasksToCalls(plan *engine.Plan) {
	approvedInAdvance := s.req.approvesAnyPlan() && !s.req.Script.Stepwise
	for i := range plan.Tasks {
		task := &plan.Tasks[i]
		call := s.calls[task.Step]
		task.Call = call.digest
		if argumentsMayChange := call.AfterRead; argumentsMayChange && approvedInAdvance {
			markReadInRun(task.Hosts)
		}
	}
}

// markReadInRun shows a task's changes as conditional. Suppose that a script reads a version from a host, and then installs it.
// A run that is approved in advance reads the version again, and installs that one even if the plan has shown another.
func markReadInRun(hosts []engine.HostPlan) {
	for i, h := range hosts {
		if len(h.Changes) > 0 && h.Condition == "" {
			hosts[i].Condition = "with the values that the script reads in the run"
		}
	}
}

// noteChecking records a gap wherever the script uses the Lua variable `checking`, which is true only in a preview.
func noteChecking(tracker *preview.Tracker, script *lua.Script) {
	for _, use := range script.Uses() {
		if use.Name == "checking" {
			gap := preview.Gap{File: use.At.Filename, Line: use.At.Start.Line, Why: "uses the variable `checking`, so the run may differ from the plan"}
			_ = tracker.Note(gap, "") // an error would only report an endless loop
		}
	}
}

// addPreviewErrors adds the script's failure to the plan, and marks the errors that must not block the plan.
func (s *scriptRun) addPreviewErrors(ctx context.Context, plan *engine.Plan, failure error) {
	// Judge the plan before addFailure adds a task to it.
	plan.ErrorsCaught = failure == nil && plan.Blocked() != nil
	onlyShown := s.req.Script.Stepwise // such a script is approved change by change, not through this plan
	applicable := !onlyShown && runsDespite(failure, plan, s.printed.Load())
	if interrupted := s.series.Context().Err() != nil; !interrupted {
		s.addFailure(ctx, plan, failure)
	}
	for i, task := range plan.Tasks {
		if applicable && hasError(task) {
			plan.Tasks[i].Continue = true // the error is shown, but does not block the plan
		}
	}
}

// runsDespite reports whether the plan can be applied despite the error. printed says whether the script has printed anything.
func runsDespite(failure error, plan *engine.Plan, printed bool) bool {
	if errors.Is(failure, replay.ErrLost) { // a resume cannot replay an earlier call, so the run would fail in the same way
		return false
	}
	_, onPurpose := errors.AsType[*verdictError](failure)
	return failure == nil || len(plan.Incomplete) > 0 || (onPurpose && (printed || !plan.Empty()))
}

// addFailure shows the error that has ended the script. Unless it is the error of a task, it becomes a task of its own.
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
	} else if !s.hasJournal { // a mere plan: its JSON output consists of events, so the failure needs one
		_ = s.bus.Emit(ctx, step, failed.Host, event.HostDone{Status: event.Failed, Error: failed.Error})
	}
}

func hasError(t engine.TaskPlan) bool {
	return slices.ContainsFunc(t.Hosts, func(h engine.HostPlan) bool { return h.Error != "" })
}
