package scheduler

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
)

// An after block makes a schedule follow another schedule, its predecessor. For example, production is upgraded only
// when the test cluster's last upgrade has succeeded, a waiting period has passed, and the test
// cluster has had no incident, such as a crashed guest. This file checks these conditions before a run.

// checkAfterBlock returns the reason why the schedule's after block prevents a run, or "", and the notification event
// for it. An unfinished waiting period is an ordinary skip. Any other reason needs attention, because the cluster
// would silently miss its updates.
//
// It also sets w.afterHold and w.inWaitingPeriod, which explain a skip, and w.tested, the versions to install.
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
	state := predecessor.readMember(ctx)
	switch {
	case state.ReadError != "":
		return "schedule " + state.Name + ": " + state.ReadError, event.MomentAttention
	case state.Claim != nil:
		return "the last run of schedule " + state.Name + " has not finished", event.MomentAttention
	case !state.LastRunSucceeded():
		return "schedule " + state.Name + " has not run yet, or its last run did not succeed", event.MomentAttention
	}
	successes := *state.Green // since when the predecessor's runs have succeeded, and with which package versions
	waitingPeriodEnd := w.sch.Ready(successes)
	record, err := w.holdOnIncidents(ctx, predecessor, state)
	switch {
	case err != nil:
		return "schedule " + state.Name + ": " + err.Error(), event.MomentAttention
	case w.afterHold.Exists():
		return w.afterHold.Reason, event.MomentAttention
	case state.Now.Before(waitingPeriodEnd):
		w.inWaitingPeriod = true
		return fmt.Sprintf("the waiting period after schedule %s has not ended; it started %s",
			state.Name, w.sch.Stamp(successes.Since)), event.MomentSkipped
	case !w.sch.After.SameVersions: // any versions may be installed
	case successes.Versions == "":
		return "the last run of schedule " + state.Name + " recorded no package versions; its next run will record them",
			event.MomentAttention
	default:
		if w.tested, err = w.testedVersions(ctx, predecessor, successes, record); err != nil {
			return err.Error(), event.MomentAttention
		}
	}
	return "", ""
}

// holdOnIncidents sets w.afterHold if the predecessor's cluster has had incidents with an update that the worker's
// cluster still lacks. It returns the record of the predecessor's last upgrade.
func (w *worker) holdOnIncidents(ctx context.Context, predecessor *worker, state schedule.Member) (soak.Record, error) {
	if !waitsForSoakOf(w.sch, predecessor.sch) { // both use the same cluster, or one only checks for drift
		return soak.Record{}, nil
	}
	// With readWrite, the reads also store what they find on the predecessor's cluster, for later checks.
	record, err := predecessor.readSoakRecord(ctx, state, readWrite)
	if err != nil {
		return record, err
	}
	blocking := record
	if w.hasFollowed(ctx, w.sch, record) {
		// This cluster already has that update, so its incidents no longer block. Those that have stopped a newer upgrade
		// of the predecessor halfway still do, unless they are accepted.
		blocking = soak.Record{Accepted: record.Accepted}
	}
	policy := w.incidentPolicy(state.Cluster, w.sch)
	found := predecessor.incidentsSinceUpgrade(ctx, state, blocking, readWrite)
	const storeOnCluster = true
	sinceUpgrade, duringUpgrade, err := predecessor.soakStore().BlockingIncidents(ctx, blocking, found, policy, storeOnCluster)
	if open := slices.Concat(sinceUpgrade, duringUpgrade); len(open) > 0 {
		w.afterHold = schedule.IncidentHold(state.Cluster, open)
		w.afterHold.Blocker, w.afterHold.Blocked = predecessor.sch, w.sch
	}
	return record, err
}
