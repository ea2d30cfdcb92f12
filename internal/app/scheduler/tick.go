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
	// refillAfter lets processes that end together share one reading of the site.
	refillAfter = time.Second
	// retryAfter is the least time between two processes for a scheduled run. It is
	// below tickEvery, since timers are not exact.
	retryAfter = 30 * time.Second
)

// Tick checks once for due schedules, and does not wait for the processes that it starts. It connects to no host,
// unless it has to report that it cannot start processes.
func (t Ticker) Tick(ctx context.Context) error {
	return t.tick(ctx, map[string]bool{}, func(string, func() error) {})
}

// Supervise ticks every minute and whenever a process ends, until all processes that it started have ended. It starts
// no more processes after ctx ends.
func (t Ticker) Supervise(ctx context.Context) error {
	type processExit struct {
		name string
		err  error
	}
	var waiters conc.WaitGroup
	defer waiters.Wait()
	running, ended := map[string]bool{}, make(chan processExit)
	watch := func(name string, wait func() error) { waiters.Go(func() { ended <- processExit{name, wait()} }) }
	nextTick := time.NewTimer(tickEvery)
	defer nextTick.Stop()
	failed, earlyTickSet := map[string]bool{}, false
	err := t.tick(ctx, running, watch)
	for len(running) > 0 {
		select {
		case e := <-ended:
			delete(running, e.name)
			if e.err != nil {
				failed[e.name] = true
			}
			if !earlyTickSet {
				earlyTickSet = true
				nextTick.Reset(refillAfter)
			}
			if len(running) > 0 {
				continue
			}
		case <-nextTick.C:
		}
		earlyTickSet = false
		nextTick.Reset(tickEvery)
		if ctx.Err() == nil {
			err = t.tick(ctx, running, watch)
		}
	}
	if len(failed) > 0 {
		err = errors.Join(err, fmt.Errorf("these schedules did not succeed: %s", strings.Join(slices.Sorted(maps.Keys(failed)), ", ")))
	}
	return err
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
