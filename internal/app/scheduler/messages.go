package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/runbooks"
)

// command formats a pxrun command line with the flags that select the site.
func (s *Scheduler) command(words ...string) string {
	return "pxrun " + strings.Join(words, " ") + s.controller.Hint(s.site)
}

func onClusterSuffix(cluster string) string {
	if cluster == "" {
		return ""
	}
	return " on " + cluster
}

func (w *worker) subject(what string) string {
	return "pxrun: schedule " + w.sch.Name + onClusterSuffix(w.sch.Cluster) + " " + what
}

// messageIDPrefix returns the prefix of the IDs of all messages about a scheduled run.
func (w *worker) messageIDPrefix(due time.Time) string {
	return fmt.Sprintf("%s/%d", w.sch.Name, due.Unix())
}

// outboxItems addresses a message to the notify blocks named in only, or else to those that subscribe to its event.
func (w *worker) outboxItems(m notify.Message, only ...string) []outbox.Item {
	if w.site.Lab {
		m.Subject = "[lab] " + m.Subject
	}
	if _, err := w.findSchedule(w.sch.Name); err == nil { // internal jobs and removed schedules have no page
		m.Schedule = w.sch.Name
	}
	to := notify.Recipients(w.outbox.Targets, m.Moment)
	if len(only) > 0 {
		to = notify.Approvers(w.outbox.Targets, only)
	}
	return w.outbox.Items(m, to)
}

// postFunc puts a message into the outbox of a board, and reports whether any block gets it.
type postFunc func(m notify.Message, only ...string) bool

// updateAndNotify applies change to the board. Messages that change posts are stored in the same write, so a decision
// never loses its message. They are logged now and sent by the next flush. If change records an outcome, the
// monitoring service gets a ping.
func (w *worker) updateAndNotify(ctx context.Context, change func(b *schedule.Board, now time.Time, post postFunc) error) error {
	var posted []notify.Message
	var settled *schedule.Outcome
	var check successCheck
	waiting := false
	err := w.board.update(ctx, func(b *schedule.Board, now time.Time) (err error) {
		posted, settled = nil, nil
		e := b.Entry(w.sch.Name)
		defer func(before time.Time) {
			waiting = len(b.Outbox.Waiting) > 0
			if e.Settled.After(before) {
				settled = &e.History[len(e.History)-1]
			}
		}(e.Settled)
		post := func(m notify.Message, only ...string) bool {
			items := w.outboxItems(m, only...)
			b.Outbox.Add(items...)
			posted = append(posted, m)
			return len(items) > 0
		}
		check, err = w.checkSuccess(b, now, post, func() error { return change(b, now, post) })
		return err
	})
	if waiting {
		w.outbox.Watch()
	}
	if err != nil {
		return err
	}
	w.rememberCheck(w.sch.Name, check)
	for _, m := range posted {
		w.controller.View.Info(m.Subject + "\n" + m.Body)
	}
	if settled != nil {
		signal := notify.PingFailure
		trouble := slices.ContainsFunc(posted, func(m notify.Message) bool { return m.Moment == event.MomentAttention })
		trouble = trouble || (w.skippedByWave != nil && w.skippedByWave.Held()) // a hold counts on every run, although it is notified once
		harmlessSkip := settled.Status == event.Skipped && !trouble && check.problem == ""
		if settled.Succeeded() || harmlessSkip {
			signal = notify.PingSuccess
		}
		w.ping(ctx, signal, Status{Schedule: w.sch}.Describe(*settled))
	} else if check.notified {
		w.ping(ctx, notify.PingFailure, check.problem)
	}
	return nil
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

// requestApproval posts the request for an approval.
func (w *worker) requestApproval(e *schedule.Entry, changed string, post postFunc) {
	q := e.Question
	name, what := cmp.Or(w.sch.Family, w.sch.Name), w.sch.Terms()
	if w.sch.Wave != nil {
		what += ", followed by the later waves,"
	}
	approve := w.command("schedule approve", name)
	body := fmt.Sprintf("%s is due %s. To approve it: %s\nIf nobody answers by %s, the run is skipped.\nTo see the plan: %s\nTo reject it: %s --reject",
		what, w.sch.Stamp(q.Due), approve, w.sch.Stamp(q.Until), w.command("schedule plan", name), approve)
	if changed != "" {
		body += "\nThis request replaces the earlier request and its approval. Changed since then: " + changed
	}
	if n := len(e.History); n > 0 {
		body += "\nThe previous run: " + Status{Schedule: w.sch}.Describe(e.History[n-1])
	}
	m := notify.Message{
		ID:     fmt.Sprintf("%s%s/%d", schedule.QuestionPrefix, w.messageIDPrefix(q.Due), w.controller.Now().Unix()), // it may be asked anew
		Moment: event.MomentPaused, Subject: w.subject("needs an approval"), Body: body, Expires: q.Until,
	}
	if post(m, w.sch.Approval.Ask...) {
		q.Message = m.ID
	}
}

// outcomeMessage builds the notification for an outcome that no run has reported. moment is the notification event; ""
// selects it by the status.
func (w *worker) outcomeMessage(o schedule.Outcome, moment string) notify.Message {
	what, usual := "ended with status "+string(o.Status), string(event.Failed)
	switch {
	case o.Status == event.Skipped:
		what, usual = "was skipped", event.MomentSkipped
	case slices.Contains([]event.Status{schedule.Missed, schedule.LeftOut}, o.Status):
		what, usual = "was "+string(o.Status), event.MomentMissed
	}
	body := fmt.Sprintf("%s (due %s) %s", cmp.Or(w.sch.Runbook, "The run"), w.sch.Stamp(o.Due), what)
	if o.Reason != "" {
		body += ": " + strings.TrimSuffix(oneLine(o.Reason), ".")
	}
	if o.Run == "" {
		what += ", nothing was changed"
		switch {
		case moment == event.MomentAttention && w.afterHold.Cause != schedule.NoHold:
			body += ".\n" + w.controller.Secrets.Redact(strings.Join(w.Advice(nil, w.afterHold), "\n"))
		case o.Status == event.Skipped:
			body += ". To run it anyway: " + w.command("schedule run", w.sch.Name, "--force")
		case w.removalReason == "":
			body += ". To run it now: " + w.command("schedule run", w.sch.Name)
		}
	} else {
		what += ", resume it"
		body += fmt.Sprintf(". To finish the run: %s\nA node may be out of service. See: %s", w.command("resume", o.Run), w.command("runs show", o.Run))
	}
	if next := w.sch.Next(w.controller.Now()); !next.IsZero() {
		body += "\nThe next run is " + w.sch.Stamp(next) + "."
	}
	return notify.Message{
		ID: w.messageIDPrefix(o.Due) + "/" + string(o.Status), Moment: cmp.Or(moment, usual), Run: o.Run, Subject: w.subject(what), Body: body,
	}
}

// reportUnknown reports, once, a scheduled run that is due while this controller cannot read the board.
func (w *worker) reportUnknown(due time.Time, cause error) {
	if _, free := w.sch.Blackout.Covers(due); free {
		return
	}
	body := fmt.Sprintf("%s could not reach the cluster to run %s (due %s). To see whether another controller ran it: %s\n%s",
		w.controller.Owner, w.sch.Runbook, w.sch.Stamp(due), w.command("schedule list"), transport.Explain(cause))
	if end := w.sch.LatestStart(due); w.controller.Now().Before(end) {
		body += "\nThe run can still start if the cluster is reachable before " + w.sch.Stamp(end) + "."
	}
	w.postLocally(notify.Message{
		ID: w.messageIDPrefix(due) + "/unknown", Moment: event.MomentMissed, Subject: w.subject("may have been missed, check the cluster"), Body: body,
	})
}

// late is the message for a scheduled run whose window has passed, and that may still be started or taken over.
func (w *worker) lateMessage(due time.Time, reason string) notify.Message {
	body := fmt.Sprintf("%s (due %s) did not finish within its time window: %s. See: %s",
		w.sch.Runbook, w.sch.Stamp(due), strings.TrimSuffix(oneLine(reason), "."), w.command("schedule list"))
	return notify.Message{ID: w.messageIDPrefix(due) + "/late", Moment: event.MomentMissed, Subject: w.subject("is late"), Body: body}
}

func (w *worker) conflictMessage(due time.Time, c schedule.Conflict) notify.Message {
	return notify.Message{
		ID: w.messageIDPrefix(due) + "/differs", Moment: event.MomentAttention, Subject: w.subject("differs between controllers, give all controllers the same files"),
		Body: "Any controller may start the next run, and that controller uses its own files.\n" + c.Text,
	}
}

func (w *worker) takeoverMessage(dead schedule.Claim) notify.Message {
	body := fmt.Sprintf("%s stopped during %s, and %s has taken over the run. The cluster needs no action. Check the controller that stopped.",
		dead.Controller, w.sch.Runbook, w.controller.Owner)
	if dead.HandedOver {
		body = fmt.Sprintf("%s shut down during %s, and %s has taken over the run. No action needed.", dead.Controller, w.sch.Runbook, w.controller.Owner)
	}
	if dead.Failure != "" {
		body = fmt.Sprintf("%s could not resume %s, and %s is trying again. Cause: %s", dead.Controller, w.sch.Runbook, w.controller.Owner, dead.Failure)
	}
	id := fmt.Sprintf("%s/takeover/%s", w.messageIDPrefix(dead.Due), dead.Token)
	return notify.Message{ID: id, Moment: event.MomentTakeover, Subject: w.subject("was taken over"), Body: body}
}
