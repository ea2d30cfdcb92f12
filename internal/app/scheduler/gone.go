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
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/runbooks"
)

// A schedule that is deleted or disabled by mistake would stop silently. Each tick therefore compares the site with
// the schedules that this machine remembers (a schedule.Memory for each, which is Active if the schedule had an
// upcoming run at the last tick).
//
// A schedule that has disappeared may only have been renamed. Two things then pass to new schedules:
//
//   - The count of unsuccessful runs goes to its successor: the first new schedule with the same runbook and cluster.
//   - A pause goes to all of its heirs: every new schedule that might be the renamed one. Heirs record the former name.

// reportGone sends one message for each schedule that was removed or disabled, unless it has a successor. Call it
// before keepLastGood replaces the copy of the previous files, which sendGone may need.
func (s *Scheduler) reportGone(ctx context.Context) (err error) {
	for _, name := range s.controller.RememberedSchedules(s.siteRequest) {
		memory := s.controller.ScheduleMemory(s.siteRequest, name)
		present := slices.ContainsFunc(s.doc.Schedules, func(d runbooks.Schedule) bool {
			return d.Name == name && d.Continues(memory, s.controller.Now()) // still enabled, on the same cluster
		})
		if present || !memory.Active {
			continue
		}
		heirs := s.heirsOf(name, memory)
		var failed error
		if next, hasSuccessor := s.successorOf(memory); !hasSuccessor {
			failed = s.sendGone(ctx, name, memory, heirs)
		} else { // the count continues under the new name
			// Runs count only from the time Enabled, so that an old entry of the new name on the board adds no lost runs.
			memory.Enabled = s.controller.Now().Add(-firstLookBack).UTC()
			failed = s.controller.SaveScheduleMemory(s.siteRequest, next.Name, memory)
		}
		for _, heir := range heirs {
			err = errors.Join(err, s.saveFormerName(heir, name, memory))
		}
		// After a failure the memory stays active for a while, so that the next ticks try again.
		memory.Missing = cmp.Or(memory.Missing, s.controller.Now()) // the time when it was first found missing
		memory.Active = failed != nil && s.controller.Now().Sub(memory.Missing) < brokenRetry
		err = errors.Join(err, failed, s.controller.SaveScheduleMemory(s.siteRequest, name, memory))
	}
	return err
}

func (s *Scheduler) successorOf(old schedule.Memory) (runbooks.Schedule, bool) {
	return lists.Find(s.doc.Schedules, func(d runbooks.Schedule) bool {
		return d.Replaces(old) && s.isNewSchedule(d.Name) // Replaces compares the work, and ignores the names
	})
}

// isNewSchedule reports whether the last tick knew no active schedule with this name.
func (s *Scheduler) isNewSchedule(name string) bool {
	return !s.controller.ScheduleMemory(s.siteRequest, name).Active
}

// heirsOf returns the heirs of a schedule that has just left the site. If no new schedule has the same
// runbook, the runbook may have been renamed too, so all new schedules of the cluster count.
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

// sendGone notifies that a schedule no longer runs. If the site has no notify blocks left, it uses those of the
// previous files.
func (s *Scheduler) sendGone(ctx context.Context, name string, memory schedule.Memory, heirs []string) error {
	what := "is gone from the site"
	if s.hasSchedule(name, memory.Cluster) {
		what = "is disabled or has no future date"
	}
	m := notify.Message{
		ID: name + "/gone/" + s.controller.Now().UTC().Format(time.DateOnly), Event: event.MomentAttention,
		Subject: "pxrun: schedule " + name + onClusterSuffix(memory.Cluster) + " " + what,
		Body: fmt.Sprintf("Schedule %s %s, so %s no longer starts its runbook %s.\n"+
			"If you intended this, no action is needed. Otherwise check the site's files on that machine: %s",
			name, what, s.controller.Owner, memory.Runbook, s.command("schedule list")),
	}
	if len(heirs) > 0 {
		m.Body += "\nIf the schedule was paused, the pause now applies to: " + strings.Join(heirs, ", ")
	}
	if len(s.doc.Notifies) > 0 {
		// A worker for the removed schedule provides its cluster's outbox. If the cluster was removed too, nothing would
		// flush that outbox, so the one for hosts without a cluster is used.
		removed := schedule.Schedule{Name: name}
		if clusterExists := len(s.hosts(memory.Cluster)) > 0; clusterExists {
			removed.Cluster = memory.Cluster
		}
		s.newWorker(removed, nil).postLocally(m)
		return nil
	}
	dir, err := s.createStateFolder()
	if err != nil {
		return err
	}
	good, ok := loadLastGood(dir) // the notify blocks may have been in the same file
	if !ok {
		return nil
	}
	return s.notifyLastGood(ctx, good, m)
}
