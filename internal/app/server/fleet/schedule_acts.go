package fleet

import (
	"context"
	"time"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/pxrun/pxrun/internal/app/scheduler"
)

// maxReason keeps the board small, which all schedules of a cluster share.
const maxReason = 200

// PauseSchedule skips firings on all controllers. until is a date, a time or a duration; "" is until it is resumed.
func (f *Fleet) PauseSchedule(ctx context.Context, person, site, name, until, reason string) (Schedule, error) {
	if utf8.RuneCountInString(reason) > maxReason {
		return Schedule{}, fail(ErrInvalid, "the reason is longer than %d characters", maxReason)
	}
	return f.editSchedule(ctx, person, site, name, func(ctx context.Context, s *scheduler.Scheduler) (scheduler.Status, error) {
		return s.Pause(ctx, name, until, reason)
	})
}

// ResumeSchedule lifts a pause.
func (f *Fleet) ResumeSchedule(ctx context.Context, person, site, name string) (Schedule, error) {
	return f.editSchedule(ctx, person, site, name, func(ctx context.Context, s *scheduler.Scheduler) (scheduler.Status, error) {
		return s.Resume(ctx, name)
	})
}

// AnswerSchedule approves or refuses the firing that is due at a time, and no other.
func (f *Fleet) AnswerSchedule(ctx context.Context, person, site, name string, due time.Time, yes bool) (Schedule, error) {
	if due.IsZero() {
		return Schedule{}, fail(ErrInvalid, "the answer must include the due time of the scheduled run")
	}
	return f.editSchedule(ctx, person, site, name, func(ctx context.Context, s *scheduler.Scheduler) (scheduler.Status, error) {
		return s.ApproveOnly(ctx, name, due, yes)
	})
}

func (f *Fleet) editSchedule(ctx context.Context, person, site, name string, edit func(context.Context, *scheduler.Scheduler) (scheduler.Status, error)) (Schedule, error) {
	c, err := f.controllerFor(person)
	if err != nil {
		return Schedule{}, err
	}
	s, before, err := f.findSchedule(site, name)
	if err != nil {
		return Schedule{}, err
	}
	var state scheduleState
	err = act(ctx, func(ctx context.Context) error {
		open, err := scheduler.Open(ctx, c, s.request)
		if err != nil {
			return err
		}
		defer func() { _ = open.Close() }() // the board has confirmed the change
		state.Status, err = edit(ctx, open)
		return err
	})
	if err != nil {
		s.activity.notify() // what was shown is outdated, or the change arrived after all
		return Schedule{}, f.public(err)
	}
	state.read = f.now()
	state.Success = before.Success // an edit does not count the runs
	state.Problem = before.Problem
	s.setSchedule(state)
	f.changes.notify()
	return f.scheduleOf(s, state), nil
}

// StartSchedule runs a schedule now, with a window that begins now. force overrides a blackout, a pause and an after block.
func (f *Fleet) StartSchedule(ctx context.Context, person, site, name string, force bool) (Started, error) {
	s, state, err := f.findSchedule(site, name)
	if err != nil {
		return Started{}, err
	}
	if !state.Enabled && !force {
		return Started{}, fail(ErrConflict, "schedule %s is disabled in the site's files", name)
	}
	return f.launchAndWait(ctx, person, "schedule "+site+"/"+name, background.Order{Request: s.request, Schedule: name, Force: force})
}
