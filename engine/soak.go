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
	r     *run
	watch *blockWatch // nil if there is nothing to check
	every time.Duration
	// healthy is cancelled by trip at the first incident, with the incident's refusal as the cause.
	healthy context.Context
	trip    context.CancelCauseFunc

	mu     sync.Mutex
	users  int // the calls of start that have not been stopped
	cancel context.CancelFunc
	poller conc.WaitGroup
}

func newSoakMonitor(r *run, b *Rolling, w *blockWatch) *soakMonitor {
	m := &soakMonitor{r: r, every: pollEvery}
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
			for m.incident() == nil && m.r.e.cfg.Clock.Sleep(ctx, m.every) == nil {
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

// poll checks once. An error without a refusal does not end the soak: the check before the next host must succeed anyway.
func (m *soakMonitor) poll(ctx context.Context) {
	w := m.watch
	if w == nil || m.incident() != nil || m.r.stopped() != nil {
		return
	}
	err := w.runCheck(ctx, m.r.watchTarget(w, ""), func(t module.Target) error { return w.Poll(ctx, t) })
	if refused := refusals(err); len(refused) > 0 {
		m.r.e.tell(ctx, "", "", event.Warning{Text: "the soak ends early because of the incident " + refused[0].Problem})
		m.trip(err)
	}
}

// sleep waits for the time of a soak, unless the run is stopped or there is an incident.
func (m *soakMonitor) sleep(ctx context.Context, d time.Duration) error {
	stopChecks := m.start(ctx)
	defer stopChecks()
	waiting, stop := m.r.untilStopped(ctx)
	defer stop()
	waiting, cancel := context.WithCancelCause(waiting)
	defer cancel(nil)
	unregister := context.AfterFunc(m.healthy, func() { cancel(m.incident()) })
	defer unregister()
	return cause(waiting, m.r.e.cfg.Clock.Sleep(waiting, d))
}

// soakHost lets a host soak, and runs the tasks between hosts. unfinished says that a resume has to do the rest.
func (g *rolling) soakHost(ctx context.Context, host string, trial module.Trial) (ok, unfinished bool) {
	r := g.r
	stopChecks := g.monitor.start(ctx) // a task between hosts may wait for the guest that has just crashed
	defer stopChecks()
	if g.b.Soak > 0 {
		g.beginSoak(ctx, host)
	}
	if !g.b.overlapsSoak(trial) {
		g.endSoak(ctx, host)
	}
	if r.blocked() != nil || g.monitor.incident() != nil {
		return true, true
	}
	ok = r.steps(ctx, g.b.Between, []string{host})
	if state := r.blockOf(g.b, host); len(state.Away) > 0 && len(state.Later) == 0 {
		g.monitor.poll(ctx) // the next check comes only when the other hosts are done
	}
	return ok, r.cutShort(g.b, host)
}
