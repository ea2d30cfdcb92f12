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
		// Adopt edits of the schedule. A new count starts slightly in the past, to include a run that is due this minute.
		memory := d.Remember(old, now.Add(-firstLookBack))
		if memory != old {
			err = errors.Join(err, s.controller.SaveScheduleMemory(s.siteRequest, d.Name, memory))
		}
		var noBoardEntry *schedule.Entry
		if stalled := s.stalledFinding(d.Schedule, memory.Success, noBoardEntry); stalled != nil && stalled.Accepted != "" {
			memory.Notified = now // not saved: it only keeps CheckDue from reminding of an accepted problem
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
	endedWindowDue := sch.LastEnded(s.controller.ScheduleMemory(s.siteRequest, sch.Name), began)
	boardErr := w.checkOnBoard(ctx, endedWindowDue)
	for boardErr != nil && s.controller.Now().Sub(began) < pollLimit { // this machine may have just started
		if err := wait.Sleep(ctx, schedule.RenewEvery); err != nil {
			return err
		}
		boardErr = w.checkOnBoard(ctx, endedWindowDue)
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
// overruns. endedWindowDue is the due time whose window has just ended, or zero.
func (w *worker) checkOnBoard(ctx context.Context, endedWindowDue time.Time) error {
	if err := w.refreshOutcome(ctx); err != nil {
		return err
	}
	return w.updateAndNotify(ctx, func(b *schedule.Board, now time.Time, post postFunc) error {
		w.reportOverrun(b.Entry(w.sch.Name), endedWindowDue, now, post)
		return nil
	})
}

// checkFromMemory counts the lost runs from local state when the board cannot be read. It does not alert the
// monitoring service (the schedule's ping URL), because another controller may reach the cluster and succeed.
func (w *worker) checkFromMemory(memory schedule.Memory, cause error) (lostRuns schedule.Success) {
	now := w.controller.Now()
	b := memory.Board(w.sch.Name)
	count := w.sch.CountLost(b, memory, now, schedule.SkipPlanned) // a skip of unknown cause does not count
	if stalled := w.stalledFinding(w.sch, count, nil); isUnaccepted(stalled) && count.NeedsNotice(b.Entry(w.sch.Name), now) {
		count.Notified = now.UTC()
		m := w.stalledMessage(*stalled, now)
		m.Body += "\n" + transport.Explain(cause)
		w.postLocally(m)
	}
	return count
}

// reportOverrun posts that a run is still in progress at the end of a window. For example, Monday's run hangs. At the end
// of Monday's window it is reported as late, and at the end of Tuesday's window, Tuesday's run is reported as left out.
// The schedule's own process later posts that message too, with the same ID, so it is sent only once.
func (w *worker) reportOverrun(e *schedule.Entry, endedWindowDue, now time.Time, post postFunc) {
	claim := e.Claim
	runsUnattended := claim.Live(now) && startedByTimer(*claim)
	windowJustEnded := !endedWindowDue.IsZero()
	if !windowJustEnded || !runsUnattended || w.sch.Drift { // a drift check changes nothing, so it may overrun
		return
	}
	reason := "the run that was due " + w.sch.Stamp(claim.Due) + " is still in progress on " + claim.Controller
	pastDeadline := !claim.Deadline.IsZero() && now.After(claim.Deadline)
	switch {
	case !endedWindowDue.After(claim.Due): // the run's own window has ended
		if pastDeadline {
			post(w.lateMessage(claim.Due, "it is still in progress on "+claim.Controller))
		}
	case w.sch.Blocked(e, endedWindowDue) != "": // the later run would not have started anyway
	case w.sch.Wave != nil && !pastDeadline: // a wave has many start times for one upgrade, which is already running
	case w.sch.TooLate(endedWindowDue, now):
		m := w.outcomeMessage(schedule.Outcome{Firing: schedule.Firing{Due: endedWindowDue}, Status: schedule.LeftOut}, eventByStatus)
		m.Body = w.sch.Runbook + " (due " + w.sch.Stamp(endedWindowDue) + ") was left out: " + reason + ". See: " + w.command("schedule list")
		post(m)
	default:
		post(w.lateMessage(endedWindowDue, reason))
	}
}
