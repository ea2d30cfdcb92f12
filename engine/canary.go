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
// before it upgrades the second host. A module.Trial describes the test, and names the two hosts First and Second.
//
//  1. When the second host starts, startCanaryTest attaches the test to the drain task, and begins to check for incidents.
//  2. The drain moves guests away from the second host, but postpones the changes that can wait until the test has passed.
//  3. await waits while the canary runs guests. An incident fails the test.
//  4. finishDrainAfterCanaryTest finishes the drain.
//
// Every upgraded host is also watched for a while, which is its soak. With pve1 as the canary, the normal order is:
//
//	upgrade pve1, soak, drain pve2, wait for the rest of the test, upgrade pve2
//
// If pve1 gets the guests for its test only from the drain of pve2, the run would wait twice. It therefore drains pve2 early:
//
//	upgrade pve1, drain pve2, soak and test at the same time, upgrade pve2

// canaryTestBefore returns the canary test that a host must wait for, or the zero value.
func canaryTestBefore(trials []module.Trial, host string) module.Trial {
	return lists.First(trials, func(t module.Trial) bool { return t.Second == host })
}

// canaryTestOf returns the test in which the host is the canary, or the zero value.
func canaryTestOf(trials []module.Trial, host string) module.Trial {
	return lists.First(trials, func(t module.Trial) bool { return t.First == host })
}

// activeCanaryTest is a canary test whose second host has started. No further host starts until the test has passed.
type activeCanaryTest struct {
	module.Trial
	rolling *rolling
	limit   time.Duration // the longest wait; 0 means no limit
	passed  chan struct{}
	// stopChecks ends the checks for incidents. They begin with the second host's drain.
	stopChecks func()
}

// startCanaryTest starts the canary test that a host must wait for, if there is one.
func (g *rolling) startCanaryTest(ctx context.Context, host string, limit time.Duration) {
	t := canaryTestBefore(g.trials, host)
	if hasTest := t.Await != nil; !hasTest {
		return
	}
	g.trial = &activeCanaryTest{Trial: t, rolling: g, limit: limit, passed: make(chan struct{}), stopChecks: g.monitor.start(ctx)}
	drainTask := g.r.b.drainTaskOf(g.b)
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

// await waits for two periods, which may overlap: the test, in which the canary runs guests, and the ordinary soak that began
// with the end of the canary's upgrade. readOnly is the target of the drain task. The module's Await works out the remaining
// time of the test, and calls sleep with it.
func (t *activeCanaryTest) await(ctx context.Context, readOnly *target) error {
	r := t.rolling.r
	readOnly.dropCachedReads()
	err := guard(readOnly.n.spec.Name, func() error {
		return t.Await(ctx, readOnly, func(until string, d time.Duration) error { return t.sleep(ctx, readOnly, until, d) })
	})
	if err == nil {
		t.rolling.endSoak(ctx, t.First, t.rolling.b.Soak) // This waits for the rest of the ordinary soak.
	}
	t.stopChecks()
	// An incident takes precedence over the error of the wait that it has interrupted. Check the hosts once more, to report
	// their current state. If that check finds nothing, the test still fails, with the original incident.
	if incident := t.rolling.monitor.incident(); incident != nil {
		return cmp.Or(r.checkWatchBeforeChange(ctx, t.rolling.monitor.watch, t.Second), incident)
	}
	if err := cmp.Or(err, r.stopped()); err != nil {
		return err
	}
	// The test has passed. Drop the reads from before the wait, and only then let further hosts start.
	r.e.dropAllCachedReads()
	r.records[readOnly.n.index].trial.Store(nil)
	readOnly.block.InTrial = false
	close(t.passed)
	return nil
}

// sleep waits for d, or for the test's limit if that is shorter, and reports the wait. until describes its goal to the user.
func (t *activeCanaryTest) sleep(ctx context.Context, readOnly *target, until string, d time.Duration) error {
	e, step := readOnly.e, readOnly.n.task.Path
	if t.limit > 0 && t.limit < d {
		d = t.limit
		readOnly.Warn(t.Second, shortCanaryWarning(t.Trial, d))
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
	readOnly.dropCachedReads()
	return err
}

// finishDrainAfterCanaryTest waits for the attempt's canary test, if it has one, and then applies the drain's postponed and newly
// needed changes. The wait does not count towards the task's time limit, so the attempt continues with the returned context.
func (a *attempt) finishDrainAfterCanaryTest(ctx context.Context) (context.Context, error) {
	if a.canaryTest == nil {
		return ctx, nil
	}
	a.stopTimer()
	err := a.canaryTest.await(a.withoutTimeout, a.readOnly)
	ctx = a.startTimer(a.withoutTimeout)
	if err == nil {
		_, err = a.drainAgain(ctx)
	}
	return ctx, err
}

// overlapsSoak reports whether the block may use the second order. It may not if an approval or a task must come between the
// soak and the next drain.
func (b *Rolling) overlapsSoak(t module.Trial) bool {
	needsGuestsOfSecond := t.Loads
	return needsGuestsOfSecond && len(b.Between) == 0 && !b.asksForApprovals()
}

// canaryTestTime returns how much longer the upgrade of the hosts takes because of the canary tests.
func (b *Rolling) canaryTestTime(hosts []string, tests []module.Trial) time.Duration {
	var waits, overlappedSoaks time.Duration
	for _, host := range hosts {
		waits += canaryTestBefore(tests, host).Wait
		if b.overlapsSoak(canaryTestOf(tests, host)) {
			overlappedSoaks += b.Soak
		}
	}
	return waits - overlappedSoaks
}

// checkTimeWithCanary decides whether there is time to start the next host. The snapshot has that host's estimated duration,
// and the canary test that the host must wait for, if any.
//
// A host that does not fit is normally postponed to a resume in the next maintenance window. If it does not even fit as the first
// host of that resume, postponing it again would not help. The test is then shortened.
func (p rollingSnapshot) checkTimeWithCanary() rollingDecision {
	withTest := p.checkTimeWithFullTest()
	_, anotherHostWentFirst := p.firstStart()
	if withTest.action != postponeRest || anotherHostWentFirst {
		return withTest
	}
	if withoutTest := p.checkTimeLimits(); withoutTest.action != proceed {
		return withoutTest
	}
	return rollingDecision{action: proceed, canaryLimit: shortCanaryWait(p.spareTimeForCanary())}
}

func (p rollingSnapshot) checkTimeWithFullTest() rollingDecision {
	longer := p
	longer.estimate += p.canaryTest.Wait
	return longer.checkTimeLimits()
}

// canaryCoversSoak reports whether the next host may start during the soak of the given host, as in the second order above.
// That requires enough time for the full test.
func (p rollingSnapshot) canaryCoversSoak(host string) bool {
	isCanary := host == p.canaryTest.First
	return isCanary && p.block.overlapsSoak(p.canaryTest) && p.checkTimeWithFullTest().action == proceed
}

// spareTimeForCanary returns how much of the test fits between the end of the next host's work and the earliest time limit.
func (p rollingSnapshot) spareTimeForCanary() time.Duration {
	workEnds := p.now.Add(p.estimate)
	return WithinWindow(workEnds.Add(p.canaryTest.Wait), p.earliestLimit()).Sub(workEnds)
}

// shortCanaryWait gives a shortened test only half of the spare time, because the work may take longer than estimated.
func shortCanaryWait(spare time.Duration) time.Duration {
	return max(spare/2, time.Second).Round(time.Second)
}

func shortCanaryWarning(t module.Trial, most time.Duration) string {
	return fmt.Sprintf("The canary %s is tested with guests for only %s, "+
		"because there is not enough time for both the soak and the upgrade of %s. "+
		"Give the run more time, or shorten the soak.",
		t.First, humanize.Span(most), t.Second)
}
