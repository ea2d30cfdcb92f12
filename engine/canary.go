package engine

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Some faults of an update show only under load. A rolling upgrade therefore tests its first host, the canary, with guests
// before it upgrades the second host. module.Trial describes such a test. A soak is the time for which an upgraded host is
// watched before the next one starts.
//
// The first half of this file fits the test into the run's time limits. The second half performs it: the drain task of the
// second host waits in activeCanaryTest.await. There, look is the task's read-only target, and act is the target that may
// write. A rollingSnapshot has the inputs for deciding whether the next host, the candidate, may start.

// canaryTestBefore returns the canary test that a host must wait for, or the zero value.
func canaryTestBefore(trials []module.Trial, host string) module.Trial {
	return lists.First(trials, func(t module.Trial) bool { return t.Second == host })
}

// canaryTestOf returns the test in which the host is the canary, or the zero value.
func canaryTestOf(trials []module.Trial, host string) module.Trial {
	return lists.First(trials, func(t module.Trial) bool { return t.First == host })
}

// overlapsSoak reports whether the second host may be drained during the canary's soak, so that the soak and the
// canary test share one wait. Approvals and tasks between hosts prevent this, because they come after the soak and
// before the drain.
func (b *Rolling) overlapsSoak(t module.Trial) bool {
	pauses := b.Pause == BeforeHost || b.Pause == AfterFirst
	needsGuestsOfSecond := t.Loads
	return needsGuestsOfSecond && len(b.Between) == 0 && !pauses
}

// canaryTestTime returns how much time the canary tests add to the soaks of the given hosts.
func (b *Rolling) canaryTestTime(order []string, trials []module.Trial) (sum time.Duration) {
	for _, host := range order {
		sum += canaryTestBefore(trials, host).Wait
		if b.overlapsSoak(canaryTestOf(trials, host)) {
			sum -= b.Soak
		}
	}
	return sum
}

// shortCanaryWait returns the duration of a canary test for which there is not enough time. spare is the time left
// after the host's work. Half of it is kept in reserve, because the work may take longer than estimated.
func shortCanaryWait(spare time.Duration) time.Duration {
	return max(spare/2, time.Second).Round(time.Second)
}

func shortCanaryWarning(t module.Trial, most time.Duration) string {
	return fmt.Sprintf("The canary %s is tested with guests for only %s, "+
		"because there is not enough time for both the soak and the upgrade of %s. "+
		"Give the run more time, or shorten the soak.",
		t.First, humanize.Span(most), t.Second)
}

// withCanaryTime returns a copy in which the candidate's duration includes the canary test.
func (p rollingSnapshot) withCanaryTime() rollingSnapshot {
	p.estimate += p.canaryTest.Wait
	return p
}

// canaryCoversSoak reports whether the canary test before the candidate also covers the rest of a host's soak.
func (p rollingSnapshot) canaryCoversSoak(host string) bool {
	return host == p.canaryTest.First && p.block.overlapsSoak(p.canaryTest) && p.withCanaryTime().checkTimeLimits().action == proceed
}

// checkTimeWithCanary is checkTimeLimits including the canary test. If the work does not fit although no other host
// has used any time, it would not fit in the next window either. The test is then shortened, so that the upgrade can
// finish.
func (p rollingSnapshot) checkTimeWithCanary() rollingDecision {
	decision := p.withCanaryTime().checkTimeLimits()
	_, anyHostStarted := p.terms.Find(func(h event.HostTerms) bool { return !h.Attempt.StartedAt.IsZero() })
	if decision.action != postponeRest || anyHostStarted {
		return decision
	}
	if withoutTest := p.checkTimeLimits(); withoutTest.action != proceed {
		return withoutTest
	}
	// The test gets the time between the end of the work and the earliest of the time limits.
	done := p.now.Add(p.estimate)
	end := WithinWindow(done.Add(p.canaryTest.Wait), p.beginBy)
	if p.block.Hours != nil {
		_, closes := p.block.Hours.At(p.now)
		end = WithinWindow(end, closes)
	}
	if p.block.StopAfter > 0 {
		end = WithinWindow(end, p.began.Add(p.block.StopAfter))
	}
	return rollingDecision{canaryLimit: shortCanaryWait(end.Sub(done))}
}

// activeCanaryTest is a canary test whose second host has started. No further host starts until the test has passed.
type activeCanaryTest struct {
	module.Trial
	rolling *rolling
	limit   time.Duration // the longest wait; 0 means no limit
	passed  chan struct{}
	// stopChecks ends the checks for incidents. They begin with the second host's drain, during which the first soaks.
	stopChecks func()
}

// startCanaryTest starts the canary test that a host must wait for, if there is one.
func (g *rolling) startCanaryTest(ctx context.Context, host string, limit time.Duration) {
	t := canaryTestBefore(g.trials, host)
	if t.Await == nil {
		return
	}
	g.trial = &activeCanaryTest{Trial: t, rolling: g, limit: limit, passed: make(chan struct{}), stopChecks: g.monitor.start(ctx)}
	drainTask, _ := g.r.b.roller(g.b)
	g.r.records[drainTask.index].trial.Store(g.trial) // for pendingCanaryTest
}

// canaryPassed returns a channel that is closed when the active canary test passes, or nil if no test is active.
func (g *rolling) canaryPassed() <-chan struct{} {
	if g.trial == nil {
		return nil
	}
	return g.trial.passed
}

// pendingCanaryTest returns the canary test that a task must wait for on a host, or nil.
func (r *run) pendingCanaryTest(n *node, host string) *activeCanaryTest {
	if t := r.records[n.index].trial.Load(); t != nil && t.Second == host {
		return t
	}
	return nil
}

// await waits until the first host has run guests for the soak time, and at least for the rest of its own soak.
func (t *activeCanaryTest) await(ctx context.Context, look *target) error {
	r := t.rolling.r
	look.lookAgain()
	err := guard(look.n.spec.Name, func() error {
		return t.Await(ctx, look, func(until string, d time.Duration) error { return t.sleep(ctx, look, until, d) })
	})
	if err == nil {
		t.rolling.endSoak(ctx, t.First)
	}
	t.stopChecks()
	if incident := t.rolling.monitor.incident(); incident != nil {
		return cmp.Or(r.checkWatchBeforeChange(ctx, t.rolling.monitor.watch, t.Second), incident)
	}
	if err := cmp.Or(err, r.stopped()); err != nil {
		return err
	}
	// The test has passed. Drop the reads from before the wait, and only then let further hosts start.
	r.e.links.forget(everyHost)
	r.records[look.n.index].trial.Store(nil)
	look.block.InTrial = false
	close(t.passed)
	return nil
}

func (t *activeCanaryTest) sleep(ctx context.Context, look *target, until string, d time.Duration) error {
	e, step := look.e, look.n.task.Path
	if t.limit > 0 && t.limit < d {
		d = t.limit
		look.Warn(t.Second, shortCanaryWarning(t.Trial, d))
	} else {
		e.tell(ctx, step, t.Second, event.Note{Text: "waiting until " + until, Result: true})
	}
	e.tell(ctx, step, t.Second, event.Waiting{For: until, Saw: t.First + " is being tested with guests", Limit: d})
	began := e.cfg.Clock.Now()
	err := t.rolling.monitor.sleep(ctx, d)
	waited := event.Waited{For: until, Duration: e.cfg.Clock.Now().Sub(began)}
	if err != nil {
		waited.Error = err.Error()
	}
	e.tell(ctx, step, t.Second, waited)
	look.lookAgain()
	return err
}

// convergeAgain plans the drain task again after a canary test, and applies the postponed and newly needed changes.
func (r *run) convergeAgain(ctx, unbounded context.Context, c *call, look, act *target, o *outcome) error {
	changes, err := look.n.plan(ctx, look, c)
	if err != nil || len(changes) == 0 {
		return err
	}
	return r.convergeLate(ctx, unbounded, c, look, act, changes, o)
}
