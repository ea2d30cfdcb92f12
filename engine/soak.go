package engine

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/sourcegraph/conc"
)

// After a rolling block has upgraded pve1, it can wait for some time before it upgrades pve2. This wait is the soak of pve1.
// Meanwhile a soakMonitor checks the cluster for incidents, such as a crashed guest. The first incident ends all soaks of the block.
// The last host has a soak too, so that the run does not succeed just before a guest crashes.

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
		g.beginSoak(ctx, host, block.Soak)
	}
	// Normally endSoak waits here until the soak is over. But the canary pve1 may get guests to test only when pve2 is drained.
	// To avoid waiting twice, the block may then drain pve2 at once, and wait for the soak and the test together.
	if !block.overlapsSoak(canaryTest) {
		g.endSoak(ctx, host, block.Soak)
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

// lastSoak is the soak after a block's last host. Without a watch, nothing would be checked in that time. A rollback has none,
// because it restores known versions, and guests may be waiting for its end.
func (b *book) lastSoak(block *Rolling, w *blockWatch) time.Duration {
	if w == nil || b.isRollback() || b.rollsBack(block) {
		return 0
	}
	return block.Soak
}

// soakLastHost runs the soak of a host that no other follows. unfinished means that it was cut short, and is left to a resume.
func (g *rolling) soakLastHost(ctx context.Context, host string) (unfinished bool) {
	length := g.r.b.lastSoak(g.b, g.monitor.watch)
	if length == 0 || g.currentTerms().Of(g.b.Name, host).Soaked {
		return false
	}
	served, _ := g.soakServed(host)
	cfg := g.r.e.cfg
	limits := rollingSnapshot{block: g.b, progress: g.currentTerms(), now: cfg.Clock.Now(), began: g.began, scheduleEnds: cfg.BeginBy}
	if most, isLimited := limits.timeForLastSoak(g.r.plan); isLimited && served+most < length {
		length = served + most
		g.r.e.tell(ctx, noStep, host, event.Warning{Text: "the soak lasts only " + humanize.Span(length) + ", to leave time for the remaining tasks"})
	}
	g.beginSoak(ctx, host, length)
	g.endSoak(ctx, host, length)
	return g.r.failureOrStop() != nil || g.monitor.incident() != nil
}

// timeForLastSoak gives the soak half of the remaining time, if work follows that the end of the window would postpone.
// Otherwise the soak may outlast the window, since it only reads.
func (p rollingSnapshot) timeForLastSoak(plan *Plan) (most time.Duration, isLimited bool) {
	end := p.earliestLimit()
	if !end.After(p.now) || p.block.timeLimitReason(p.began, p.now) != "" || !plan.disruptsAfter(p.block.Name) {
		return 0, false
	}
	return shortCanaryWait(end.Sub(p.now)), true
}

// disruptsAfter reports whether a rolling block is followed by another one, or by a disruptive change. p may be nil.
func (p *Plan) disruptsAfter(block string) bool {
	if p == nil {
		return false
	}
	isDisruptive := func(c module.Change) bool { return c.Risk == module.RiskDisruptive }
	for _, t := range slices.Backward(p.Tasks) {
		if t.Block == block {
			break
		}
		if t.Block != "" || slices.ContainsFunc(t.Hosts, func(h HostPlan) bool { return slices.ContainsFunc(h.Changes, isDisruptive) }) {
			return true
		}
	}
	return false
}

// finishSoaks waits for the rest of the soaks that an earlier process has begun, in a run without other work.
// It returns the incident that has ended them, if there is one.
func (r *run) finishSoaks(ctx context.Context, block *Rolling, w *blockWatch) (incident error) {
	g := &rolling{r: r, b: block, began: r.e.cfg.Clock.Now(), monitor: newSoakMonitor(r, block, w)}
	g.terms = blockProgress(r.e.earlierTerms(), block.Name, w.hosts, r.e.cfg.FinishBegun)
	for _, host := range w.hosts {
		if _, open := g.soakServed(host); open && g.soakLastHost(ctx, host) {
			break
		}
	}
	return g.monitor.incident()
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
