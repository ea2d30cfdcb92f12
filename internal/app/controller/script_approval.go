package controller

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/replay"
)

// A script runs twice: as a preview, which gives the plan that the user approves, and then for real. The second pass
// may take another path, so each of its tasks is compared with the approved plan. For a change that the plan did not
// show, pxrun asks again, or fails if nobody can be asked.

// approveChanges returns an error unless a script's task may make its changes. call is the script call that created
// the task, or nil.
func (s *scriptRun) approveChanges(ctx context.Context, p *engine.Plan, call *replay.Call) error {
	s.asking.Lock()
	defer s.asking.Unlock()
	if s.approvedPlan != nil {
		s.approvedPlan.limitBlocks(p)
	}
	if s.all || s.req.approvesAnyPlan() { // all is set once the user has approved all further tasks
		return nil
	}
	var unshown []string
	if s.approvedPlan != nil {
		if unshown = s.approvedPlan.consumeApproved(withCall(p, call), s.stemOf); len(unshown) == 0 {
			return nil
		}
	}
	inForeground := s.detacher == nil
	attended := s.c.Prompter != nil && inForeground && !s.req.inCombinedPlan
	switch {
	case attended:
		return s.ask(ctx, p)
	case s.approvedPlan == nil:
		return errors.New("no terminal to ask for approval; use --auto-approve, or --check to preview the changes")
	case s.approvedPlan.incomplete && !s.approvedPlan.replacesFixed(withCall(p, call), s.stemOf):
		// The approver was told that more changes may follow. That does not cover altering a change shown as certain.
		return nil
	}
	return &engine.StaleError{Differences: unshown}
}

func (s *scriptRun) ask(ctx context.Context, p *engine.Plan) error {
	if s.approvedPlan != nil {
		s.warn("the script is about to make a change that was not in its plan")
	}
	return s.c.View.Suspend(func() (err error) {
		s.all, err = s.c.Prompter.ApproveTask(ctx, p)
		return err
	})
}

// approvesAnyPlan reports whether the approval was given in advance, rather than for a plan that somebody has read.
func (r Request) approvesAnyPlan() bool {
	return r.AutoApprove && (r.Saved == nil || r.combinedPlanApproved)
}

// markReadInRun shows changes as conditional, because a run that is approved in advance uses current values.
func markReadInRun(hosts []engine.HostPlan) {
	for i, h := range hosts {
		if len(h.Changes) > 0 && h.Condition == "" {
			hosts[i].Condition = "with the values that the script reads in the run"
		}
	}
}

// withCall is a copy of a plan whose tasks have the digest of a call.
func withCall(p *engine.Plan, call *replay.Call) *engine.Plan {
	if call == nil {
		return p
	}
	marked := *p
	marked.Tasks = slices.Clone(p.Tasks)
	for i := range marked.Tasks {
		marked.Tasks[i].Call = call.Digest
	}
	return &marked
}

// runSteps hands steps to the engine and remembers why they did not start, since the script may catch the error.
func (s *scriptRun) runSteps(ctx context.Context, path string, steps []engine.Step) (engine.TaskResult, error) {
	if s.trial { // a silent pass, with which a resume checks the earlier work
		return s.trySteps(ctx, steps)
	}
	call := replay.CallOf(ctx) // the entry in the log that a resume replays; Begin marks it as a change
	s.noteCall(ctx, call, lists.Map((&engine.Runbook{Steps: steps}).Tasks(), func(t *engine.Task) string { return t.Path })...)
	approved := false
	result, err := s.series.Do(ctx, steps, func(ctx context.Context, p *engine.Plan) error {
		if err := s.approveChanges(ctx, p, call); err != nil {
			return err
		}
		approved = true
		return call.Begin(ctx, runsCommands(p))
	})
	if s.previews && result.Changed {
		_ = call.Begin(ctx, false) // a plan writes nothing
	}
	if err != nil {
		call.Fail()
	}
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
