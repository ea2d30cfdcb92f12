package scheduler

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/runbooks"
)

// A soak can last for days, so the soak monitor checks the cluster at every tick. A fault is an unreachable cluster or an
// incident. When it is notified depends on its kind:
//
//   - a permanent fault: at once;
//   - a fault that may be temporary: if a second check confirms it;
//   - a routine fault, which healthy clusters also have briefly: once it has lasted for routineFor.
//
// Each tick is a new process, which calls monitorSoak and keeps its state in a local file, the job's cursor.
//
// The alert says that the next cluster is on hold, and how to continue. w is the worker of the upgraded cluster, and waiting is
// one for the next cluster.

const (
	// confirmAfter is the delay before a second check, which must confirm a fault that may be temporary.
	confirmAfter = 20 * time.Second
	// routineFor is how long a routine fault, such as a silent guest agent, is not notified.
	routineFor = 5 * time.Minute
)

// soakMonitorState is what the soak monitor stores between ticks.
type soakMonitorState struct {
	// Until is the end of the soak. It is stored in case the cluster becomes unreachable.
	Until time.Time `json:"until,omitzero"`
	// RoutineSince is since when every check has found a routine fault.
	RoutineSince time.Time `json:"routine_since,omitzero"`
	// These fields describe the last notification. AlertSchedule names the schedule whose board has it.
	AlertID          string `json:"message,omitempty"`
	AlertSchedule    string `json:"board,omitempty"`
	AlertIsPermanent bool   `json:"final,omitempty"`
}

// monitorSoak runs with every tick during a soak. Otherwise it runs hourly, for a soak that another machine has begun.
func (w *worker) monitorSoak(ctx context.Context, dir string, j job) error {
	progress, err := loadOrCreateCursor(dir, j, w.controller.Now())
	if err != nil {
		return err
	}
	began := w.controller.Now()
	cluster := w.checkSoak(ctx, &progress.Soak)
	mayBeTemporary := hasFault(cluster) && !hasPermanentFault(cluster)
	alreadyNotified := progress.Soak.AlertID != ""
	if mayBeTemporary && !alreadyNotified {
		if err := wait.Sleep(ctx, confirmAfter-w.controller.Now().Sub(began)); err != nil {
			return err
		}
		cluster = w.checkSoak(ctx, &progress.Soak)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	soaking := cluster.Now.Before(progress.Soak.Until)
	if soaking {
		w.updateSoakAlert(ctx, cluster, &progress.Soak)
	}
	pause := reviewEvery // about an hour
	if upgrading := cluster.Claim.Live(cluster.Now); soaking || upgrading {
		pause = pollInterval // the next tick
	}
	progress.NotBefore = w.controller.Now().Add(pause)
	return progress.save()
}

// checkSoak updates state, and returns the worker's cluster with its faults: ReadError says why it is unreachable, and
// Incidents has the others. Outside a soak it reads only the board, and finds no fault.
func (w *worker) checkSoak(ctx context.Context, state *soakMonitorState) schedule.Member {
	m := w.readMember(ctx)
	reachable := m.ReadError == ""
	if end := w.soakEnd(m); reachable && !end.Equal(state.Until) { // a soak has begun or was cut short
		w.clearSoakAlert(ctx, state)
		*state = soakMonitorState{Until: end}
	}
	if soaking := m.Now.Before(state.Until); !soaking {
		m.ReadError = "" // being unreachable is no fault now
		return m
	}
	if !reachable {
		return m
	}
	open, err := w.openIncidents(ctx, m)
	if err != nil {
		m.ReadError = oneLine(transport.Explain(err))
		return m
	}
	m.Incidents = state.dropBriefFaults(open, m.Now)
	return m
}

// dropBriefFaults updates RoutineSince, and omits the routine faults from open until they have lasted for routineFor.
func (state *soakMonitorState) dropBriefFaults(open []incident.Incident, now time.Time) []incident.Incident {
	if !slices.ContainsFunc(open, incident.Incident.Routine) {
		state.RoutineSince = time.Time{}
	} else if state.RoutineSince.IsZero() {
		state.RoutineSince = now
	}
	lasted := now.Sub(state.RoutineSince) >= routineFor
	return lists.Filter(open, func(i incident.Incident) bool { return lasted || !i.Routine() })
}

// openIncidents returns the incidents that are neither resolved nor accepted by the user. It also stores the permanent ones
// on the cluster (Record.Open), so that other clusters keep waiting even if a crashed guest has been restarted.
func (w *worker) openIncidents(ctx context.Context, m schedule.Member) ([]incident.Incident, error) {
	record, err := w.readSoakRecord(ctx, m, readWrite)
	if err != nil {
		return nil, err
	}
	// Look for incidents now, and find out which of the stored ones are over.
	found := soak.Unaccepted(w.incidentsSinceUpgrade(ctx, m, record, readWrite), w.policy(m.Cluster))
	resolved := w.soakStore().Resolved(ctx, record.Open, found)
	record.Open = incident.Without(record.Open, resolved)
	if len(found)+len(resolved) > 0 {
		err = w.soakStore().Update(ctx, func(stored *soak.Record) {
			if stored.Run == record.Run { // else a newer upgrade has replaced the record meanwhile
				stored.Open = incident.Without(stored.Open, resolved)
				stored.Remember(found, false) // omits temporary faults, which block only while checks still find them
			}
		})
	}
	return soak.Unaccepted(record.OpenIncidentsWith(found), w.policy(m.Cluster)), err
}

func hasFault(m schedule.Member) bool { return m.ReadError != "" || len(m.Incidents) > 0 }

func hasPermanentFault(m schedule.Member) bool {
	return slices.ContainsFunc(m.Incidents, func(i incident.Incident) bool { return !i.MayBeTemporary() })
}

// soakMonitorJobs returns the jobs that notify incidents during a soak. They block nothing: each cluster checks for
// incidents itself before it starts.
func (s *Scheduler) soakMonitorJobs() (all []job) {
	for _, d := range s.doc.Schedules {
		if s.isMonitored(d.Schedule) {
			all = append(all, kindMonitor.watching(d))
		}
	}
	return all
}

func (s *Scheduler) isMonitored(sch schedule.Schedule) bool {
	return len(s.doc.Notifies) > 0 && len(s.awaitingSoak(sch)) > 0
}

// awaitingSoak returns the schedules that wait for the soak of sch: later waves, and those whose after block names it.
func (s *Scheduler) awaitingSoak(sch schedule.Schedule) (all []schedule.Schedule) {
	ownWaveSoaks := sch.Wave != nil && sch.Wave.Soak > 0
	// The schedules of one schedule block share a Family, and are listed in the order of their waves.
	reachedOwnSchedule := false
	for _, d := range s.doc.Schedules {
		if d.Name == sch.Name {
			reachedOwnSchedule = true
		}
		laterWave := reachedOwnSchedule && d.Family == sch.Family && d.Wave != sch.Wave
		if (laterWave && ownWaveSoaks) || d.Schedule.WaitsForSoakOf(sch) {
			all = append(all, d.Schedule)
		}
	}
	return all
}

// soakEnd is when the last schedule that waits for a cluster may start; zero if the cluster has nothing to soak.
func (s *Scheduler) soakEnd(m schedule.Member) time.Time {
	nextRunHasBegun := m.Claim != nil && m.Claim.Run != ""
	if !m.LastRunSucceeded() || nextRunHasBegun {
		return time.Time{}
	}
	successfulRuns := m.Green
	var latest time.Time
	for _, next := range s.awaitingSoak(m.Schedule) {
		var end time.Time
		if next.WaitsForSoakOf(m.Schedule) {
			end = next.Ready(*successfulRuns) // the end of its after block's waiting period
		} else {
			end = m.SoakEnd() // the end of the wave's soak
		}
		if end.After(latest) {
			latest = end
		}
	}
	return latest
}

// wakeMonitor lets the next tick check whether a soak has begun.
func (w *worker) wakeMonitor() {
	if !w.isMonitored(w.sch) {
		return
	}
	dir, err := w.createStateFolder()
	if err != nil {
		return // no tick works without that folder
	}
	j := kindMonitor.watching(runbooks.Schedule{Schedule: w.sch})
	c, err := loadOrCreateCursor(dir, j, w.controller.Now())
	c.NotBefore = time.Time{}
	if err := errors.Join(err, c.save()); err != nil {
		w.controller.View.Warn("the health checks during the soak may start an hour late: " + err.Error())
	}
}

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
