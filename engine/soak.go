package engine

import (
	"context"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/sourcegraph/conc"
)

// After a rolling block has upgraded pve1, it can wait for some time before it upgrades pve2. This wait is the soak of pve1.
// Meanwhile a soakMonitor checks the cluster for incidents, such as a crashed guest. The first incident ends all soaks of the block.

// soakHost runs the soak of an upgraded host, and then block.Between, the tasks that separate one host's upgrade from the next.
// If the host is the canary, canaryTest describes the check that guests run on it.
//
// ok is false only if one of the tasks fails. unfinished means that the soak or a task was cut short, and is left to a resume.
func (g *rolling) soakHost(ctx context.Context, host string, canaryTest module.Trial) (ok, unfinished bool) {
	r, block := g.r, g.b
	// Keep checking during block.Between too: one of its tasks may wait for a guest that has just crashed.
	stopChecks := g.monitor.start(ctx)
	defer stopChecks()

	if block.Soak > 0 {
		g.beginSoak(ctx, host)
	}
	// Normally endSoak waits here until the soak is over. But the canary pve1 may get guests to test only when pve2 is drained.
	// To avoid waiting twice, the block may then drain pve2 at once, and wait for the soak and the test together.
	if !block.overlapsSoak(canaryTest) {
		g.endSoak(ctx, host)
	}
	if unfinished = r.failureOrStop() != nil || g.monitor.incident() != nil; unfinished {
		return true, unfinished
	}
	ok = r.steps(ctx, block.Between, []string{host})

	// Once the monitor stops, the next check comes when the block starts another host or ends. In a parallel upgrade, all other
	// hosts may have started while some are still in progress. Neither check then comes soon, so check once more now.
	hosts := r.blockOf(block, host)
	if inProgress, notStarted := hosts.Away, hosts.Later; len(inProgress) > 0 && len(notStarted) == 0 {
		g.monitor.poll(ctx)
	}
	return ok, r.cutShort(block, host)
}

// soakMonitor runs the checks of one rolling block in the background. Hosts that soak at the same time share one goroutine.
type soakMonitor struct {
	run   *run
	watch *blockWatch // It makes the check, and is nil if there is nothing to check.
	every time.Duration

	// reportIncident cancels untilIncident, with the incident as the cause.
	untilIncident  context.Context
	reportIncident context.CancelCauseFunc

	mu           sync.Mutex
	activeStarts int // The poller runs while some call of start has not been stopped.
	cancelPoller context.CancelFunc
	poller       conc.WaitGroup
}

func newSoakMonitor(r *run, b *Rolling, w *blockWatch) *soakMonitor {
	m := &soakMonitor{run: r, every: module.PollInterval(b.Soak, r.e.cfg.Rehearsal)}
	if b.Soak > 0 {
		m.watch = w
	}
	m.untilIncident, m.reportIncident = context.WithCancelCause(context.Background())
	return m
}

// incident is the refusal that has ended the soaks; nil if there is none.
func (m *soakMonitor) incident() error { return context.Cause(m.untilIncident) }

// start keeps the checks running until stop is called. stop may be called more than once.
func (m *soakMonitor) start(ctx context.Context) (stop func()) {
	if m.watch == nil {
		return func() {}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.activeStarts++
	if m.activeStarts == 1 {
		ctx, m.cancelPoller = context.WithCancel(context.WithoutCancel(ctx)) // other soaks may outlast the caller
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
	m.activeStarts--
	if m.activeStarts == 0 {
		m.cancelPoller()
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
		m.reportIncident(err)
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
	unregister := context.AfterFunc(m.untilIncident, func() { cancel(m.incident()) })
	defer unregister()
	return cause(waiting, m.run.e.cfg.Clock.Sleep(waiting, d))
}
