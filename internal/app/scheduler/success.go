package scheduler

import (
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/pve"
)

// successCheck is the result of the check of a schedule's last success.
type successCheck struct {
	count schedule.Success
	pause *schedule.Pause
	// problem describes the lost runs; "" if there is no problem, or if it is accepted.
	problem string
	// notified says that this check has posted the problem.
	notified bool
}

// checkSuccess calls change, and counts the lost runs (due, but not successful) before and after it. It posts a
// notification if too many runs in a row are lost.
func (w *worker) checkSuccess(b *schedule.Board, now time.Time, post postFunc, change func() error) (successCheck, error) {
	if !w.hasSchedule(w.sch.Name, w.sch.Cluster) || !w.sch.Enabled {
		return successCheck{}, change()
	}
	local := w.controller.ScheduleMemory(w.site, w.sch.Name)
	b.SetSuccess(w.sch.Name, w.sch.CountLost(b, local, now, schedule.SkipPlanned))
	if err := change(); err != nil {
		return successCheck{}, err
	}
	e := b.Entry(w.sch.Name)
	check := successCheck{count: w.sch.CountLost(b, local, now, w.classifySkip()), pause: e.Pause}
	if f := w.stalledFinding(w.sch, check.count, e); f != nil && f.Accepted == "" {
		check.problem = f.Saw
		if check.notified = check.count.NeedsNotice(e, now); check.notified {
			check.count.Notified = now.UTC()
			post(w.stalledMessage(*f, now))
		}
	}
	b.SetSuccess(w.sch.Name, check.count)
	return check, nil
}

// stalledFinding returns the finding for too many lost runs, or nil. e is nil if the board cannot be read.
func (s *Scheduler) stalledFinding(sch schedule.Schedule, count schedule.Success, e *schedule.Entry) *pve.Finding {
	if !count.Stalled() {
		return nil
	}
	f := s.controller.StalledFinding(s.doc, s.site, sch, count, e)
	f.Saw = s.controller.Secrets.Redact(f.Saw)
	return &f
}

// classifySkip decides whether the run that the worker has skipped counts as lost. Waiting for another wave does not
// count, because that wave's schedule has its own check.
func (w *worker) classifySkip() schedule.Skip {
	p := w.skippedByWave
	switch {
	case w.inWaitingPeriod:
		return schedule.SkipWaiting
	case p == nil:
		return schedule.SkipLost
	case p.heldUntilDate():
	case p.Held() && p.rollout.First(schedule.Member{Schedule: w.sch}):
		return schedule.SkipLost
	case p.Held(): // a later wave may have many start times on one day
		return schedule.SkipWaiting
	}
	if slices.ContainsFunc(p.rollout, func(m schedule.Member) bool { return m.Name == w.sch.Name && p.rollout.Stage(m).Done() }) {
		return schedule.SkipUpToDate
	}
	return schedule.SkipPlanned
}

// heldUntilDate reports whether the hold is a pause with an end.
func (p *waveSkip) heldUntilDate() bool {
	return p.Hold.Cause == schedule.Paused && slices.ContainsFunc(p.rollout, func(m schedule.Member) bool {
		return m.Name == p.Hold.By.Name && !m.Pause.Endless()
	})
}

func (w *worker) stalledMessage(f pve.Finding, now time.Time) notify.Message {
	body := fmt.Sprintf("%s.\nTo do: %s\nSee: %s\nThis message is repeated every week, until a run succeeds or you accept the problem %s.",
		f.Saw, f.Remedy, f.Look, f.Name)
	return notify.Message{ID: w.messageIDPrefix(now) + "/stalled", Moment: event.MomentAttention, Subject: w.subject("is not succeeding"), Body: body}
}

// rememberCheck copies the result to this machine, if a timer runs here.
func (w *worker) rememberCheck(name string, check successCheck) {
	local := w.controller.ScheduleMemory(w.site, name)
	if local.Timing == "" || local.Timing != check.count.Timing {
		return
	}
	local.Success = check.count
	local.Pause = check.pause
	if err := w.controller.SaveScheduleMemory(w.site, name, local); err != nil {
		w.controller.View.Warn("cannot save the schedule's last success in the state folder: " + err.Error())
	}
}

// shareCounts starts the count of new schedules on the board, so that every machine sees a first run that never starts.
// It also copies the pauses to this machine, in case the cluster is switched off during a pause.
func (w *worker) shareCounts(b *schedule.Board, now time.Time) {
	for _, d := range w.doc.Schedules {
		if !d.Enabled || d.Cluster != w.sch.Cluster {
			continue
		}
		local := w.controller.ScheduleMemory(w.site, d.Name)
		if b.Success(d.Name).Timing == "" {
			b.SetSuccess(d.Name, d.CountLost(b, local, now, schedule.SkipPlanned))
		}
		w.rememberCheck(d.Name, successCheck{count: local.Success, pause: b.Entry(d.Name).Pause})
	}
}
