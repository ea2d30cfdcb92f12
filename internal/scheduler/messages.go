package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/notify"
	"github.com/pxrun/pxrun/internal/schedule"
	"github.com/pxrun/pxrun/internal/transport"
)

// command is a command line that works on the site.
func (s *Scheduler) command(words ...string) string {
	return "pxrun " + strings.Join(words, " ") + s.c.Hint(s.site)
}

func on(cluster string) string {
	if cluster == "" {
		return ""
	}
	return " on " + cluster
}

func (w *worker) subject(what string) string {
	return "pxrun: schedule " + w.sch.Name + on(w.sch.Cluster) + " " + what
}

// send logs a message and sends it. It reports whether that succeeded.
func (w *worker) send(ctx context.Context, m notify.Message, only ...string) bool {
	if w.site.Lab {
		m.Subject = "[lab] " + m.Subject
	}
	w.c.View.Info(m.Subject + "\n" + m.Body)
	err := w.c.Notify(ctx, w.doc, m, only...)
	if err != nil {
		w.c.View.Warn(err.Error())
	}
	return err == nil
}

// ask sends the request for an approval.
func (w *worker) ask(ctx context.Context, q schedule.Question) error {
	approve := w.command("schedule approve", w.sch.Name)
	body := fmt.Sprintf("%s is due %s. To approve it: %s\nWithout an answer by %s it is skipped.\nTo see the plan: %s\nTo reject it: %s --reject",
		w.sch.Runbook, w.sch.Stamp(q.Due), approve, w.sch.Stamp(q.Until), w.command("schedule plan", w.sch.Name), approve)
	if !w.send(ctx, notify.Message{Moment: event.MomentPaused, Subject: w.subject("needs an approval"), Body: body}, w.sch.Approval.Ask...) {
		return errors.New("the request for an approval did not reach everybody")
	}
	return w.board.update(ctx, func(b *schedule.Board, _ time.Time) error {
		if open := b.Entry(w.sch.Name).Question; open != nil && open.Due.Equal(q.Due) {
			open.Resend = time.Time{}
		}
		return nil
	})
}

// report tells of an outcome that no run has told of. moment may be "" for that of its status.
func (w *worker) report(ctx context.Context, o schedule.Outcome, moment string) {
	what, usual := "ended as "+string(o.Status), string(event.Failed)
	switch {
	case o.Status == event.Skipped:
		what, usual = "was skipped", event.MomentSkipped
	case slices.Contains([]event.Status{schedule.Missed, schedule.LeftOut}, o.Status):
		what, usual = "was "+string(o.Status), event.MomentMissed
	}
	body := fmt.Sprintf("%s of %s %s", w.sch.Runbook, w.sch.Stamp(o.Due), what)
	if o.Reason != "" {
		body += ": " + strings.TrimSuffix(oneLine(o.Reason), ".")
	}
	if o.Run == "" {
		what += ", nothing was changed"
		if o.Status == event.Skipped {
			body += ". To run it anyway: " + w.command("schedule run", w.sch.Name, "--force")
		} else {
			body += ". To run it now: " + w.command("schedule run", w.sch.Name)
		}
	} else {
		what += ", resume it"
		body += fmt.Sprintf(". To finish it: %s\nA node may be out of service. See: %s", w.command("resume", o.Run), w.command("runs show", o.Run))
	}
	if next := w.sch.Next(w.c.Now()); !next.IsZero() {
		body += "\nThe next firing is " + w.sch.Stamp(next) + "."
	}
	w.send(ctx, notify.Message{Moment: cmp.Or(moment, usual), Subject: w.subject(what), Body: body})
}

// reportUnknown tells of a firing whose time has passed while this controller could not read the board.
func (w *worker) reportUnknown(ctx context.Context, due time.Time, cause error) {
	if _, free := w.sch.Blackout.Covers(due); free {
		return
	}
	body := fmt.Sprintf("%s could not reach the cluster for %s of %s. To see whether another controller ran it: %s\n%s",
		w.c.Owner, w.sch.Runbook, w.sch.Stamp(due), w.command("schedule list"), transport.Explain(cause))
	w.send(ctx, notify.Message{Moment: event.MomentMissed, Subject: w.subject("may have been missed, check the cluster"), Body: body})
}

func (w *worker) reportTakeover(ctx context.Context, dead schedule.Claim) {
	body := fmt.Sprintf("%s stopped during %s, and %s goes on with it. The cluster needs nothing; check the controller that stopped.", dead.Controller, w.sch.Runbook, w.c.Owner)
	w.send(ctx, notify.Message{Moment: event.MomentTakeover, Subject: w.subject("was taken over"), Body: body})
}
