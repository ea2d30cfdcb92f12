package scheduler

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
)

// This file implements `pxrun schedule approve`. If a schedule needs an approval, a controller puts a request on the
// board (Entry.Question). The user's answer is stored in that request: By is the user, and Yes the decision.

// Approve approves or rejects the schedule's open request. An approval can be withdrawn until the run starts.
func (s *Scheduler) Approve(ctx context.Context, name string, yes bool) (Status, error) {
	return s.ApproveOnly(ctx, name, time.Time{}, yes)
}

// ApproveOnly is like Approve, but refuses unless the open request is for the run at due. A zero due matches any request.
func (s *Scheduler) ApproveOnly(ctx context.Context, name string, due time.Time, yes bool) (Status, error) {
	status, err := s.editEntry(ctx, name, func(sch schedule.Schedule, b *schedule.Board, now time.Time) error {
		return s.answerApprovalRequest(sch, b.Entry(name), name, due, now, yes)
	})
	if err != nil || !yes || status.AskedSettings == nil {
		return status, err
	}
	// AskedSettings has fingerprints of the settings of the controller that asked. A difference from this process's
	// settings is only a warning, because a person's shell often lacks the variables of the timer.
	status.Settings = s.readApprovalSettings(ctx, status.Schedule)
	if changed := status.ChangedSettings(&status.Entry); len(changed) > 0 {
		s.controller.View.Warn(fmt.Sprintf("the approval applies to the settings that %s had when it asked. Your settings differ: %s",
			status.Question.AskedBy, strings.Join(changed, ", ")))
	}
	return status, nil
}

// answerApprovalRequest writes the user's answer into the entry's request, or explains why that is not allowed.
func (s *Scheduler) answerApprovalRequest(sch schedule.Schedule, entry *schedule.Entry, name string, due, now time.Time, yes bool) error {
	request, user := entry.Question, s.controller.Owner
	switch {
	case !due.IsZero() && (request == nil || !request.Due.Equal(due)):
		return refused("schedule %s is not waiting for an approval of %s", name, sch.Stamp(due))
	case request == nil:
		return controller.Invalid("schedule %s %w", name, errNotAsked)
	case entry.Claim != nil && entry.Claim.Due.Equal(request.Due):
		return refused("the run has started already, approved by %s", request.By)
	}

	if !yes {
		if !isRejectedByOther(request, user) { // the first rejection stays, so that only its author can withdraw it
			request.By, request.Yes = user, false
		}
		return nil
	}

	switch {
	case !request.Covers(sch):
		return refused("the approval request is for %s, but your files specify %s\nUse the same files as %s, or reject the request",
			request.Terms, sch.Terms(), request.AskedBy)
	case !now.Before(request.Until):
		return refused("the approval request expired %s\nTo start the run now: %s",
			sch.Stamp(request.Until), s.command("schedule run", name))
	case isRejectedByOther(request, user):
		return refused("%s has rejected this run", request.By)
	}
	request.By, request.Yes = user, true
	return nil
}

func isRejectedByOther(request *schedule.Question, user string) bool {
	answered := request.By != ""
	return answered && !request.Yes && request.By != user
}
