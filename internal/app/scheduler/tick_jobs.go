package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/runbooks"
)

// A tick needs only two local files for each job: its cursor, which says how far it has been processed and when to try
// next, and a lock that its running process holds.

// dueJob needs a process now.
type dueJob struct {
	job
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
		if j.kind == kindWatch { // runs that hang must not keep the job that reports them from starting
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
func (s *Scheduler) dueJobs(ctx context.Context, dir string, now time.Time, running map[string]bool) (jobs []dueJob, runningFromEarlier int, err error) {
	err = s.replaceRemovedCursors(dir, now)
	candidates := lists.Filter(s.jobs(), func(j job) bool {
		mayHaveWork, failed := s.pollJob(j, dir, now)
		err = errors.Join(err, failed)
		return mayHaveWork
	})
	for _, j := range candidates {
		progress, failed := loadOrCreateCursor(dir, j, now)
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		due, isDue := now, true
		if j.timetable != nil {
			due, isDue = progress.pending(j, now)
		}
		if !isDue || running[j.name] {
			continue
		}
		// A run that needs an approval is pending before its due time. If its settings are edited meanwhile, it must ask again.
		if sch := j.schedule(); sch.Approval != nil && now.Before(due) {
			if settings := hashOf(s.readApprovalSettings(ctx, sch).Fingerprints); settings != progress.Settings {
				progress.Settings, progress.NotBefore = settings, time.Time{}
			}
		}
		lock := workLock(dir, j.name)
		unlocked, failed := lock.TryLock()
		err = errors.Join(err, failed, lock.Close())
		switch {
		case !unlocked:
			runningFromEarlier++
		case !now.Before(progress.NotBefore):
			jobs = append(jobs, dueJob{j, due, progress})
		}
	}
	slices.SortStableFunc(jobs, func(a, b dueJob) int {
		return cmp.Or(a.cursor.NotBefore.Compare(b.cursor.NotBefore), a.due.Compare(b.due)) // NotBefore is zero for an untried job
	})
	return jobs, runningFromEarlier, err
}
