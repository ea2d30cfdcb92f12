package scheduler

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/sourcegraph/conc"
)

// DefaultMaxRuns is the usual MaxRuns.
const DefaultMaxRuns = 16

// Ticker starts a process for each schedule that is due. A systemd timer or cron calls it every minute; one such check
// is a tick.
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
	// tickAfterExit is the delay between the end of a process and the next tick. It lets processes that end together
	// share one reading of the site.
	tickAfterExit = time.Second
	// retryAfter is the least time between two processes for a scheduled run. It is
	// below tickEvery, since timers are not exact.
	retryAfter = 30 * time.Second
)

// Tick checks once for due schedules, and does not wait for the processes that it starts. It connects to no host,
// unless it has to report that it cannot start processes.
func (t Ticker) Tick(ctx context.Context) error {
	return t.tick(ctx, map[string]bool{}, func(string, func() error) {})
}

// tick reads the site anew and starts the due jobs. running has the jobs whose processes the caller knows to be alive.
// tick adds each job that it starts, and calls started with a function that waits for the process.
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

// Supervise ticks every minute and whenever a process ends, until all processes that it started have ended. For example,
// if 20 schedules are due and MaxRuns is 16, the other four start as the first processes end. It starts no more
// processes after ctx ends.
func (t Ticker) Supervise(ctx context.Context) error {
	jobs := &supervisedJobs{running: map[string]bool{}, failed: map[string]bool{}, exits: make(chan jobExit)}
	defer jobs.waiters.Wait()
	nextTick := time.NewTimer(tickEvery)
	defer nextTick.Stop()
	err := t.tick(ctx, jobs.running, jobs.watch)
	for len(jobs.running) > 0 {
		jobs.awaitTick(nextTick)
		nextTick.Reset(tickEvery)
		if ctx.Err() == nil {
			err = t.tick(ctx, jobs.running, jobs.watch)
		}
	}
	if len(jobs.failed) > 0 {
		names := slices.Sorted(maps.Keys(jobs.failed))
		err = errors.Join(err, fmt.Errorf("these schedules did not succeed: %s", strings.Join(names, ", ")))
	}
	return err
}

// supervisedJobs tracks the processes that Supervise has started, by the names of their jobs.
type supervisedJobs struct {
	running, failed map[string]bool
	exits           chan jobExit
	waiters         conc.WaitGroup
}

type jobExit struct {
	name string
	err  error
}

func (j *supervisedJobs) watch(name string, wait func() error) {
	j.waiters.Go(func() { j.exits <- jobExit{name, wait()} })
}

// awaitTick records the exits of processes until the timer fires or no process is left. The first exit sets the timer to
// tickAfterExit.
func (j *supervisedJobs) awaitTick(timer *time.Timer) {
	isFirstExit := true
	for len(j.running) > 0 {
		select {
		case <-timer.C:
			return
		case exit := <-j.exits:
			delete(j.running, exit.name)
			if exit.err != nil {
				j.failed[exit.name] = true
			}
			if isFirstExit {
				isFirstExit = false
				timer.Reset(tickAfterExit)
			}
		}
	}
}
