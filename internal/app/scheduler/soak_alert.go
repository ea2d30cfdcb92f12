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

// The soak monitor (soak_monitor.go) checks an upgraded cluster every minute while other clusters wait for it. This
// file notifies the user when the monitor finds a fault: the cluster is unreachable, or has an incident such as a
// crashed guest. The alert says that the next cluster is on hold, and how to continue. The monitor's state remembers
// the alert between checks.
//
// Suppose that the cluster "test" was upgraded, and "prod" is next. Then w is the worker of test, soaking is what the monitor
// has read from test, and waiting is a worker for prod.

// updateSoakAlert notifies the first fault of a soak. If that fault may be temporary, it also notifies the first permanent
// one, such as a crash. A guest that keeps crashing thus causes only one message.
func (w *worker) updateSoakAlert(ctx context.Context, soaking schedule.Member, state *soakMonitorState) {
	alerted := state.AlertID != ""
	becamePermanent := hasPermanentFault(soaking) && !state.AlertIsPermanent
	switch {
	case !hasFault(soaking):
		w.clearSoakAlert(ctx, state)
	case !alerted, becamePermanent:
		w.sendSoakAlert(ctx, soaking, state)
	}
}

// sendSoakAlert posts the alert on the board of the first waiting cluster, because the soaking cluster may be down.
func (w *worker) sendSoakAlert(ctx context.Context, soaking schedule.Member, state *soakMonitorState) {
	waiting := w.newWorker(w.awaitingSoak(w.sch)[0], nil)
	defer waiting.board.Close()
	hold := schedule.IncidentHold(soaking.Cluster, soaking.Incidents)
	if soaking.ReadError != "" {
		hold = schedule.UnreadableHold(soaking.Cluster)
	}
	hold.Blocker = w.sch
	hold.Blocked = waiting.sch
	// updateAndNotify, below, also counts the waiting schedule's unsuccessful runs. Its classifySkip needs skippedByWave to
	// decide whether a run that the waves have skipped counts.
	if waiting.sch.Wave != nil {
		waiting.skippedByWave = &waveSkip{Admission: schedule.Admission{Hold: hold}, rollout: schedule.Rollout{soaking}}
	}
	message := soakAlert(waiting, soaking, hold)
	message.ID = soakAlertID(hold)
	err := waiting.updateAndNotify(ctx, func(b *schedule.Board, _ time.Time, post postFunc) error {
		history := b.Entry(waiting.sch.Name).History
		reportedByLastRun := len(history) > 0 && history[len(history)-1].Reason == hold.Reason
		if !reportedByLastRun {
			post(message)
		}
		return nil
	})
	if err != nil {
		waiting.postLocally(message)
	}
	waiting.outbox.Flush(ctx)
	state.AlertID = message.ID
	state.AlertSchedule = waiting.sch.Name
	state.AlertIsPermanent = hasPermanentFault(soaking)
}

// soakAlert builds the message that the schedule of waiting is on hold because of the soaking cluster.
func soakAlert(waiting *worker, soaking schedule.Member, hold schedule.Hold) notify.Message {
	r := schedule.Rollout{soaking}
	if waiting.sch.Wave != nil {
		return waiting.heldMessage(schedule.Outcome{Reason: hold.Reason}, r, hold)
	}
	lines := append([]string{"Schedule " + waiting.sch.Name + " is on hold: " + hold.Reason + "."}, waiting.Advice(r, hold)...)
	body := waiting.controller.Secrets.Redact(strings.Join(lines, "\n"))
	return notify.Message{Event: event.MomentAttention, Subject: waiting.subject("is on hold"), Body: body}
}

// clearSoakAlert removes the alert of a fault that is over from the sent messages, so that the fault is notified again
// if it returns.
func (w *worker) clearSoakAlert(ctx context.Context, state *soakMonitorState) {
	if state.AlertID == "" {
		return
	}
	if sch, err := w.findSchedule(state.AlertSchedule); err == nil {
		st := w.openBoard(sch.Cluster)
		defer st.Close()
		_ = st.Update(ctx, func(b *schedule.Board, _ time.Time) error { // an error only suppresses a second alert for the same fault
			// Sent has a key "ID TARGET" for each target that has received a message.
			maps.DeleteFunc(b.Outbox.Sent, func(key string, _ time.Time) bool { return strings.HasPrefix(key, state.AlertID+" ") })
			return nil
		})
	}
	state.AlertID = ""
}

// soakAlertID returns the message ID for a hold. All controllers and later scheduled runs compute the same ID, so the
// hold is notified once.
func soakAlertID(h schedule.Hold) string {
	return fmt.Sprintf("%s%s/%.8x", kindMonitor, h.Blocker.Name, sha256.Sum256([]byte(h.Reason)))
}

// hasMessage reports whether a message was delivered or waits in the board's outbox.
func hasMessage(b *schedule.Board, id string) bool {
	return b.Outbox.Reached(id) || slices.ContainsFunc(b.Outbox.Waiting, func(i outbox.Item) bool { return i.ID == id })
}
