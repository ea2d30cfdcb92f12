package engine

import (
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
)

// A rolling upgrade tests its first host, the canary, with guests before it upgrades the second host. This file fits that
// test into the run's time limits. A module.Trial describes the test: First is the canary, Second is the next host, and Wait
// is the test's estimated duration.
//
// The canary also has a soak, the time for which every upgraded host is watched. Normally the order is: soak, drain of the
// second host, test. The canary may already run guests, such as its own after their return. If it needs those of the second
// host instead, that drain may start early, and the test covers the soak.
//
// A rollingSnapshot has the inputs for deciding whether the next host, the candidate, may start.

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
		sum += canaryTestBefore(trials, host).Wait // The host is the second one, and waits for the test.
		if b.overlapsSoak(canaryTestOf(trials, host)) {
			sum -= b.Soak // The host is the canary, and its soak takes no time of its own.
		}
	}
	return sum
}

// withCanaryTime returns a copy in which the candidate's duration includes the canary test.
func (p rollingSnapshot) withCanaryTime() rollingSnapshot {
	p.estimate += p.canaryTest.Wait
	return p
}

// canaryCoversSoak reports whether the canary test before the candidate also covers the rest of a host's soak. That requires
// enough time for the full test.
func (p rollingSnapshot) canaryCoversSoak(host string) bool {
	return host == p.canaryTest.First && p.block.overlapsSoak(p.canaryTest) && p.withCanaryTime().checkTimeLimits().action == proceed
}

// checkTimeWithCanary is checkTimeLimits including the canary test. Work that does not fit is normally postponed to the next
// maintenance window. But if no host has started yet, even a whole window is too short, and the upgrade would never finish. The
// test is then shortened instead.
func (p rollingSnapshot) checkTimeWithCanary() rollingDecision {
	withTest := p.withCanaryTime().checkTimeLimits()
	_, anyHostStarted := p.terms.Find(func(h event.HostTerms) bool { return !h.Attempt.StartedAt.IsZero() })
	if withTest.action != postponeRest || anyHostStarted {
		return withTest
	}
	if withoutTest := p.checkTimeLimits(); withoutTest.action != proceed {
		return withoutTest
	}
	return rollingDecision{action: proceed, canaryLimit: shortCanaryWait(p.spareTimeForCanary())}
}

// spareTimeForCanary returns how much of the test fits between the end of the candidate's work and the earliest time limit.
func (p rollingSnapshot) spareTimeForCanary() time.Duration {
	workDone := p.now.Add(p.estimate)
	end := capAt(workDone.Add(p.canaryTest.Wait), p.beginBy)
	if p.block.Hours != nil {
		_, closes := p.block.Hours.At(p.now)
		end = capAt(end, closes)
	}
	if p.block.StopAfter > 0 {
		end = capAt(end, p.began.Add(p.block.StopAfter))
	}
	return end.Sub(workDone)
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
