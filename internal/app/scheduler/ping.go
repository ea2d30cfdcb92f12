package scheduler

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/runbooks"
)

// A schedule may name a monitoring service, which gets a ping when a run starts or ends. The service raises an alarm
// for a failure ping, and also if the pings stop, so it notices a dead controller too.

// ping signals the schedule's monitoring service, if it has one. A failed ping is not queued: a late ping would be
// wrong, and the service raises an alarm for a missing ping.
func (w *worker) ping(ctx context.Context, signal, text string) {
	i := slices.IndexFunc(w.doc.Schedules, func(d runbooks.Schedule) bool { return d.Name == w.sch.Name })
	if i < 0 || w.doc.Schedules[i].Ping == nil {
		return
	}
	if w.siteRequest.Lab {
		text = "[lab] " + text
	}
	if err := w.controller.Ping(ctx, *w.doc.Schedules[i].Ping, signal, text); err != nil {
		w.controller.View.Warn(fmt.Sprintf("schedule %s: its monitoring service was not notified of the %s: %v", w.sch.Name, signal, err))
	}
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
