package controller

import (
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/replay"
)

// The plan of a Lua script comes from a preview, in which changes return placeholder results. An error in a plan usually
// keeps it from being applied. For a script it does not in three cases:
//
//  1. The script has caught the error and reached its end.
//  2. The plan is incomplete, so a placeholder may have caused the error.
//  3. The script calls fail() on purpose after printing or changing something, like a check that sends its report.
//
// A parameter named failure is the error that has ended the script, or nil.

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

// runsDespite reports whether one of the three cases applies. printed says whether the script has printed anything.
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
