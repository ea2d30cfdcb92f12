package engine

import (
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
)

// A rolling upgrade tests its first host, the canary, with guests before it upgrades the second host. This file works out how
// much time that test adds, and what happens if the run does not have that time.
//
// Every upgraded host is also watched for a while, which is its soak. With pve1 as the canary, the normal order is:
//
//	upgrade pve1, soak, drain pve2, wait for the rest of the test, upgrade pve2
//
// If pve1 gets the guests for its test only from the drain of pve2, the run would wait twice. It therefore drains pve2 early:
//
//	upgrade pve1, drain pve2, soak and test at the same time, upgrade pve2
//
// A module.Trial describes the test. First is pve1, Second is pve2, and Wait is about how long pve2 waits after its drain.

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
	testEnds := WithinWindow(workEnds.Add(p.canaryTest.Wait), p.scheduleEnds)
	if window := p.block.Hours; window != nil {
		_, closes := window.At(p.now)
		testEnds = WithinWindow(testEnds, closes)
	}
	if p.block.StopAfter > 0 {
		testEnds = WithinWindow(testEnds, p.began.Add(p.block.StopAfter))
	}
	return testEnds.Sub(workEnds)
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
