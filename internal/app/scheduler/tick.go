package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/sourcegraph/conc"
)

// DefaultMaxRuns is the usual MaxRuns.
const DefaultMaxRuns = 16

// Ticker starts a process for each schedule that needs one.
type Ticker struct {
	Controller *controller.Controller
	Site       controller.Request
	// MaxRuns bounds the processes of this machine and site.
	MaxRuns int
	// Spawn starts a process that calls Work with name. log is the file for its output, if that has no better place.
	Spawn func(name, log string) (wait func() error, err error)
}

const (
	tickEvery = time.Minute
	// refillAfter lets processes that end together share one reading of the site.
	refillAfter = time.Second
	// retryAfter is the least time between two processes for a scheduled run. It is
	// below tickEvery, since timers are not exact.
	retryAfter = 30 * time.Second
)

// job is a schedule with a pending scheduled run.
type job struct {
	name   string
	due    time.Time
	cursor cursor
}

// Tick checks once for due schedules, and does not wait for the processes that it starts. It connects to no host,
// unless it has to report that it cannot start processes.
func (t Ticker) Tick(ctx context.Context) error {
	return t.tick(ctx, map[string]bool{}, func(string, func() error) {})
}

// Supervise ticks every minute and whenever a process ends, until all processes that it started have ended. It starts
// no more processes after ctx ends.
func (t Ticker) Supervise(ctx context.Context) error {
	type end struct {
		name string
		err  error
	}
	var waiters conc.WaitGroup
	defer waiters.Wait()
	running, ended := map[string]bool{}, make(chan end)
	watch := func(name string, wait func() error) { waiters.Go(func() { ended <- end{name, wait()} }) }
	next := time.NewTimer(tickEvery)
	defer next.Stop()
	failed, freed := map[string]bool{}, false
	err := t.tick(ctx, running, watch)
	for len(running) > 0 {
		select {
		case e := <-ended:
			delete(running, e.name)
			if e.err != nil {
				failed[e.name] = true
			}
			if !freed {
				freed = true
				next.Reset(refillAfter)
			}
			if len(running) > 0 {
				continue
			}
		case <-next.C:
		}
		freed = false
		next.Reset(tickEvery)
		if ctx.Err() == nil {
			err = t.tick(ctx, running, watch)
		}
	}
	if len(failed) > 0 {
		err = errors.Join(err, fmt.Errorf("these schedules did not succeed: %s", strings.Join(slices.Sorted(maps.Keys(failed)), ", ")))
	}
	return err
}

// tick reads the site anew. running are the schedules whose processes the caller knows to live; tick adds those that it starts.
func (t Ticker) tick(ctx context.Context, running map[string]bool, started func(name string, wait func() error)) error {
	s, err := t.load(ctx)
	if err != nil {
		return err
	}
	if err = t.startDueJobs(ctx, s, running, started); err != nil && ctx.Err() == nil {
		err = errors.Join(err, s.reportStuck(ctx, err))
	}
	return err
}

func (t Ticker) startDueJobs(ctx context.Context, s *Scheduler, running map[string]bool, started func(name string, wait func() error)) error {
	if err := s.refuseSensitiveVars(); err != nil {
		return err
	}
	dir, err := s.createStateFolder()
	if err != nil {
		return err
	}
	now := s.controller.Now()
	jobs, others, err := s.dueJobs(ctx, dir, now, running)
	for _, j := range jobs {
		limit := t.MaxRuns
		if strings.HasPrefix(j.name, watchPrefix) { // runs that hang must not keep their own check from starting
			limit++
		}
		if len(running)+others >= limit {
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
		if v.Sensitive && slices.ContainsFunc(s.site.Vars, func(text string) bool {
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
func (s *Scheduler) dueJobs(ctx context.Context, dir string, now time.Time, running map[string]bool) (jobs []job, others int, err error) {
	sweeps, err := s.dueSweeps(dir, now)
	watches, unsaved := s.dueWatches(now)
	err = errors.Join(err, unsaved)
	for _, sch := range slices.Concat(s.timedJobs(), s.dueOutboxes(), sweeps, s.reviewJobs(), s.soakMonitorJobs(), watches) {
		c, failed := loadCursor(dir, sch, now)
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		due, ok := now, true
		if hasDueTimes(sch) {
			due, ok = c.pending(sch, now)
		}
		if !ok || running[sch.Name] {
			continue
		}
		if sch.Approval != nil && now.Before(due) {
			if settings := hashOf(s.readSettings(ctx, sch).Fingerprints); settings != c.Settings {
				c.Settings, c.NotBefore = settings, time.Time{}
			}
		}
		lock := workLock(dir, sch.Name)
		free, failed := lock.TryLock()
		err = errors.Join(err, failed, lock.Close())
		switch {
		case !free:
			others++
		case !now.Before(c.NotBefore):
			jobs = append(jobs, job{sch.Name, due, c})
		}
	}
	slices.SortStableFunc(jobs, func(a, b job) int {
		return cmp.Or(a.cursor.NotBefore.Compare(b.cursor.NotBefore), a.due.Compare(b.due))
	})
	return jobs, others, err
}

func hasDueTimes(sch schedule.Schedule) bool {
	isCheck := isReview(sch) || isMonitor(sch) || isWatch(sch)
	return !isCheck && !isOutbox(sch) && !isSweep(sch)
}

// timedJobs returns the jobs that have due times: the site's schedules and the digests.
func (s *Scheduler) timedJobs() []schedule.Schedule {
	all := lists.Map(s.doc.Schedules, func(d runbooks.Schedule) schedule.Schedule { return d.Schedule })
	return append(all, s.digestJobs()...)
}
