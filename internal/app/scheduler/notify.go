package scheduler

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/runbooks"
)

// The scheduler reports in two ways. Notifications go through an outbox to the site's notify blocks. Pings go directly
// to a monitoring service, which raises an alarm if they stop.

// postFunc puts a message into the outbox of a board, and reports whether any block gets it.
type postFunc func(m notify.Message, only ...string) bool

// updateAndNotify applies change to the board. Messages that change posts are stored in the same write, so a decision
// never loses its message. They are logged now and sent by the next flush. If change records an outcome, the
// monitoring service gets a ping. Each update also checks whether the schedule has gone without success for too long.
func (w *worker) updateAndNotify(ctx context.Context, change func(b *schedule.Board, now time.Time, post postFunc) error) error {
	var posted []notify.Message
	var newOutcome *schedule.Outcome
	var check successCheck
	hasUnsent := false
	err := w.board.Update(ctx, func(b *schedule.Board, now time.Time) (err error) {
		posted, newOutcome = nil, nil // the update is repeated after a conflict
		entry := b.Entry(w.sch.Name)
		lastOutcomeDue := entry.Settled
		post := func(m notify.Message, only ...string) bool {
			items := w.outboxItems(m, only...)
			b.Outbox.Add(items...)
			posted = append(posted, m)
			return len(items) > 0
		}
		check, err = w.checkSuccess(b, now, post, func() error { return change(b, now, post) })
		hasUnsent = len(b.Outbox.Waiting) > 0
		if entry.Settled.After(lastOutcomeDue) {
			newOutcome = &entry.History[len(entry.History)-1]
		}
		return err
	})
	if hasUnsent {
		w.outbox.Watch()
	}
	if err != nil {
		return err
	}
	w.rememberCheck(w.sch.Name, check)
	for _, m := range posted {
		w.controller.View.Info(m.Subject + "\n" + m.Body)
	}
	if newOutcome != nil {
		w.ping(ctx, w.pingSignal(*newOutcome, posted, check), Status{Schedule: w.sch}.Describe(*newOutcome))
	} else if check.notified {
		w.ping(ctx, notify.PingFailure, check.problem)
	}
	return nil
}

// pingSignal returns the ping for an outcome. A skipped run counts as a success if nothing needs the user's attention.
func (w *worker) pingSignal(outcome schedule.Outcome, posted []notify.Message, check successCheck) string {
	alerted := slices.ContainsFunc(posted, func(m notify.Message) bool { return m.Event == event.MomentAttention })
	onHold := w.skippedByWave != nil && w.skippedByWave.Held() // a hold counts on every run, although it is notified once
	needsAttention := alerted || onHold || check.problem != ""
	if outcome.Succeeded() || (outcome.Status == event.Skipped && !needsAttention) {
		return notify.PingSuccess
	}
	return notify.PingFailure
}

// ping signals the schedule's monitoring service, if it has one. A failed ping is not queued: a late ping would be
// wrong, and the service raises an alarm for a missing ping.
func (w *worker) ping(ctx context.Context, signal, text string) {
	i := slices.IndexFunc(w.doc.Schedules, func(d runbooks.Schedule) bool { return d.Name == w.sch.Name })
	if i < 0 || w.doc.Schedules[i].Ping == nil {
		return
	}
	if w.site.Lab {
		text = "[lab] " + text
	}
	if err := w.controller.Ping(ctx, *w.doc.Schedules[i].Ping, signal, text); err != nil {
		w.controller.View.Warn(fmt.Sprintf("schedule %s: its monitoring service was not notified of the %s: %v", w.sch.Name, signal, err))
	}
}

// postLocally logs a message and puts it into this machine's outbox, for when the board cannot be written.
func (w *worker) postLocally(m notify.Message) {
	w.controller.View.Info(m.Subject + "\n" + m.Body)
	w.outbox.Post(w.outboxItems(m)...)
}

// outboxItems addresses a message to the notify blocks named in only, or else to those that subscribe to its event.
func (w *worker) outboxItems(m notify.Message, only ...string) []outbox.Item {
	if w.site.Lab {
		m.Subject = "[lab] " + m.Subject
	}
	if _, err := w.findSchedule(w.sch.Name); err == nil { // internal jobs and removed schedules have no page
		m.Schedule = w.sch.Name
	}
	to := notify.Recipients(w.outbox.Targets, m.Event)
	if len(only) > 0 {
		to = notify.Approvers(w.outbox.Targets, only)
	}
	return w.outbox.Items(m, to)
}
