package scheduler

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/input"
)

// This file implements `pxrun schedule pause` and `resume`. Both commands edit the schedule's entry on the board,
// so they take effect on all controllers. The commands that approve a scheduled run also use the method Each.

// editEntry applies change to the board of the named schedule's cluster, and returns the schedule's new status.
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

// errNotAsked means that the user has tried to approve or reject a run of a schedule that has not requested an approval.
var errNotAsked = errors.New("is not waiting for an approval")

// Each calls edit for the named schedule, or for every schedule of a block with several clusters. A failure on one
// cluster does not stop the others. Only some clusters of a block may be waiting for an approval, so errNotAsked is
// reported only if edit returns it for all of them.
func (s *Scheduler) Each(name string, edit func(name string) (Status, error)) (edited []Status, err error) {
	all, err := s.Schedules(name)
	for _, sch := range all {
		status, editErr := edit(sch.Name)
		if editErr == nil {
			edited = append(edited, status)
			continue
		}
		if isSingleSchedule := sch.Name == name; isSingleSchedule {
			return nil, editErr
		}
		if !errors.Is(editErr, errNotAsked) {
			err = errors.Join(err, fmt.Errorf("cluster %s: %w", sch.Cluster, editErr))
		}
	}
	if allSkipped := edited == nil && err == nil; allSkipped {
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
		pause := &schedule.Pause{By: s.controller.Owner, Reason: s.controller.Secrets.Redact(reason)}
		b.SetPause(sch, controller.SchedulesOn(s.doc, sch.Cluster), pause) // sets e.Pause
		if until != "" {
			e.Pause.Until, err = parseUntil(until, now.In(sch.Location))
		}
		return err
	})
}

func parseUntil(text string, now time.Time) (until time.Time, _ error) {
	until, _ = input.Time(text, now.Location()) // zero if text is not a date or time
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
