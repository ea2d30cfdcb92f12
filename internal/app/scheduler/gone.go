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
	"github.com/pxrun/pxrun/runbooks"
)

// If somebody deletes or disables the schedule "nightly" by mistake, its runs would stop silently. Each tick therefore compares
// the site with the schedules that this machine remembers, and notifies those that are gone. A schedule's Memory is Active if
// the schedule had an upcoming run at the last tick.

// reportGone handles each schedule that was active and no longer is. Call it before keepLastGood replaces the copy of the
// site's previous files, which sendGone may need.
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
	heirs := s.heirsOf(name, memory) // the new schedules that might be this one under another name

	// A schedule that was clearly renamed needs no message. Its memory moves to the new name.
	var err error
	if successor, renamed := s.successorOf(memory); renamed {
		// Runs count only from the time Enabled, so that an old entry of the new name on the board adds no lost runs.
		memory.Enabled = s.controller.Now().Add(-firstLookBack).UTC()
		err = s.controller.SaveScheduleMemory(s.siteRequest, successor.Name, memory)
	} else {
		err = s.sendGone(ctx, name, memory, heirs)
	}

	// The heirs learn the former name, so that a pause under that name applies to them.
	var heirsErr error
	for _, heir := range heirs {
		heirsErr = errors.Join(heirsErr, s.saveFormerName(heir, name, memory))
	}

	// If the move or the message has failed, the memory stays active for a while, so that the next ticks try again.
	memory.Missing = cmp.Or(memory.Missing, s.controller.Now()) // the time when it was first found missing
	memory.Active = err != nil && s.controller.Now().Sub(memory.Missing) < brokenRetry
	return errors.Join(heirsErr, err, s.controller.SaveScheduleMemory(s.siteRequest, name, memory))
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
