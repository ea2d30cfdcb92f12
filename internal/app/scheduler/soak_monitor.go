package scheduler

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A soak is the time for which an upgraded cluster is watched before other clusters get the same update. It can last
// for days, so the soak monitor checks the cluster at every tick of the timer. A fault is an unreachable cluster or an
// incident. When it is notified depends on its kind:
//
//   - a permanent fault: at once;
//   - a fault that may be temporary: if a second check confirms it;
//   - a routine fault, which healthy clusters also have briefly: once it has lasted for routineFor.
//
// Each tick is a new process, which calls monitorSoak and keeps its state in a local file, the job's cursor.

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
func (s *Scheduler) monitorSoak(ctx context.Context, dir string, j job) error {
	progress, err := loadOrCreateCursor(dir, j, s.controller.Now())
	if err != nil {
		return err
	}
	w := s.newWorker(j.watched.Schedule, nil)
	defer w.board.Close()
	began := s.controller.Now()
	cluster := w.checkSoak(ctx, &progress.Soak)
	mayBeTemporary := hasFault(cluster) && !hasPermanentFault(cluster)
	alreadyNotified := progress.Soak.AlertID != ""
	if mayBeTemporary && !alreadyNotified {
		if err := wait.Sleep(ctx, confirmAfter-s.controller.Now().Sub(began)); err != nil {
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
	progress.NotBefore = s.controller.Now().Add(pause)
	return progress.save(dir, j.name)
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
	firstWaiting := w.awaitingSoak(w.sch)[0] // its arguments may accept incidents beyond those that the site accepts
	return soak.Unaccepted(record.OpenIncidentsWith(found), w.incidentPolicy(m.Cluster, firstWaiting)), err
}

func hasFault(m schedule.Member) bool { return m.ReadError != "" || len(m.Incidents) > 0 }

func hasPermanentFault(m schedule.Member) bool {
	return slices.ContainsFunc(m.Incidents, func(i incident.Incident) bool { return !i.MayBeTemporary() })
}
