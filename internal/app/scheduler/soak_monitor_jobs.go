package scheduler

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
)

// The soak monitor watches an upgraded cluster while other clusters wait for the same update. This file decides which
// schedules get a monitor, and until when it watches. The timer runs a monitor as an internal job, which has the form
// of a schedule, and stores the time of its next check in a local file (the cursor).

func (s *Scheduler) soakMonitorJobs() (all []schedule.Schedule) {
	for _, d := range s.doc.Schedules {
		if s.isMonitored(d.Schedule) {
			all = append(all, soakMonitorJob(d.Schedule))
		}
	}
	return all
}

// soakMonitorJob returns the internal job that notifies incidents during the soak of a schedule's cluster. The job has
// no due times and blocks nothing: each cluster checks for incidents itself before it starts.
func soakMonitorJob(sch schedule.Schedule) schedule.Schedule {
	return schedule.Schedule{Name: monitorPrefix + sch.Name, Cluster: sch.Cluster, Location: time.UTC}
}

func isMonitor(sch schedule.Schedule) bool { return strings.HasPrefix(sch.Name, monitorPrefix) }

func (s *Scheduler) isMonitored(sch schedule.Schedule) bool {
	return len(s.doc.Notifies) > 0 && len(s.awaitingSoak(sch)) > 0
}

// awaitingSoak returns the schedules that wait for the soak of sch: later waves, and those whose after block names it.
func (s *Scheduler) awaitingSoak(sch schedule.Schedule) (all []schedule.Schedule) {
	reachedOwnWave := false // a Family has the schedules of one block, in the order of their waves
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
	nextRunHasBegun := m.Claim != nil && m.Claim.Run != ""
	if !m.LastRunSucceeded() || nextRunHasBegun {
		return time.Time{}
	}
	ends := []time.Time{{}}
	for _, next := range s.awaitingSoak(m.Schedule) {
		if waitsForSoakOf(next, m.Schedule) {
			ends = append(ends, next.Ready(*m.Green)) // the end of its after block's waiting period
		} else {
			ends = append(ends, m.SoakEnd()) // the end of the wave's soak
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
	c, err := loadOrCreateCursor(dir, job, w.controller.Now())
	c.NotBefore = time.Time{}
	if err := errors.Join(err, c.save(dir, job.Name)); err != nil {
		w.controller.View.Warn("the health checks during the soak may start an hour late: " + err.Error())
	}
}
