package scheduler

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/runbooks"
)

// A schedule's own process normally counts the lost runs (due, but not successful), and notifies the user if there are
// too many. But that process may hang, crash, or fail to reach the cluster. The timer therefore starts a separate
// watch job, which repeats the count and reports a run that has outlasted its time window. The schedule's memory, a
// local copy of its state on the board, tells a tick when that job is due.

// watchPrefix begins the names of these jobs. The site's own schedules cannot have such a name.
const watchPrefix = "watch@"

func isWatch(sch schedule.Schedule) bool { return strings.HasPrefix(sch.Name, watchPrefix) }

// watchJob returns the watch job of a schedule.
func watchJob(d runbooks.Schedule) schedule.Schedule {
	return schedule.Schedule{Name: watchPrefix + d.Name, Cluster: d.Cluster, Location: time.UTC}
}

func (s *Scheduler) watchJobs() []schedule.Schedule { return lists.Map(s.doc.Schedules, watchJob) }

// updateWatches updates this machine's memory of each schedule, and lists the jobs that are due. It connects to nothing.
func (s *Scheduler) updateWatches(now time.Time) (due []schedule.Schedule, err error) {
	for _, d := range s.doc.Schedules {
		old := s.controller.ScheduleMemory(s.siteRequest, d.Name)
		memory := d.Remember(old, now.Add(-firstLookBack))
		if memory != old {
			err = errors.Join(err, s.controller.SaveScheduleMemory(s.siteRequest, d.Name, memory))
		}
		if stalled := s.stalledFinding(d.Schedule, memory.Success, nil); stalled != nil && stalled.Accepted != "" {
			memory.Notified = now // no reminder is due
		}
		hasRecipients := len(s.doc.Notifies) > 0 || d.Ping != nil
		if hasRecipients && d.CheckDue(memory, now) {
			due = append(due, watchJob(d))
		}
	}
	return due, err
}

// watchSuccess does the work of a watch job.
func (s *Scheduler) watchSuccess(ctx context.Context, job schedule.Schedule) error {
	sch, err := s.findSchedule(strings.TrimPrefix(job.Name, watchPrefix))
	if err != nil {
		return err
	}
	w := s.newWorker(sch, nil)
	defer w.board.Close()
	began := s.controller.Now()
	closedDue := sch.LastEnded(s.controller.ScheduleMemory(s.siteRequest, sch.Name), began)
	boardErr := w.checkOnBoard(ctx, closedDue)
	for boardErr != nil && s.controller.Now().Sub(began) < pollLimit { // this machine may have just started
		if err := wait.Sleep(ctx, schedule.RenewEvery); err != nil {
			return err
		}
		boardErr = w.checkOnBoard(ctx, closedDue)
	}
	memory := s.controller.ScheduleMemory(s.siteRequest, sch.Name)
	if boardErr != nil {
		memory.Success = w.checkFromMemory(memory, boardErr)
	}
	memory.Checked = began.UTC()
	err = s.controller.SaveScheduleMemory(s.siteRequest, sch.Name, memory)
	if w.outbox.Due() {
		w.outbox.Flush(ctx)
	}
	return err
}

// checkOnBoard updates the board, which counts the lost runs as every updateAndNotify does, and reports a run that
// overruns. closedDue is the due time whose window has just ended, or zero.
func (w *worker) checkOnBoard(ctx context.Context, closedDue time.Time) error {
	if err := w.refreshOutcome(ctx); err != nil {
		return err
	}
	return w.updateAndNotify(ctx, func(b *schedule.Board, now time.Time, post postFunc) error {
		w.reportOverrun(b.Entry(w.sch.Name), closedDue, now, post)
		return nil
	})
}

// checkFromMemory counts the lost runs from local state when the board cannot be read. It sends no ping, because
// another controller may reach the cluster and succeed.
func (w *worker) checkFromMemory(memory schedule.Memory, cause error) schedule.Success {
	now := w.controller.Now()
	b := memory.Board(w.sch.Name)
	count := w.sch.CountLost(b, memory, now, schedule.SkipPlanned)
	if stalled := w.stalledFinding(w.sch, count, nil); isUnaccepted(stalled) && count.NeedsNotice(b.Entry(w.sch.Name), now) {
		count.Notified = now.UTC()
		m := w.stalledMessage(*stalled, now)
		m.Body += "\n" + transport.Explain(cause)
		w.postLocally(m)
	}
	return count
}

// reportOverrun posts that a run is still in progress at the end of its own window, or of the window of a later run.
// The later run gets its outcome when the schedule's process is free again; the outbox then drops the repeated message.
func (w *worker) reportOverrun(e *schedule.Entry, closedDue, now time.Time, post postFunc) {
	claim := e.Claim
	runsUnattended := claim.Live(now) && startedByTimer(*claim)
	windowJustEnded := !closedDue.IsZero()
	if !windowJustEnded || !runsUnattended || w.sch.Drift {
		return
	}
	reason := "the run that was due " + w.sch.Stamp(claim.Due) + " is still in progress on " + claim.Controller
	pastDeadline := !claim.Deadline.IsZero() && now.After(claim.Deadline)
	switch {
	case !closedDue.After(claim.Due): // the run's own window has ended
		if pastDeadline {
			post(w.lateMessage(claim.Due, "it is still in progress on "+claim.Controller))
		}
	case w.sch.Blocked(e, closedDue) != "": // the later run would not have started anyway
	case w.sch.Wave != nil && !pastDeadline: // the further start times of a wave are only chances to begin
	case w.sch.TooLate(closedDue, now):
		m := w.outcomeMessage(schedule.Outcome{Firing: schedule.Firing{Due: closedDue}, Status: schedule.LeftOut}, "")
		m.Body = w.sch.Runbook + " (due " + w.sch.Stamp(closedDue) + ") was left out: " + reason + ". See: " + w.command("schedule list")
		post(m)
	default:
		post(w.lateMessage(closedDue, reason))
	}
}
