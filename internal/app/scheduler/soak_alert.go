package scheduler

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/app/schedule"
)

// soakAlertID returns the message ID for a hold. All controllers and later scheduled runs compute the same ID, so the
// hold is notified once.
func soakAlertID(h schedule.Hold) string {
	return fmt.Sprintf("%s%s/%.8x", monitorPrefix, h.By.Name, sha256.Sum256([]byte(h.Reason)))
}

func hasMessage(b *schedule.Board, id string) bool {
	return b.Outbox.Reached(id) || slices.ContainsFunc(b.Outbox.Waiting, func(i outbox.Item) bool { return i.ID == id })
}

// updateSoakAlert notifies the first fault of a soak, and the first permanent fault. A crash loop thus sends one
// message.
func (w *worker) updateSoakAlert(ctx context.Context, m schedule.Member, state *soakMonitorState) {
	switch {
	case !hasFault(m):
		w.clearSoakAlert(ctx, state)
	case state.Message == "", hasPermanentFault(m) && !state.Final:
		w.sendSoakAlert(ctx, m, state)
	}
}

// sendSoakAlert posts the alert on the board of the first waiting cluster, because the soaking cluster may be down.
func (w *worker) sendSoakAlert(ctx context.Context, m schedule.Member, state *soakMonitorState) {
	next := w.newWorker(w.awaitingSoak(w.sch)[0], nil)
	defer next.board.close()
	hold := schedule.IncidentsOf(m.Cluster, m.Incidents)
	if m.Unread != "" {
		hold = schedule.UnreadableHold(m.Cluster)
	}
	hold.By = w.sch
	hold.Of = next.sch
	message := next.soakAlert(m, hold)
	message.ID = soakAlertID(hold)
	err := next.updateAndNotify(ctx, func(b *schedule.Board, _ time.Time, post postFunc) error {
		history := b.Entry(next.sch.Name).History
		if len(history) == 0 || history[len(history)-1].Reason != hold.Reason { // else a scheduled run has reported it
			post(message)
		}
		return nil
	})
	if err != nil {
		next.postLocally(message)
	}
	next.outbox.Flush(ctx)
	state.Message = message.ID
	state.Board = next.sch.Name
	state.Final = hasPermanentFault(m)
}

// soakAlert is the message of a hold on the worker's schedule.
func (w *worker) soakAlert(soaking schedule.Member, hold schedule.Hold) notify.Message {
	r := schedule.Rollout{soaking}
	if w.sch.Wave != nil {
		w.skippedByWave = &waveSkip{Turn: schedule.Turn{Hold: hold}, rollout: r}
		return w.heldMessage(schedule.Outcome{Reason: hold.Reason})
	}
	lines := append([]string{"Schedule " + w.sch.Name + " is on hold: " + hold.Reason + "."}, w.Advice(r, hold)...)
	return notify.Message{Moment: event.MomentAttention, Subject: w.subject("is on hold"), Body: w.controller.Secrets.Redact(strings.Join(lines, "\n"))}
}

// clearSoakAlert forgets the message of a fault that is over, so that its return is notified.
func (w *worker) clearSoakAlert(ctx context.Context, state *soakMonitorState) {
	if state.Message == "" {
		return
	}
	if sch, err := w.findSchedule(state.Board); err == nil {
		st := w.openBoard(sch.Cluster)
		defer st.close()
		_ = st.update(ctx, func(b *schedule.Board, _ time.Time) error { // an error only suppresses a second alert for the same fault
			maps.DeleteFunc(b.Outbox.Sent, func(key string, _ time.Time) bool { return strings.HasPrefix(key, state.Message+" ") })
			return nil
		})
	}
	state.Message = ""
}
