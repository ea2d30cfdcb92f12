package scheduler

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/input"
)

// This file implements `pxrun schedule pause`, `resume` and `approve`. Each edits the schedule's entry on the board,
// so it takes effect on all controllers.

// editEntry changes the entry of a schedule.
func (s *Scheduler) editEntry(ctx context.Context, name string,
	change func(sch schedule.Schedule, b *schedule.Board, now time.Time) error) (status Status, err error) {
	sch, err := s.findSchedule(name)
	if err != nil {
		return status, err
	}
	st := s.openBoard(sch.Cluster)
	defer st.Close()
	err = st.Update(ctx, func(b *schedule.Board, now time.Time) error {
		err := change(sch, b, now)
		status = Status{Schedule: sch, Entry: *b.Entry(name), Now: now, Found: driftOf(b, sch)}
		return err
	})
	return status, err
}

var errNotAsked = errors.New("is not waiting for an approval")

// Each calls edit for the named schedule, or for every schedule of a block with several clusters. A failure on one
// cluster does not stop the others. For an approval, schedules without a request are skipped.
func (s *Scheduler) Each(name string, edit func(name string) (Status, error)) (edited []Status, err error) {
	all, err := s.Schedules(name)
	for _, sch := range all {
		status, failed := edit(sch.Name)
		switch {
		case sch.Name == name && failed != nil: // name is a single schedule, not a block with several clusters
			return nil, failed
		case failed == nil:
			edited = append(edited, status)
		case !errors.Is(failed, errNotAsked):
			err = errors.Join(err, fmt.Errorf("cluster %s: %w", sch.Cluster, failed))
		}
	}
	if edited == nil && err == nil {
		err = controller.Invalid("schedule %s %w", name, errNotAsked)
	}
	return edited, err
}

// Pause keeps a schedule from starting, on all controllers. until is a date, a time or a duration; "" is for ever. A run that
// is in progress goes on.
func (s *Scheduler) Pause(ctx context.Context, name, until, reason string) (Status, error) {
	return s.editEntry(ctx, name, func(sch schedule.Schedule, b *schedule.Board, now time.Time) (err error) {
		e := b.Entry(name)
		e.ResumedBy = ""
		b.SetPause(sch, controller.SchedulesOn(s.doc, sch.Cluster), &schedule.Pause{By: s.controller.Owner, Reason: s.controller.Secrets.Redact(reason)})
		if until != "" {
			e.Pause.Until, err = parseUntil(until, now.In(sch.Location))
		}
		return err
	})
}

func parseUntil(text string, now time.Time) (until time.Time, _ error) {
	until, _ = input.Time(text, now.Location()) // zero if it is none
	if d, err := input.Duration(text); err == nil {
		until = now.Add(d)
	}
	switch {
	case until.IsZero():
		return until, controller.Invalid(`invalid --until %q: use a date (2027-01-06), a time ("2027-01-06 18:00") or a duration (36h, 14d)`, text)
	case !until.After(now):
		return until, controller.Invalid("--until %s is in the past", text)
	}
	return until.In(now.Location()), nil
}

// Resume lifts a pause.
func (s *Scheduler) Resume(ctx context.Context, name string) (Status, error) {
	return s.editEntry(ctx, name, func(sch schedule.Schedule, b *schedule.Board, _ time.Time) error {
		if e := b.Entry(name); e.Pause != nil {
			b.SetPause(sch, controller.SchedulesOn(s.doc, sch.Cluster), nil)
			e.ResumedBy = s.controller.Owner
		}
		return nil
	})
}

// Approve answers the open question of a schedule. An approval can be withdrawn until the run starts.
func (s *Scheduler) Approve(ctx context.Context, name string, yes bool) (Status, error) {
	return s.ApproveOnly(ctx, name, time.Time{}, yes)
}

// ApproveOnly is Approve for the scheduled run that is due at a time; the zero time stands for any.
func (s *Scheduler) ApproveOnly(ctx context.Context, name string, due time.Time, yes bool) (Status, error) {
	status, err := s.editEntry(ctx, name, func(sch schedule.Schedule, b *schedule.Board, now time.Time) error {
		entry := b.Entry(name)
		request := entry.Question
		switch {
		case !due.IsZero() && (request == nil || !request.Due.Equal(due)):
			return refused("schedule %s is not waiting for an approval of %s", name, sch.Stamp(due))
		case request == nil:
			return controller.Invalid("schedule %s %w", name, errNotAsked)
		case entry.Claim != nil && entry.Claim.Due.Equal(request.Due):
			return refused("the run has started already, approved by %s", request.By)
		case yes && !request.Covers(sch):
			return refused("the approval request is for %s, but your files specify %s\nUse the same files as %s, or reject the request",
				request.Terms, sch.Terms(), request.AskedBy)
		case yes && !now.Before(request.Until):
			return refused("the approval request expired %s\nTo start the run now: %s", sch.Stamp(request.Until), s.command("schedule run", name))
		case isRejectedByOther(request, s.controller.Owner):
			if !yes {
				return nil // only the person who rejected first may withdraw the rejection
			}
			return refused("%s has rejected this run", request.By)
		}
		request.By, request.Yes = s.controller.Owner, yes
		return nil
	})
	if err != nil || !yes || status.AskedSettings == nil {
		return status, err
	}
	// This is not a refusal, because a person's shell often lacks the variables of the timer.
	status.Settings = s.readSettings(ctx, status.Schedule)
	if changed := status.ChangedSettings(&status.Entry); len(changed) > 0 {
		s.controller.View.Warn(fmt.Sprintf("the approval applies to the settings that %s had when it asked. Your settings differ: %s",
			status.Question.AskedBy, strings.Join(changed, ", ")))
	}
	return status, nil
}

func isRejectedByOther(request *schedule.Question, user string) bool {
	answered := request.By != ""
	return answered && !request.Yes && request.By != user
}
