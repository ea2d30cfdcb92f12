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

// A schedule can go without success for weeks although no run fails, for example if every run is skipped. The board
// therefore counts each schedule's lost runs: those that were due since its last success (schedule.Success). With too
// many, the schedule is stalled, and the user is notified every week. Each machine keeps a copy of the count
// (schedule.Memory), in case the board cannot be read.
//
// Whether a skipped run is lost depends on its schedule.Skip:
//
//   - SkipLost counts, and SkipPlanned does not.
//   - SkipWaiting counts once the wait has lasted a day longer than the schedule declares.
//   - SkipUpToDate resets the count, because there was nothing to do.

// successCheck is the result of the check of a schedule's last success.
type successCheck struct {
	// count has the time of the last success, and the number of runs lost since. Its Timing is the cron expression and time
	// zone for which they were counted, and is empty until the count has been started.
	count schedule.Success
	pause *schedule.Pause // the schedule's pause on the board, or nil
	// problem describes the lost runs; "" if there is no problem, or if it is accepted.
	problem string
	// notified says that this check has posted the problem.
	notified bool
}

// checkSuccess wraps change, an edit of the board that may record the outcome of a run. It brings the count of lost
// runs up to date, and posts a notification if the schedule is stalled.
func (w *worker) checkSuccess(b *schedule.Board, now time.Time, post postFunc, change func() error) (successCheck, error) {
	if !w.hasSchedule(w.sch.Name, w.sch.Cluster) || !w.sch.Enabled { // internal jobs, removed and disabled schedules have no count
		return successCheck{}, change()
	}
	// CountLost adds the runs that are not counted yet. The first call catches up on earlier runs. Why those were skipped
	// is unknown, so their skips do not count. The second call then adds only the run that change has recorded.
	memory := w.controller.ScheduleMemory(w.siteRequest, w.sch.Name)
	b.SetSuccess(w.sch.Name, w.sch.CountLost(b, memory, now, schedule.SkipPlanned))
	if err := change(); err != nil {
		return successCheck{}, err
	}
	e := b.Entry(w.sch.Name)
	check := successCheck{count: w.sch.CountLost(b, memory, now, w.classifySkip()), pause: e.Pause}
	if stalled := w.stalledFinding(w.sch, check.count, e); isUnaccepted(stalled) {
		check.problem = stalled.Saw
		check.notified = check.count.NeedsNotice(e, now)
		if check.notified {
			check.count.Notified = now.UTC()
			post(w.stalledMessage(*stalled, now))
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
	f := s.controller.StalledFinding(s.doc, s.siteRequest, sch, count, e)
	f.Saw = s.controller.Secrets.Redact(f.Saw)
	return &f
}

// isUnaccepted reports whether there is a finding, and the user has not accepted its problem.
func isUnaccepted(f *pve.Finding) bool { return f != nil && f.Accepted == "" }

// classifySkip decides how to count the run, in case the worker has skipped it.
func (w *worker) classifySkip() schedule.Skip {
	if w.inWaitingPeriod { // the schedule follows another one, whose last success is too recent
		return schedule.SkipWaiting // lost only if the wait lasts too long
	}
	if w.skippedByWave != nil {
		return w.skippedByWave.classify(w.sch)
	}
	return schedule.SkipLost
}

// classify decides how to count a run of sch that the waves of an upgrade did not let start.
func (skip *waveSkip) classify(sch schedule.Schedule) schedule.Skip {
	clusters := skip.rollout
	waitsForPerson := !skip.heldUntilDate() && skip.Held() // a hold, such as an incident, without a known end
	if waitsForPerson {
		inFirstWave := clusters.InFirstWave(schedule.Member{Schedule: sch})
		if inFirstWave {
			return schedule.SkipLost
		}
		// A later wave may try to start every hour. If each try counted, it would be stalled after two hours.
		return schedule.SkipWaiting
	}
	alreadyUpgraded := slices.ContainsFunc(clusters, func(m schedule.Member) bool { return m.Name == sch.Name && clusters.Stage(m).Done() })
	if alreadyUpgraded {
		return schedule.SkipUpToDate
	}
	return schedule.SkipPlanned // the user has planned the wait, or it is for another wave, which has its own count
}

// heldUntilDate reports whether the hold is a pause with an end.
func (skip *waveSkip) heldUntilDate() bool {
	return skip.Hold.Cause == schedule.Paused && slices.ContainsFunc(skip.rollout, func(m schedule.Member) bool {
		return m.Name == skip.Hold.Blocker.Name && !m.Pause.Endless()
	})
}

func (w *worker) stalledMessage(f pve.Finding, now time.Time) notify.Message {
	body := fmt.Sprintf("%s.\nTo do: %s\nSee: %s\nThis message is repeated every week, until a run succeeds or you accept the problem %s.",
		f.Saw, f.Remedy, f.Look, f.Name)
	return notify.Message{ID: w.messageIDPrefix(now) + "/stalled", Event: event.MomentAttention, Subject: w.subject("is not succeeding"), Body: body}
}

// rememberCheck copies the result to this machine, if a timer runs here.
func (w *worker) rememberCheck(name string, check successCheck) {
	memory := w.controller.ScheduleMemory(w.siteRequest, name)
	timerRunsHere := memory.Timing != "" // only a timer starts the local count
	sameDueTimes := memory.Timing == check.count.Timing
	if !timerRunsHere || !sameDueTimes {
		return
	}
	memory.Success = check.count
	memory.Pause = check.pause
	if err := w.controller.SaveScheduleMemory(w.siteRequest, name, memory); err != nil {
		w.controller.View.Warn("cannot save the schedule's last success in the state folder: " + err.Error())
	}
}

// shareCounts is called by the hourly review of a cluster. It starts the count of new schedules on the board, so that
// every machine notices a first run that never starts. It also copies the pauses to this machine, in case the cluster
// is switched off during a pause.
func (w *worker) shareCounts(b *schedule.Board, now time.Time) {
	for _, d := range w.doc.Schedules {
		if !d.Enabled || d.Cluster != w.sch.Cluster {
			continue
		}
		memory := w.controller.ScheduleMemory(w.siteRequest, d.Name)
		neverCounted := b.Success(d.Name).Timing == ""
		if neverCounted {
			b.SetSuccess(d.Name, d.CountLost(b, memory, now, schedule.SkipPlanned))
		}
		w.rememberCheck(d.Name, successCheck{count: memory.Success, pause: b.Entry(d.Name).Pause})
	}
}
