package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc/pool"
)

// foreignAge is how long a job of a run that this controller does not know must have been done: its own controller takes the result within seconds.
const foreignAge = time.Minute

// clearJobs removes what ended jobs have left on hosts, of the runs that wanted accepts, and tells of each. It returns how many there were.
func (c *Controller) clearJobs(ctx context.Context, net Network, hosts []string, wanted func(detach.Left) bool) (int, error) {
	var mu sync.Mutex
	var errs []error
	cleared := 0
	p := pool.New().WithMaxGoroutines(maxLooks)
	for _, host := range hosts {
		p.Go(func() {
			jobs, err := clearJobsOn(ctx, net, host, wanted)
			mu.Lock()
			defer mu.Unlock()
			cleared += len(jobs)
			if err != nil {
				errs = append(errs, err)
			}
			for _, j := range jobs {
				c.View.Info(fmt.Sprintf("%s: removed the job %q of run %s, which had exited with status %d", host, j.Name, j.Run, j.Exit))
			}
		})
	}
	p.Wait()
	return cleared, errors.Join(errs...)
}

// maxLooks bounds how many hosts are looked at at once.
const maxLooks = 64

func clearJobsOn(ctx context.Context, net Network, host string, wanted func(detach.Left) bool) ([]detach.Left, error) {
	conn, err := net.Conn(ctx, host)
	if err != nil {
		return nil, err
	}
	jobs, err := (&detach.Runner{}).List(ctx, conn)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", host, err)
	}
	jobs = slices.DeleteFunc(jobs, func(j detach.Left) bool { return j.State != detach.Done || !wanted(j) })
	if len(jobs) == 0 {
		return nil, nil
	}
	units := lists.Map(jobs, func(j detach.Left) string { return j.Unit })
	gone, err := (&detach.Runner{}).Clear(ctx, conn, units...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", host, err)
	}
	return slices.DeleteFunc(jobs, func(j detach.Left) bool { return !slices.Contains(gone, j.Unit) }), nil
}

// awaitJobs waits for what runs have left at work on hosts, such as the move of a guest: that can only be taken back once it is done. Hosts that do
// not answer are passed over.
func (s *session) awaitJobs(ctx context.Context, hosts, runs []string, within time.Duration) error {
	p := pool.New().WithErrors().WithMaxGoroutines(maxLooks)
	for _, host := range hosts {
		p.Go(func() error {
			conn, err := s.net.Conn(ctx, host)
			if err != nil {
				return nil //nolint:nilerr // what is to be taken back there says so
			}
			return s.awaitJobsOn(ctx, host, conn, runs, within)
		})
	}
	return p.Wait()
}

func (s *session) awaitJobsOn(ctx context.Context, host string, conn transport.Conn, runs []string, within time.Duration) error {
	waiting, done := context.WithTimeout(ctx, within)
	defer done()
	var running *detach.Left // as last seen
	for waiting.Err() == nil {
		jobs, err := (&detach.Runner{}).List(waiting, conn)
		i := slices.IndexFunc(jobs, func(j detach.Left) bool { return j.State == detach.Running && slices.Contains(runs, j.Run) })
		switch {
		case err != nil && (running != nil || waiting.Err() != nil): // a failed listing does not show that a job has ended
		case i < 0:
			return nil // if the host cannot be read at all, what is to be reverted there says so
		default:
			if running == nil {
				s.c.View.Info(fmt.Sprintf("%s: the job %q of run %s is still running: waiting for it to finish", host, jobs[i].Name, jobs[i].Run))
			}
			running = &jobs[i]
		}
		_ = wait.Sleep(waiting, restartEvery) // the loop looks at the context
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if running == nil {
		return Fail(engine.ExitRefused, fmt.Errorf("%s: the background jobs could not be listed within %s, so nothing was reverted", host, humanize.Duration(within)))
	}
	return Fail(engine.ExitRefused, fmt.Errorf("%s: the job %q of run %s did not finish within %s, so nothing was reverted\nCheck: systemctl status %s, on %s",
		host, running.Name, running.Run, humanize.Duration(within), running.Unit, host))

}

// abandoned tells jobs whose results nobody is going to take: those of runs that do not run any more, and of runs that are not known here.
func abandoned(runs []journal.Info) func(detach.Left) bool {
	return func(j detach.Left) bool {
		i := slices.IndexFunc(runs, func(r journal.Info) bool { return r.ID == j.Run })
		if i < 0 {
			return j.Age > foreignAge
		}
		return runs[i].State != journal.Running
	}
}

// clearOutdatedJobs removes the ended jobs of the runs of this runbook that were cut off since it last succeeded: their work is done now.
func (s *session) clearOutdatedJobs(ctx context.Context) {
	store, err := s.c.Store()
	if err != nil {
		return
	}
	runs, _ := store.List() // what is not listed keeps its jobs, and status names them
	slices.SortFunc(runs, func(a, b journal.Info) int { return b.Created.Compare(a.Created) })
	mine, cut := s.run.Meta(), []string{}
	for _, r := range runs {
		if r.ID == mine.ID || r.State == journal.Running || r.Runbook != mine.Runbook || r.Cluster != mine.Cluster || r.Lab != mine.Lab {
			continue
		}
		if status := event.Status(r.Status()); status != event.OK && status != event.Changed {
			cut = append(cut, r.ID)
		} else if len(r.Limit)+len(r.Tags)+len(r.SkipTags)+len(r.Only) == 0 {
			break
		}
	}
	if len(cut) > 0 {
		s.clearOwnJobs(ctx, cut...)
	}
}

// clearOwnJobs removes, when runs that were cut off have been brought to their end, what their jobs left on the hosts. What goes wrong is only told:
// a restart of the node clears them away too.
func (s *session) clearOwnJobs(ctx context.Context, runs ...string) {
	hosts := s.req.Limit
	if len(hosts) == 0 && s.book.Cluster != nil {
		hosts = s.book.Cluster.Nodes
	}
	for _, off := range s.skipped {
		hosts = lists.Without(hosts, off.Node)
	}
	if _, err := s.c.clearJobs(ctx, s.net, hosts, func(j detach.Left) bool { return slices.Contains(runs, j.Run) }); err != nil {
		s.c.View.Warn("cannot remove the files of finished jobs from /run/pxrun: " + err.Error())
	}
}
