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

// If somebody deletes or disables the schedule "nightly" by mistake, its runs would stop silently. This machine therefore keeps
// a local record of each schedule, its memory. At each tick of the timer, it looks for remembered schedules that are gone, and
// notifies the user.
//
// But "nightly" may only have been renamed. A new schedule with the same runbook and cluster counts as its successor: it gets
// the memory, and no message is sent. The new name is only a guess, so a pause of "nightly" passes to every new schedule
// that could be the renamed one. These schedules are the heirs (see heirsOf).

// reportGone handles each schedule that was active at the last tick and no longer is. Call it before keepLastGood replaces the
// copy of the site's previous files, which sendWithPreviousSite needs.
func (s *Scheduler) reportGone(ctx context.Context) (err error) {
	for _, name := range s.controller.RememberedSchedules(s.siteRequest) {
		memory := s.controller.ScheduleMemory(s.siteRequest, name)
		present := slices.ContainsFunc(s.doc.Schedules, func(d runbooks.Schedule) bool {
			return d.Name == name && d.Continues(memory, s.controller.Now()) // still enabled, on the same cluster
		})
		if !present && memory.Active {
			err = errors.Join(err, s.retireSchedule(ctx, name, memory))
		}
	}
	return err
}

// retireSchedule deals with one such schedule, and marks it as inactive.
func (s *Scheduler) retireSchedule(ctx context.Context, name string, memory schedule.Memory) error {
	heirs := s.heirsOf(name, memory)

	var err error
	if successor, renamed := s.successorOf(memory); renamed {
		// Due times before memory.Enabled do not count as missed. With firstLookBack, a run that is due this minute still counts.
		memory.Enabled = s.controller.Now().Add(-firstLookBack).UTC()
		err = s.controller.SaveScheduleMemory(s.siteRequest, successor.Name, memory)
	} else {
		err = s.sendGone(ctx, s.goneMessage(name, memory, heirs), name, memory.Cluster)
	}
	var heirsErr error
	for _, heir := range heirs { // a schedule also obeys a pause under one of its former names
		heirsErr = errors.Join(heirsErr, s.saveFormerName(heir, name, memory))
	}

	// After an error, the memory stays active for a while, so that the next ticks try again.
	missingSince := cmp.Or(memory.Missing, s.controller.Now())
	memory.Missing = missingSince
	memory.Active = err != nil && s.controller.Now().Sub(missingSince) < brokenRetry
	return errors.Join(heirsErr, err, s.controller.SaveScheduleMemory(s.siteRequest, name, memory))
}

func (s *Scheduler) goneMessage(name string, memory schedule.Memory, heirs []string) notify.Message {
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
	return m
}

// sendGone puts the message into the outbox of the schedule's cluster. If the cluster was removed too, nothing would flush that
// outbox, so the one for hosts without a cluster is used.
func (s *Scheduler) sendGone(ctx context.Context, m notify.Message, name, cluster string) error {
	if len(s.doc.Notifies) == 0 {
		return s.sendWithPreviousSite(ctx, m)
	}
	if clusterExists := len(s.hosts(cluster)) > 0; !clusterExists {
		cluster = ""
	}
	s.newJobWorker(name, cluster).postLocally(m)
	return nil
}

// sendWithPreviousSite is for a site without notify blocks. They may have been deleted together with the schedule, so it takes
// them from the copy of the site's last good files.
func (s *Scheduler) sendWithPreviousSite(ctx context.Context, m notify.Message) error {
	dir, err := s.createStateFolder()
	if err != nil {
		return err
	}
	previous, found := loadLastGood(dir)
	if !found {
		return nil
	}
	return s.notifyLastGood(ctx, previous, m)
}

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
	m.Formerly = strings.Join(lists.SortedSet(names), " ")
	return s.controller.SaveScheduleMemory(s.siteRequest, heir, m)
}
