package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/runbooks"
)

// reportGone sends one message for each schedule that was removed or disabled, unless a new schedule does its work. Such
// a schedule has no due runs, so the check of the last success cannot see it. Call reportGone before keepLastGood.
func (s *Scheduler) reportGone(ctx context.Context) (err error) {
	for _, name := range s.c.RememberedSchedules(s.site) {
		local := s.c.ScheduleMemory(s.site, name)
		present := slices.ContainsFunc(s.doc.Schedules, func(d runbooks.Schedule) bool {
			return d.Name == name && d.Continues(local, s.c.Now())
		})
		if present || !local.Active {
			continue
		}
		var failed error
		if next, renamed := s.successorOf(local); !renamed {
			failed = s.sendGone(ctx, name, local)
		} else { // the count continues under the new name
			local.Enabled = s.c.Now().Add(-firstLookBack).UTC() // the board may have an old count for that name
			failed = s.c.SaveScheduleMemory(s.site, next.Name, local)
		}
		local.Missing = cmp.Or(local.Missing, s.c.Now())
		local.Active = failed != nil && s.c.Now().Sub(local.Missing) < brokenRetry
		err = errors.Join(err, failed, s.c.SaveScheduleMemory(s.site, name, local))
	}
	return err
}

func (s *Scheduler) successorOf(old schedule.Memory) (runbooks.Schedule, bool) {
	return lists.Find(s.doc.Schedules, func(d runbooks.Schedule) bool {
		return d.Replaces(old) && !s.c.ScheduleMemory(s.site, d.Name).Active
	})
}

func (s *Scheduler) sendGone(ctx context.Context, name string, local schedule.Memory) error {
	what := "is gone from the site"
	if s.hasSchedule(name, local.Cluster) {
		what = "is disabled or has no future date"
	}
	m := notify.Message{
		ID: name + "/gone/" + s.c.Now().UTC().Format(time.DateOnly), Moment: event.MomentAttention,
		Subject: "pxrun: schedule " + name + on(local.Cluster) + " " + what,
		Body: fmt.Sprintf("Schedule %s %s, so %s no longer starts its runbook %s.\n"+
			"If you intended this, no action is needed. Otherwise check the site's files on that machine: %s",
			name, what, s.c.Owner, local.Runbook, s.command("schedule list")),
	}
	if len(s.doc.Notifies) > 0 {
		box := schedule.Schedule{Name: name}
		if len(s.hosts(local.Cluster)) > 0 {
			box.Cluster = local.Cluster
		}
		s.worker(box, nil).postHere(m)
		return nil
	}
	dir, err := s.folder()
	if err != nil {
		return err
	}
	good, ok := loadLastGood(dir) // the notify blocks may have been in the same file
	if !ok {
		return nil
	}
	return s.notifyLastGood(ctx, good, m)
}
