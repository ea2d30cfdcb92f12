package scheduler

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A soak is the time for which an upgraded cluster is watched before other clusters get the same update. It can last
// for days, so the soak monitor checks the cluster at every tick of the timer, and notifies a fault at once. A fault
// is an unreachable cluster or an incident, such as a crashed guest. Each check is a new process, which calls
// monitorSoak and keeps its state in a local file, the job's cursor.

const (
	// monitorPrefix begins the names of these jobs. The site's own schedules cannot have such a name.
	monitorPrefix = "soak@"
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
	// Message is the ID of the last notification, and Board names the schedule whose board has it. Final is true if the
	// notified fault is permanent.
	Message string `json:"message,omitempty"`
	Board   string `json:"board,omitempty"`
	Final   bool   `json:"final,omitempty"`
}

// monitorSoak runs with every tick during a soak. Otherwise it runs hourly, for a soak that another machine has begun.
func (s *Scheduler) monitorSoak(ctx context.Context, dir string, job schedule.Schedule) error {
	sch, err := s.findSchedule(strings.TrimPrefix(job.Name, monitorPrefix))
	if err != nil {
		return err
	}
	progress, err := loadCursor(dir, job, s.controller.Now())
	if err != nil {
		return err
	}
	w := s.newWorker(sch, nil)
	defer w.board.Close()
	began := s.controller.Now()
	cluster := w.checkSoak(ctx, &progress.Soak)
	mayBeTemporary := hasFault(cluster) && !hasPermanentFault(cluster)
	if mayBeTemporary && progress.Soak.Message == "" { // confirm it before the first alert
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
	pause := reviewEvery
	if soaking || cluster.Claim.Live(cluster.Now) {
		pause = pollInterval // the next tick
	}
	progress.NotBefore = s.controller.Now().Add(pause)
	return progress.save(dir, job.Name)
}

// checkSoak returns the state of the worker's cluster, with its faults in Unread and Incidents. Outside a soak it
// reads only the board, and finds no fault.
func (w *worker) checkSoak(ctx context.Context, state *soakMonitorState) schedule.Member {
	m := w.readMember(ctx)
	reachable := m.Unread == ""
	if end := w.soakEnd(m); reachable && !end.Equal(state.Until) { // a soak has begun or was cut short
		w.clearSoakAlert(ctx, state)
		*state = soakMonitorState{Until: end}
	}
	if !m.Now.Before(state.Until) {
		m.Unread = ""
		return m
	}
	if !reachable {
		return m
	}
	open, err := w.openIncidents(ctx, m)
	if err != nil {
		m.Unread = oneLine(transport.Explain(err))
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

// openIncidents returns the cluster's open incidents. It also stores them on the cluster, so that the hold remains
// after a fault that leaves no trace, such as a paused VM.
func (w *worker) openIncidents(ctx context.Context, m schedule.Member) ([]incident.Incident, error) {
	record, err := w.readSoakRecord(ctx, m, readWrite)
	if err != nil {
		return nil, err
	}
	found := soak.Open(w.incidentsSinceUpgrade(ctx, m, record, readWrite), w.policy(m.Cluster))
	resolved := w.soakStore().Resolved(ctx, record.Open, found)
	record.Open = incident.Without(record.Open, resolved)
	if len(found)+len(resolved) > 0 {
		err = w.soakStore().Update(ctx, func(stored *soak.Record) {
			if stored.Run == record.Run { // else a newer upgrade has replaced the record meanwhile
				stored.Open = incident.Without(stored.Open, resolved)
				stored.Remember(found, false)
			}
		})
	}
	return soak.Open(record.With(found), w.incidentPolicy(m.Cluster, w.awaitingSoak(w.sch)[0])), err
}

func hasFault(m schedule.Member) bool { return m.Unread != "" || len(m.Incidents) > 0 }

func hasPermanentFault(m schedule.Member) bool {
	return slices.ContainsFunc(m.Incidents, func(i incident.Incident) bool { return !i.MayPass() })
}

func isMonitor(sch schedule.Schedule) bool { return strings.HasPrefix(sch.Name, monitorPrefix) }

// soakMonitorJob returns the internal job that notifies incidents during the soak of a schedule's cluster. The job has
// no due times and blocks nothing: each cluster checks for incidents itself before it starts.
func soakMonitorJob(sch schedule.Schedule) schedule.Schedule {
	return schedule.Schedule{Name: monitorPrefix + sch.Name, Cluster: sch.Cluster, Location: time.UTC}
}

func (s *Scheduler) soakMonitorJobs() (all []schedule.Schedule) {
	for _, d := range s.doc.Schedules {
		if s.isMonitored(d.Schedule) {
			all = append(all, soakMonitorJob(d.Schedule))
		}
	}
	return all
}

func (s *Scheduler) isMonitored(sch schedule.Schedule) bool {
	return len(s.doc.Notifies) > 0 && len(s.awaitingSoak(sch)) > 0
}

// awaitingSoak returns the schedules that wait for the soak of sch: later waves, and those whose after block names it.
func (s *Scheduler) awaitingSoak(sch schedule.Schedule) (all []schedule.Schedule) {
	reachedOwnWave := false // the schedules of a family are in the order of their waves
	for _, d := range s.doc.Schedules {
		reachedOwnWave = reachedOwnWave || (d.Name == sch.Name && sch.Wave != nil)
		laterWave := reachedOwnWave && d.Family == sch.Family && d.Wave != sch.Wave
		if (laterWave && sch.Wave.Soak > 0) || waitsForSoakOf(d.Schedule, sch) {
			all = append(all, d.Schedule)
		}
	}
	return all
}

// soakEnd is when the last schedule that waits for a cluster may start; zero if the cluster has nothing to soak.
func (s *Scheduler) soakEnd(m schedule.Member) time.Time {
	lastRunSucceeded := m.Green != nil
	nextRunHasBegun := m.Claim != nil && m.Claim.Run != ""
	if !lastRunSucceeded || nextRunHasBegun {
		return time.Time{}
	}
	ends := []time.Time{{}}
	for _, next := range s.awaitingSoak(m.Schedule) {
		if waitsForSoakOf(next, m.Schedule) {
			ends = append(ends, next.Ready(*m.Green))
		} else {
			ends = append(ends, m.Soaked())
		}
	}
	return slices.MaxFunc(ends, time.Time.Compare)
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
	job := soakMonitorJob(w.sch)
	c, err := loadCursor(dir, job, w.controller.Now())
	c.NotBefore = time.Time{}
	if err := errors.Join(err, c.save(dir, job.Name)); err != nil {
		w.controller.View.Warn("the health checks during the soak may start an hour late: " + err.Error())
	}
}
