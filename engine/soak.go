package engine

import (
	"context"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/sourcegraph/conc"
)

const (
	// pollEvery leaves time to confirm a fault and to send its notification within two minutes.
	pollEvery = 45 * time.Second
	// rehearsedPolls limits the checks during one soak of a rehearsal, in which days pass in seconds.
	rehearsedPolls = 20
)

// soakMonitor checks a rolling block for incidents, such as crashed guests, during a soak: the time for which an
// upgraded host is watched before the next host starts. Overlapping soaks share the checks. The first incident ends
// all soaks of the block.
type soakMonitor struct {
	run   *run
	watch *blockWatch // nil if there is nothing to check
	every time.Duration
	// healthy is cancelled by trip at the first incident, with the incident's refusal as the cause.
	healthy context.Context
	trip    context.CancelCauseFunc

	mu sync.Mutex
	// One goroutine, poller, runs the checks while users > 0. users counts the calls of start that have not been stopped.
	users  int
	cancel context.CancelFunc
	poller conc.WaitGroup
}

func newSoakMonitor(r *run, b *Rolling, w *blockWatch) *soakMonitor {
	m := &soakMonitor{run: r, every: pollEvery}
	if b.Soak > 0 {
		m.watch = w
	}
	if r.e.cfg.Rehearsal {
		m.every = max(pollEvery, b.Soak/rehearsedPolls)
	}
	m.healthy, m.trip = context.WithCancelCause(context.Background())
	return m
}

// incident is the refusal that has ended the soaks; nil if there is none.
func (m *soakMonitor) incident() error { return context.Cause(m.healthy) }

// start keeps the checks running until stop is called. stop may be called more than once.
func (m *soakMonitor) start(ctx context.Context) (stop func()) {
	if m.watch == nil {
		return func() {}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.users++
	if m.users == 1 {
		ctx, m.cancel = context.WithCancel(context.WithoutCancel(ctx)) // other soaks may outlast the caller
		m.poller.Go(func() {
			for m.incident() == nil && m.run.e.cfg.Clock.Sleep(ctx, m.every) == nil {
				m.poll(ctx)
			}
		})
	}
	return sync.OnceFunc(m.stop)
}

func (m *soakMonitor) stop() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.users--
	if m.users == 0 {
		m.cancel()
		m.poller.Wait()
	}
}

// poll checks once. The check reports an incident as a refusal. Any other error, such as a failed read, does not end the
// soak: the check before the next host must succeed anyway.
func (m *soakMonitor) poll(ctx context.Context) {
	w := m.watch
	if w == nil || m.incident() != nil || m.run.stopped() != nil {
		return
	}
	err := w.runCheck(ctx, m.run.watchTarget(w, noHost), func(t module.Target) error { return w.Poll(ctx, t) })
	if refused := refusals(err); len(refused) > 0 {
		m.run.e.tell(ctx, noStep, noHost, event.Warning{Text: "the soak ends early because of the incident " + refused[0].Problem})
		m.trip(err)
	}
}

// sleep waits for d while the checks run. If the run is stopped or there is an incident, it returns early with that cause.
func (m *soakMonitor) sleep(ctx context.Context, d time.Duration) error {
	stopChecks := m.start(ctx)
	defer stopChecks()
	waiting, stop := m.run.untilStopped(ctx)
	defer stop()
	waiting, cancel := context.WithCancelCause(waiting)
	defer cancel(nil)
	unregister := context.AfterFunc(m.healthy, func() { cancel(m.incident()) })
	defer unregister()
	return cause(waiting, m.run.e.cfg.Clock.Sleep(waiting, d))
}

// soakHost runs after the work on a host, if more hosts follow. It lets the host soak, and then runs the block's tasks
// between hosts. ok is false if one of those fails. unfinished says that it was cut short, so a resume has to do the rest.
func (g *rolling) soakHost(ctx context.Context, host string, canaryTest module.Trial) (ok, unfinished bool) {
	r, block := g.r, g.b
	// Keep checking during the tasks between hosts too: one of them may wait for a guest that has just crashed.
	stopChecks := g.monitor.start(ctx)
	defer stopChecks()
	if block.Soak > 0 {
		g.beginSoak(ctx, host) // This only records the start.
	}
	// If the next host is drained during this soak, its canary test waits for the rest of the soak (activeCanaryTest.await).
	if !block.overlapsSoak(canaryTest) {
		g.endSoak(ctx, host) // This waits until the soak is over.
	}
	if cutShort := r.failureOrStop() != nil || g.monitor.incident() != nil; cutShort {
		return true, true // The work on this host has succeeded. The block reports the incident or failure itself.
	}
	ok = r.steps(ctx, block.Between, []string{host})
	blockState := r.blockOf(block, host)
	othersInProgress, notStarted := blockState.Away, blockState.Later
	// The next check normally comes soon, with the start of a host or the end of the block. Here it would have to wait until
	// the last hosts have finished.
	if len(othersInProgress) > 0 && len(notStarted) == 0 {
		g.monitor.poll(ctx)
	}
	return ok, r.cutShort(block, host)
}
