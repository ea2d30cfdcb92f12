package scheduler

import (
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/humanize"
)

// In an upgrade in waves, a cluster's run is skipped if it cannot start in time. That is normal during a long soak, and
// the next scheduled run tries again. In three cases, newWaveSkip gives the skip a hold, which asks a person to act:
//
//  1. a problem, such as an incident or a missing approval, has already put the cluster on hold;
//  2. the schedule has no time window, and the upgrades of other clusters have outlasted the longest wait; or
//  3. a cluster of the first wave has missed its window, which delays all waves.

// waveSkip describes why the waves did not let a claimed run start.
type waveSkip struct {
	schedule.Admission
	rollout schedule.Rollout
	// reportsHold is true for the one cluster that notifies the hold.
	reportsHold bool
	// heldDuringSoakWait says that the hold came while this process was waiting for a soak.
	heldDuringSoakWait bool
}

// newWaveSkip describes a wait that the worker has given up. admission says what it waited for, and rollout has the
// state of all clusters.
func (w *worker) newWaveSkip(rollout schedule.Rollout, admission schedule.Admission, windowEnd time.Time) *waveSkip {
	own := rollout[w.memberIndex()]
	skip := &waveSkip{Admission: admission, rollout: rollout}
	if admission.Held() {
		// A cluster reports its own missing approval. Other holds may block several clusters, and the first reports them.
		skip.reportsHold = admission.Hold.Cause == schedule.Unapproved || rollout.Held().Blocked.Cluster == own.Cluster
		return skip
	}
	hasWindow := !windowEnd.IsZero()
	firstWaveNotUpgraded := rollout.InFirstWave(own) && !rollout.Stage(own).Done()
	switch {
	case admission.WaitsForRuns && !hasWindow:
		skip.Reason = "cluster " + own.Cluster + " has waited " + humanize.Span(schedule.LongestWait) + ": " + admission.Reason
	case firstWaveNotUpgraded:
		skip.Reason = "the time window of cluster " + own.Cluster + " ended before its upgrade could start"
	default: // an ordinary wait, such as a long soak
		return skip
	}
	skip.Hold = schedule.Hold{Cause: schedule.OutOfTime, Reason: skip.Reason, Blocker: own.Schedule, Blocked: own.Schedule}
	skip.reportsHold = true
	return skip
}
