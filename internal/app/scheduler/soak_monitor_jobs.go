package scheduler

import (
	"errors"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/runbooks"
)

// The soak monitor watches an upgraded cluster while other clusters wait for the same update. This file decides which
// schedules get a monitor, and until when it watches.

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
		if (laterWave && ownWaveSoaks) || waitsForSoakOf(d.Schedule, sch) {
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
		if waitsForSoakOf(next, m.Schedule) {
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
	if err := errors.Join(err, c.save(dir, j.name)); err != nil {
		w.controller.View.Warn("the health checks during the soak may start an hour late: " + err.Error())
	}
}
