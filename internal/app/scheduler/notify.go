package scheduler

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/runbooks"
)

// The scheduler reports in two ways. Notifications go through an outbox to the site's notify blocks, and an internal job
// retries those that were not delivered. Pings go directly to a monitoring service when a run starts or ends. That service
// raises an alarm for a failure, and also if the pings stop, so it notices a dead controller too.

// postFunc puts a message into the outbox of a board, and reports whether it has any recipient. The recipients are the
// notify blocks named in onlyTo, or else those that subscribe to the message's event.
type postFunc func(m notify.Message, onlyTo ...string) bool

// boardChange edits the board, and calls post for each notification about that edit.
type boardChange func(b *schedule.Board, now time.Time, post postFunc) error

// boardNews is what one update of the board leaves to report.
type boardNews struct {
	posted     []notify.Message
	newOutcome *schedule.Outcome // nil unless the update has recorded how a run ended
	stallCheck stallCheck        // says whether the schedule has gone without success for too long
	hasUnsent  bool              // the board's outbox is not empty
}

// updateAndNotify applies change to the board. Its messages are stored in the same write, so a decision never loses
// its message. They are logged now, and sent by the outbox later. The monitoring service gets a ping if a run has
// ended, or if the schedule is reported as stalled.
func (w *worker) updateAndNotify(ctx context.Context, change boardChange) error {
	// Update repeats its function after a conflict. Only the news of the last try is reported.
	var news boardNews
	err := w.board.Update(ctx, func(b *schedule.Board, now time.Time) (err error) {
		news, err = w.applyBoardChange(b, now, change)
		return err
	})
	if news.hasUnsent {
		// Make the timer's next tick look for the unsent messages.
		w.outbox.Watch()
	}
	if err != nil {
		return err
	}
	// Keep a copy of the schedule's state on this machine, for when the board cannot be read.
	w.updateMemory(w.sch.Name, news.stallCheck.count, news.stallCheck.pause)
	for _, m := range news.posted {
		w.controller.View.Info(m.Subject + "\n" + m.Body)
	}
	if outcome := news.newOutcome; outcome != nil {
		w.pingOutcome(ctx, *outcome, news)
	} else if news.stallCheck.notified {
		w.ping(ctx, notify.PingFailure, news.stallCheck.problem)
	}
	return nil
}

// applyBoardChange edits b without storing it. It also counts the lost runs, which are those due since the schedule's last
// success. It counts before the change to catch up on earlier runs, and afterwards to see whether the schedule is stalled.
func (w *worker) applyBoardChange(b *schedule.Board, now time.Time, change boardChange) (news boardNews, err error) {
	entry := b.Entry(w.sch.Name)
	settledBefore := entry.Settled // the due time of the newest run that has an outcome
	post := func(m notify.Message, onlyTo ...string) bool {
		items := w.outboxItems(m, onlyTo...)
		b.Outbox.Add(items...)
		news.posted = append(news.posted, m)
		return len(items) > 0
	}
	countsLostRuns := w.hasSchedule(w.sch.Name, w.sch.Cluster) && w.sch.Enabled // false for internal jobs and removed schedules
	var memory schedule.Memory
	if countsLostRuns {
		memory = w.controller.ScheduleMemory(w.siteRequest, w.sch.Name)
		countEarlierRuns(b, w.sch, memory, now)
	}
	err = change(b, now, post)
	if countsLostRuns && err == nil {
		news.stallCheck = w.checkStalled(b, memory, now, post)
	}
	news.hasUnsent = len(b.Outbox.Waiting) > 0
	if entry.Settled.After(settledBefore) {
		news.newOutcome = &entry.History[len(entry.History)-1]
	}
	return news, err
}

// postLocally logs a message and puts it into this machine's outbox, for when the board cannot be written.
func (w *jobWorker) postLocally(m notify.Message) {
	w.controller.View.Info(m.Subject + "\n" + m.Body)
	w.outbox.Post(w.outboxItems(m)...)
}

// outboxItems addresses a message to its recipients, as described at postFunc.
func (w *jobWorker) outboxItems(m notify.Message, onlyTo ...string) []outbox.Item {
	if w.siteRequest.Lab {
		m.Subject = "[lab] " + m.Subject
	}
	if _, err := w.findSchedule(w.name); err == nil { // internal jobs and removed schedules have no web page to link to
		m.Schedule = w.name
	}
	to := notify.Recipients(w.outbox.Targets, m.Event)
	if len(onlyTo) > 0 {
		to = notify.Approvers(w.outbox.Targets, onlyTo)
	}
	return w.outbox.Items(m, to)
}

func (s *Scheduler) isOutboxDue(j job) bool {
	return s.controller.Outbox(s.doc, s.siteRequest, j.cluster, nil).Due()
}

func (w *jobWorker) flushIfDue(ctx context.Context) {
	if w.outbox.Due() {
		w.outbox.Flush(ctx)
	}
}

// Flush sends the messages of a site that are due, for a caller that does not tick. With none due it reads no secret and
// connects to nothing.
func Flush(ctx context.Context, c *controller.Controller, site controller.Request) error {
	s, err := Load(ctx, c, site)
	if err != nil {
		return err
	}
	due := lists.Filter(s.boardJobs(kindOutbox), s.isOutboxDue)
	if len(due) == 0 {
		return nil
	}
	if s, err = OpenOrOffline(ctx, c, site); err != nil {
		return err
	}
	for _, j := range due {
		w := s.newJobWorker(j.name, j.cluster)
		w.outbox.Flush(ctx)
		w.board.Close()
	}
	return s.Close()
}

// ping signals the schedule's monitoring service, if it has one. A failed ping is not queued: a late ping would be
// wrong, and the service raises an alarm for a missing ping.
func (w *worker) ping(ctx context.Context, signal, text string) {
	url := w.pingURL()
	if url == nil {
		return
	}
	if w.siteRequest.Lab {
		if !notify.PingsThisMachine(*url) { // a success would hide that the real controller is dead
			w.controller.View.Info(fmt.Sprintf("schedule %s: the lab does not send the ping for the %s", w.sch.Name, signal))
			return
		}
		text = "[lab] " + text
	}
	if err := w.controller.Ping(ctx, *url, signal, text); err != nil {
		w.controller.View.Warn(fmt.Sprintf("schedule %s: its monitoring service was not notified of the %s: %v", w.sch.Name, signal, err))
	}
}

// pingOutcome withholds a success while a guest is down. A run that has drained no node does not check that itself.
func (w *worker) pingOutcome(ctx context.Context, outcome schedule.Outcome, news boardNews) {
	signal, text := w.pingSignal(outcome, news.posted, news.stallCheck), Status{Schedule: w.sch}.Describe(outcome)
	if signal == notify.PingSuccess && w.pingURL() != nil {
		if down := w.controller.DescribeGuestsDown(ctx, w.net, w.doc, w.Request(w.sch), !outcome.Succeeded()); down != "" {
			signal, text = notify.PingFailure, down+"; "+text
		}
	}
	w.ping(ctx, signal, text)
}

func (w *worker) pingURL() *secret.String {
	return lists.First(w.doc.Schedules, func(d runbooks.Schedule) bool { return d.Name == w.sch.Name }).Ping
}

// pingSignal returns the ping for an outcome. A skipped run counts as a success if nothing needs the user's attention.
func (w *worker) pingSignal(outcome schedule.Outcome, posted []notify.Message, check stallCheck) string {
	alerted := slices.ContainsFunc(posted, func(m notify.Message) bool { return m.Event == event.MomentAttention })
	// A hold in the waves lasts until a person acts. It is notified only once, but fails the ping of every skipped run.
	onHold := w.skippedByWave != nil && w.skippedByWave.Held()
	stalled := check.problem != "" // too many runs in a row have not succeeded
	needsAttention := alerted || onHold || stalled
	if outcome.Succeeded() || (outcome.Status == event.Skipped && !needsAttention) {
		return notify.PingSuccess
	}
	return notify.PingFailure
}
