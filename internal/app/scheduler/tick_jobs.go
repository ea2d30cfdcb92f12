package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/runbooks"
)

// This file decides for which jobs a tick starts a process. A job is a schedule of the site, or an internal job with a
// name such as "outbox@CLUSTER". The decision needs only two local files for each job: its cursor, which says how far
// it has been processed and when to try next, and a lock that its running process holds.
//
// The internal jobs are:
//
//   - digest: sends the weekly summary;
//   - outbox: sends the waiting notifications;
//   - sweep: reports the dead runs of schedules that were removed from the site;
//   - review: checks a cluster hourly for problems to notify;
//   - soak monitor: checks an upgraded cluster while others wait for it;
//   - watch: reports a schedule that hangs or keeps failing.

// job is a schedule or an internal job that needs a process now.
type job struct {
	name   string
	due    time.Time
	cursor cursor
}

// startDueJobs starts a process for each due job, up to MaxRuns. It adds each job to running, and passes it to
// started.
func (t Ticker) startDueJobs(ctx context.Context, s *Scheduler, running map[string]bool, started func(name string, wait func() error)) error {
	if err := s.refuseSensitiveVars(); err != nil {
		return err
	}
	dir, err := s.createStateFolder()
	if err != nil {
		return err
	}
	now := s.controller.Now()
	jobs, runningFromEarlier, err := s.dueJobs(ctx, dir, now, running)
	for _, j := range jobs {
		limit := t.MaxRuns
		if strings.HasPrefix(j.name, watchPrefix) { // runs that hang must not keep the job that reports them from starting
			limit++
		}
		if len(running)+runningFromEarlier >= limit {
			continue
		}
		j.cursor.NotBefore = now.Add(retryAfter)
		if failed := j.cursor.save(dir, j.name); failed != nil {
			return errors.Join(err, failed)
		}
		wait, failed := t.Spawn(j.name, filepath.Join(dir, j.name+".log"))
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("start schedule %s: %w", j.name, failed))
			continue
		}
		running[j.name] = true
		started(j.name, wait)
	}
	return err
}

// refuseSensitiveVars keeps secrets out of the arguments of the processes, which inherit --var and may run for hours.
func (s *Scheduler) refuseSensitiveVars() error {
	for _, v := range s.doc.Variables {
		if v.Sensitive && slices.ContainsFunc(s.siteRequest.Vars, func(text string) bool {
			given, err := runbooks.ParseAssignment(text)
			return err == nil && given.Name == v.Name
		}) {
			return controller.Invalid("--var %s is sensitive, and other users can read a command line.\nUse --var-file or PXRUN_VAR_%[1]s", v.Name)
		}
	}
	return nil
}

// dueJobs lists the jobs that need a process, and counts the running processes of earlier ticks. Untried jobs come
// first, so that unreachable clusters do not delay others. Further ties go by due time, then by the order in the
// files.
func (s *Scheduler) dueJobs(ctx context.Context, dir string, now time.Time, running map[string]bool) (jobs []job, runningFromEarlier int, err error) {
	sweeps, err := s.updateSweeps(dir, now)
	watches, watchErr := s.updateWatches(now)
	err = errors.Join(err, watchErr)
	for _, sch := range slices.Concat(s.timedJobs(), s.dueOutboxes(), sweeps, s.reviewJobs(), s.soakMonitorJobs(), watches) {
		progress, failed := loadOrCreateCursor(dir, sch, now)
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		due, isDue := now, true
		if hasDueTimes(sch) {
			due, isDue = progress.pending(sch, now)
		}
		if !isDue || running[sch.Name] {
			continue
		}
		// A run that needs an approval is pending before its due time. If its settings are edited meanwhile, it must ask again.
		if sch.Approval != nil && now.Before(due) {
			if settings := hashOf(s.readApprovalSettings(ctx, sch).Fingerprints); settings != progress.Settings {
				progress.Settings, progress.NotBefore = settings, time.Time{}
			}
		}
		lock := workLock(dir, sch.Name)
		unlocked, failed := lock.TryLock()
		err = errors.Join(err, failed, lock.Close())
		switch {
		case !unlocked:
			runningFromEarlier++
		case !now.Before(progress.NotBefore):
			jobs = append(jobs, job{sch.Name, due, progress})
		}
	}
	slices.SortStableFunc(jobs, func(a, b job) int {
		return cmp.Or(a.cursor.NotBefore.Compare(b.cursor.NotBefore), a.due.Compare(b.due)) // NotBefore is zero for an untried job
	})
	return jobs, runningFromEarlier, err
}

// hasDueTimes reports whether a job is one of timedJobs. Any other job is due whenever it is listed.
func hasDueTimes(sch schedule.Schedule) bool {
	isCheck := isReview(sch) || isMonitor(sch) || isWatch(sch)
	return !isCheck && !isOutbox(sch) && !isSweep(sch)
}

// timedJobs returns the jobs that have due times: the site's schedules and the digests.
func (s *Scheduler) timedJobs() []schedule.Schedule {
	all := lists.Map(s.doc.Schedules, func(d runbooks.Schedule) schedule.Schedule { return d.Schedule })
	return append(all, s.digestJobs()...)
}
