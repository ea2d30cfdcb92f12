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

// watchPrefix marks the names of internal jobs. No schedule can have a name with this prefix.
const watchPrefix = "watch@"

func isWatch(sch schedule.Schedule) bool { return strings.HasPrefix(sch.Name, watchPrefix) }

// watchJob is the job that checks a schedule's last success when the schedule's own process does not: that process may
// hang, crash, or fail to reach the cluster.
func watchJob(d runbooks.Schedule) schedule.Schedule {
	return schedule.Schedule{Name: watchPrefix + d.Name, Cluster: d.Cluster, Location: time.UTC}
}

func (s *Scheduler) watchJobs() []schedule.Schedule { return lists.Map(s.doc.Schedules, watchJob) }

// dueWatches updates this machine's memory of each schedule, and lists the jobs that are due. It connects to nothing.
func (s *Scheduler) dueWatches(now time.Time) (due []schedule.Schedule, err error) {
	for _, d := range s.doc.Schedules {
		old := s.controller.ScheduleMemory(s.site, d.Name)
		local := d.Remember(old, now.Add(-firstLookBack))
		if local != old {
			err = errors.Join(err, s.controller.SaveScheduleMemory(s.site, d.Name, local))
		}
		if f := s.stalledFinding(d.Schedule, local.Success, nil); f != nil && f.Accepted != "" {
			local.Notified = now // no reminder is due
		}
		heard := len(s.doc.Notifies) > 0 || d.Ping != nil
		if heard && d.CheckDue(local, now) {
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
	defer w.board.close()
	began := s.controller.Now()
	ended := sch.LastEnded(s.controller.ScheduleMemory(s.site, sch.Name), began)
	unread := w.checkOnBoard(ctx, ended)
	for unread != nil && s.controller.Now().Sub(began) < pollLimit { // this machine may have just started
		if err := wait.Sleep(ctx, schedule.RenewEvery); err != nil {
			return err
		}
		unread = w.checkOnBoard(ctx, ended)
	}
	local := s.controller.ScheduleMemory(s.site, sch.Name)
	if unread != nil {
		local.Success = w.checkFromMemory(local, unread)
	}
	local.Checked = began.UTC()
	err = s.controller.SaveScheduleMemory(s.site, sch.Name, local)
	if w.outbox.Due() {
		w.outbox.Flush(ctx)
	}
	return err
}

// checkOnBoard checks the last success, which updateAndNotify does on every update, and reports a run that overruns.
// ended is the due time whose window has just ended, or zero.
func (w *worker) checkOnBoard(ctx context.Context, ended time.Time) error {
	if err := w.refreshOutcome(ctx); err != nil {
		return err
	}
	return w.updateAndNotify(ctx, func(b *schedule.Board, now time.Time, post postFunc) error {
		w.reportOverrun(b.Entry(w.sch.Name), ended, now, post)
		return nil
	})
}

// checkFromMemory counts the lost runs from local state when the board cannot be read. It sends no ping, because
// another controller may reach the cluster and succeed.
func (w *worker) checkFromMemory(local schedule.Memory, cause error) schedule.Success {
	now := w.controller.Now()
	b := local.Board(w.sch.Name)
	count := w.sch.CountLost(b, local, now, schedule.SkipPlanned)
	if f := w.stalledFinding(w.sch, count, nil); f != nil && f.Accepted == "" && count.NeedsNotice(b.Entry(w.sch.Name), now) {
		count.Notified = now.UTC()
		m := w.stalledMessage(*f, now)
		m.Body += "\n" + transport.Explain(cause)
		w.postLocally(m)
	}
	return count
}

// reportOverrun posts that a run is still in progress at the end of its own window, or of the window of a later run.
// The later run gets its outcome when the schedule's process is free again; the outbox then drops the repeated message.
func (w *worker) reportOverrun(e *schedule.Entry, ended, now time.Time, post postFunc) {
	c := e.Claim
	if ended.IsZero() || !c.Live(now) || c.StartedBy != "" || w.sch.Drift {
		return
	}
	reason := "the run that was due " + w.sch.Stamp(c.Due) + " is still in progress on " + c.Controller
	pastDeadline := !c.Deadline.IsZero() && now.After(c.Deadline)
	switch {
	case !ended.After(c.Due):
		if pastDeadline {
			post(w.lateMessage(c.Due, "it is still in progress on "+c.Controller))
		}
	case w.sch.Blocked(e, ended) != "":
	case w.sch.Wave != nil && !pastDeadline: // the further start times of a wave are only chances to begin
	case w.sch.TooLate(ended, now):
		m := w.outcomeMessage(schedule.Outcome{Firing: schedule.Firing{Due: ended}, Status: schedule.LeftOut}, "")
		m.Body = w.sch.Runbook + " (due " + w.sch.Stamp(ended) + ") was left out: " + reason + ". See: " + w.command("schedule list")
		post(m)
	default:
		post(w.lateMessage(ended, reason))
	}
}
