package controller

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/plan/replay"
)

// A script runs twice: as a preview, which gives the plan that the user approves, and then for real. The second pass
// may take another path, so each of its tasks needs an approval. The first rule that applies decides:
//
//  1. If the user has approved everything in advance, the task runs.
//  2. If the approved plan showed its changes, it runs.
//  3. If a person is at the terminal, that person decides.
//  4. If the plan warned that it was incomplete, the task runs, unless it alters a change that was shown as certain.
//  5. Otherwise the task fails.
//
// A script that is approved step by step has no preview, so rules 2 and 4 do not apply to it.

// approveChanges returns an error unless a script's task may make the changes in p. call is the script call that created
// the task, or nil.
func (s *scriptRun) approveChanges(ctx context.Context, p *engine.Plan, call *replay.Call) error {
	s.asking.Lock()
	defer s.asking.Unlock()
	previewed := s.approvedPlan != nil
	if previewed {
		s.approvedPlan.limitBlocks(p) // under every rule, work on no more hosts at once than the plan showed
	}
	if s.approvedAll || s.req.approvesAnyPlan() {
		return nil
	}
	if !previewed {
		if s.canAskForApproval() {
			return s.ask(ctx, p)
		}
		return errors.New("no terminal to ask for approval; use --auto-approve, or --check to preview the changes")
	}
	task := checklistEntries(p, s.stemOf)
	if call != nil {
		for i := range task {
			task[i].argsDigest = call.Digest
		}
	}
	unshown := s.approvedPlan.consumeApproved(task)
	switch {
	case len(unshown) == 0:
		return nil
	case s.canAskForApproval():
		return s.ask(ctx, p)
	case s.approvedPlan.incomplete && !s.approvedPlan.replacesCertainChange(task):
		return nil
	}
	return &engine.StaleError{Differences: unshown}
}

// canAskForApproval reports whether the run has a terminal, and does not share it with the runs of other clusters.
func (s *scriptRun) canAskForApproval() bool {
	inForeground := s.detacher == nil
	return s.c.Prompter != nil && inForeground && !s.req.inCombinedPlan
}

// ask prompts for the approval of one task. The user may also approve all further tasks, which sets s.approvedAll.
func (s *scriptRun) ask(ctx context.Context, p *engine.Plan) error {
	if s.approvedPlan != nil {
		s.warn("the script is about to make a change that was not in its plan")
	}
	return s.c.View.Suspend(func() (err error) {
		s.approvedAll, err = s.c.Prompter.ApproveTask(ctx, p)
		return err
	})
}

// approvesAnyPlan reports whether the approval was given in advance, rather than for a plan that somebody has read.
func (r Request) approvesAnyPlan() bool {
	// A command for several clusters saves its plans only internally, so nobody has read those.
	appliesReviewedPlan := r.Saved != nil && !r.combinedPlanApproved
	return r.AutoApprove && !appliesReviewedPlan
}
