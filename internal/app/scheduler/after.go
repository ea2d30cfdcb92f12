package scheduler

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
)

// An after block makes a schedule follow another schedule, its predecessor. For example, production is upgraded three days
// after the test cluster. Before each run of production, this file checks that:
//
//  1. the test cluster's last run has succeeded;
//  2. the test cluster has had no incident, such as a crashed guest;
//  3. the waiting period of three days has passed; and
//  4. if the block demands the same package versions, these versions are known.

// checkAfterBlock returns the reason why the schedule may not run yet, or "", and the event to notify. An unfinished waiting
// period is an ordinary skip. Any other reason needs attention, because the cluster would silently miss its updates.
//
// The worker keeps the details for the rest of the run: the incidents of check 2 in afterHold, the result of check 3 in
// inWaitingPeriod, and the versions of check 4 in tested.
func (w *worker) checkAfterBlock(ctx context.Context) (reason, notifyEvent string) {
	w.tested, w.afterHold = nil, schedule.Hold{}
	w.inWaitingPeriod = false
	if w.sch.After == nil {
		return "", ""
	}
	sch, err := w.findSchedule(w.sch.After.Schedule)
	if err != nil {
		return err.Error(), event.MomentAttention
	}
	predecessor := w.newWorker(sch, nil)
	defer predecessor.board.Close()

	// 1. The last run.
	state := predecessor.readMember(ctx)
	if problem := problemWithLastRun(state); problem != "" {
		return problem, event.MomentAttention
	}
	successes := *state.Green // the latest series of successful runs that left the same package versions

	// 2. Incidents.
	lastUpgrade, err := w.holdOnIncidents(ctx, predecessor, state)
	if err != nil {
		return "schedule " + state.Name + ": " + err.Error(), event.MomentAttention
	}
	if w.afterHold.Exists() {
		return w.afterHold.Reason, event.MomentAttention
	}

	// 3. The waiting period.
	if end := w.sch.Ready(successes); state.Now.Before(end) {
		w.inWaitingPeriod = true
		return fmt.Sprintf("the waiting period after schedule %s has not ended; it started %s",
			state.Name, w.sch.Stamp(successes.Since)), event.MomentSkipped
	}

	// 4. The versions.
	if !w.sch.After.SameVersions {
		return "", ""
	}
	if successes.Versions == "" {
		return "the last run of schedule " + state.Name + " recorded no package versions; its next run will record them",
			event.MomentAttention
	}
	if w.tested, err = w.testedVersions(ctx, predecessor, successes, lastUpgrade); err != nil {
		return err.Error(), event.MomentAttention
	}
	return "", ""
}

// problemWithLastRun returns "" if a schedule's last run is known to have succeeded.
func problemWithLastRun(state schedule.Member) string {
	switch {
	case state.ReadError != "":
		return "schedule " + state.Name + ": " + state.ReadError
	case state.Claim != nil:
		return "the last run of schedule " + state.Name + " has not finished"
	case !state.LastRunSucceeded():
		return "schedule " + state.Name + " has not run yet, or its last run did not succeed"
	}
	return ""
}

// holdOnIncidents is check 2. It sets w.afterHold if the predecessor has unaccepted incidents of either kind:
//   - those since its last upgrade, unless the worker's cluster already has that update;
//   - those that have stopped a newer upgrade halfway.
//
// It also stores the incidents on the predecessor's cluster, and returns the record of that cluster's last upgrade.
func (w *worker) holdOnIncidents(ctx context.Context, predecessor *worker, state schedule.Member) (soak.Record, error) {
	if !waitsForSoakOf(w.sch, predecessor.sch) { // Both use the same cluster, or one only checks for drift.
		return soak.Record{}, nil
	}
	lastUpgrade, err := predecessor.readSoakRecord(ctx, state, readWrite)
	if err != nil {
		return lastUpgrade, err
	}
	pendingUpdate := lastUpgrade
	if w.hasFollowed(ctx, w.sch, lastUpgrade) { // This cluster already has that update, so waiting would protect nothing.
		pendingUpdate = soak.Record{Accepted: lastUpgrade.Accepted}
	}
	policy := w.incidentPolicy(state.Cluster, w.sch)
	found := predecessor.incidentsSinceUpgrade(ctx, state, pendingUpdate, readWrite)
	sinceUpgrade, inUnfinishedUpgrade, err := predecessor.soakStore().BlockingIncidents(ctx, pendingUpdate, found, policy, true)
	if open := slices.Concat(sinceUpgrade, inUnfinishedUpgrade); len(open) > 0 {
		w.afterHold = schedule.IncidentHold(state.Cluster, open)
		w.afterHold.Blocker, w.afterHold.Blocked = predecessor.sch, w.sch
	}
	return lastUpgrade, err
}
