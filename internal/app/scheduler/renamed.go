package scheduler

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/runbooks"
)

// If the user renames the schedule "nightly" to "updates", the next tick sees only that one schedule is gone and another is new.
// The rename should neither reset the count of unsuccessful runs nor end a pause. This file therefore guesses the new name, from
// what this machine remembers of the old schedule (schedule.Memory).

// successorOf returns the best guess, which continues the count: the first new schedule with the same runbook and cluster.
func (s *Scheduler) successorOf(old schedule.Memory) (runbooks.Schedule, bool) {
	return lists.Find(s.doc.Schedules, func(d runbooks.Schedule) bool {
		return d.Replaces(old) && s.isNewSchedule(d.Name) // Replaces compares the work, and ignores the names
	})
}

// heirsOf returns every plausible guess, all of which inherit a pause. These are the new schedules with the same runbook and
// cluster. If there is none, the runbook may have been renamed too. The heirs are then the cluster's new schedules that no other
// rename explains.
func (s *Scheduler) heirsOf(name string, old schedule.Memory) (heirs []string) {
	if s.hasSchedule(name, old.Cluster) {
		return nil
	}
	_, hasSuccessor := s.successorOf(old)
	for _, d := range s.doc.Schedules {
		similar := d.Enabled && d.Cluster == old.Cluster && d.Drift == old.Drift
		if !similar || !s.isNewSchedule(d.Name) {
			continue
		}
		if d.Replaces(old) || (!hasSuccessor && !s.replacesAnother(d)) {
			heirs = append(heirs, d.Name)
		}
	}
	return heirs
}

// isNewSchedule reports whether the last tick knew no active schedule with this name.
func (s *Scheduler) isNewSchedule(name string) bool {
	return !s.controller.ScheduleMemory(s.siteRequest, name).Active
}

// replacesAnother reports whether a schedule with the same runbook has just left the site.
func (s *Scheduler) replacesAnother(d runbooks.Schedule) bool {
	return slices.ContainsFunc(s.controller.RememberedSchedules(s.siteRequest), func(name string) bool {
		old := s.controller.ScheduleMemory(s.siteRequest, name)
		return old.Active && d.Replaces(old) && !s.hasSchedule(name, old.Cluster)
	})
}

// saveFormerName adds name, and that schedule's own former names, to the memory of heir.
func (s *Scheduler) saveFormerName(heir, name string, old schedule.Memory) error {
	m := s.controller.ScheduleMemory(s.siteRequest, heir)
	if m.Cluster != old.Cluster {
		m = schedule.Memory{Cluster: old.Cluster}
	}
	names := strings.Fields(m.Formerly + " " + old.Formerly + " " + name)
	slices.Sort(names)
	m.Formerly = strings.Join(slices.Compact(names), " ")
	return s.controller.SaveScheduleMemory(s.siteRequest, heir, m)
}
