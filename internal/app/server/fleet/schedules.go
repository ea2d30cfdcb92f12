package fleet

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/readiness"
)

const nightsShown = 5

// scheduleState is a reading of the board.
type scheduleState struct {
	scheduler.Status
	read time.Time
}

// Schedules lists the schedules of all sites that load.
func (f *Fleet) Schedules() []Schedule {
	all := []Schedule{}
	for _, s := range f.sites.list() {
		for _, state := range s.scheduleStates() {
			all = append(all, f.scheduleOf(s, state))
		}
	}
	return all
}

// Schedule finds a schedule.
func (f *Fleet) Schedule(site, name string) (Schedule, error) {
	s, state, err := f.findSchedule(site, name)
	if err != nil {
		return Schedule{}, err
	}
	return f.scheduleOf(s, state), nil
}

func (s *site) scheduleStates() []scheduleState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.schedules)
}

func (f *Fleet) findSchedule(siteName, name string) (*site, scheduleState, error) {
	s, err := f.sites.find(siteName)
	if err != nil {
		return nil, scheduleState{}, err
	}
	for _, state := range s.scheduleStates() {
		if state.Name == name {
			return s, state, nil
		}
	}
	if s.info.Error != "" {
		return nil, scheduleState{}, fail(ErrNotFound, "site %s does not load: %s", siteName, s.info.Error)
	}
	return nil, scheduleState{}, fail(ErrNotFound, "site %s has no schedule %q", siteName, name)
}

func (f *Fleet) scheduleOf(s *site, state scheduleState) Schedule {
	v := Schedule{
		Site: s.info.Name, Name: state.Name, Runbook: state.Runbook, Cluster: state.Cluster, Cron: state.Cron, Timezone: state.Location.String(),
		Read: state.read, ResumedBy: state.ResumedBy, Question: state.Question, History: slices.Clone(state.History),
		Conflict: state.Conflict, Drift: state.Drift, LastSuccess: state.Success.Last, Problem: state.Problem,
	}
	if state.Wave != nil {
		v.Rollout = state.Family
	}
	s.mu.Lock()
	v.Readiness = s.blockedReadiness(state.Cluster, state.Name)
	s.mu.Unlock()
	slices.Reverse(v.History)
	for _, item := range state.Undelivered {
		v.Undelivered = append(v.Undelivered, f.redact(item.Describe()))
	}
	v.State, v.Detail = state.State() // as of the reading: a claim is renewed unseen
	v.Detail = f.redact(v.Detail)
	if state.Claim != nil {
		v.Run = state.Claim.Run
	}
	if state.Now = f.now(); state.Pause.Covers(state.Now) {
		v.Pause = state.Pause
	}
	v.Next = state.NextRun()
	for due := state.Next(state.Now); state.Enabled && !due.IsZero() && len(v.Nights) < nightsShown; due = state.Next(due) {
		night := Night{Due: due, Skipped: state.Blocked(&state.Entry, due)}
		if night.Skipped == "" {
			night.Until = state.Deadline(due, due)
		}
		v.Nights = append(v.Nights, night)
	}
	return v
}

// blockedReadiness is nil unless a schedule's upgrade has a known obstacle. It needs the site's lock.
func (s *site) blockedReadiness(cluster, schedule string) *readiness.Readiness {
	c := lists.First(s.clusters, func(c Cluster) bool { return c.Name == cluster })
	if c.Report == nil || c.Error != "" {
		return nil
	}
	for _, answer := range c.Report.Readiness {
		if answer.Schedule == schedule && answer.State == readiness.Blocked {
			return &answer
		}
	}
	return nil
}

// setSchedule stores a reading unless there is a newer one. One that has failed leaves the last entry, with its date.
func (s *site) setSchedule(reading scheduleState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.schedules {
		state := &s.schedules[i]
		if state.Name != reading.Name || state.Cluster != reading.Cluster || reading.read.Before(state.read) {
			continue
		}
		if reading.Err == nil || reading.Problem != nil || state.read.IsZero() {
			state.Success = reading.Success
			state.Problem = reading.Problem
		}
		if state.Err = reading.Err; state.Err == nil {
			state.Entry, state.Now, state.read = reading.Entry, reading.Now, reading.read
			state.Undelivered, state.Resuming, state.Found = reading.Undelivered, reading.Resuming, reading.Found
		}
	}
}

func (f *Fleet) watchSchedules(ctx context.Context, s *site) {
	var open *scheduler.Scheduler
	f.refresh(ctx, s, func() {
		began := f.now()
		var all []scheduler.Status
		err := within(ctx, 2*readWithin, func(ctx context.Context) (err error) { // silent nodes are tried one after the other
			if open == nil {
				if open, err = scheduler.Open(ctx, f.controller(), s.request); err != nil {
					return err
				}
			}
			all, err = open.List(ctx)
			return err
		})
		if err != nil {
			for _, state := range s.scheduleStates() {
				all = append(all, scheduler.Status{Schedule: state.Schedule, Err: err})
			}
		}
		for _, status := range all {
			s.setSchedule(scheduleState{status, began})
		}
		f.changes.notify()
		if open != nil {
			f.readRollouts(ctx, s, open)
		}
	})
	if open != nil {
		_ = open.Close() // it has only read
	}
}
