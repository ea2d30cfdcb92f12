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
// A schedule that has disappeared may only have been renamed. Its successor, a new schedule that does the same work,
// then continues its count of unsuccessful runs. New schedules that may be the renamed one are its heirs: they record
// the former name, so that a pause under that name still applies.

// reportGone sends one message for each schedule that was removed or disabled, unless it has a successor. Call it
// before keepLastGood replaces the copy of the previous files, which sendGone may need.
func (s *Scheduler) reportGone(ctx context.Context) (err error) {
	for _, name := range s.controller.RememberedSchedules(s.siteRequest) {
		memory := s.controller.ScheduleMemory(s.siteRequest, name)
		present := slices.ContainsFunc(s.doc.Schedules, func(d runbooks.Schedule) bool {
			return d.Name == name && d.Continues(memory, s.controller.Now())
		})
		if present || !memory.Active {
			continue
		}
		heirs := s.pauseInheritors(name, memory)
		var failed error
		if next, renamed := s.successorOf(memory); !renamed {
			failed = s.sendGone(ctx, name, memory, heirs)
		} else { // the count continues under the new name
			memory.Enabled = s.controller.Now().Add(-firstLookBack).UTC() // the board may have an old count for that name
			failed = s.controller.SaveScheduleMemory(s.siteRequest, next.Name, memory)
		}
		for _, heir := range heirs {
			err = errors.Join(err, s.saveFormerName(heir, name, memory))
		}
		// After a failure the memory stays active for a while, so that the next ticks try again.
		memory.Missing = cmp.Or(memory.Missing, s.controller.Now())
		memory.Active = failed != nil && s.controller.Now().Sub(memory.Missing) < brokenRetry
		err = errors.Join(err, failed, s.controller.SaveScheduleMemory(s.siteRequest, name, memory))
	}
	return err
}

func (s *Scheduler) successorOf(old schedule.Memory) (runbooks.Schedule, bool) {
	return lists.Find(s.doc.Schedules, func(d runbooks.Schedule) bool {
		return d.Replaces(old) && !s.controller.ScheduleMemory(s.siteRequest, d.Name).Active
	})
}

// pauseInheritors returns the heirs of a schedule that has just left the site. If no new schedule has the same
// runbook, the runbook may have been renamed too, so all new schedules of the cluster count.
func (s *Scheduler) pauseInheritors(name string, old schedule.Memory) (heirs []string) {
	if s.hasSchedule(name, old.Cluster) {
		return nil
	}
	_, keepsRunbook := s.successorOf(old)
	for _, d := range s.doc.Schedules {
		similar := d.Enabled && d.Cluster == old.Cluster && d.Drift == old.Drift
		if !similar || s.controller.ScheduleMemory(s.siteRequest, d.Name).Active {
			continue
		}
		if d.Replaces(old) || (!keepsRunbook && !s.replacesAnother(d)) {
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
		box := schedule.Schedule{Name: name}
		if len(s.hosts(memory.Cluster)) > 0 {
			box.Cluster = memory.Cluster
		}
		s.newWorker(box, nil).postLocally(m)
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
