package scheduler

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
)

// A soak is the time for which an upgraded cluster is watched before other clusters get the same update. These others
// are later waves, or followers: schedules whose after block names this schedule.
//
// The cluster stores a soak.Record, with its state right after the upgrade (the baseline) and the incidents since, such
// as a crashed guest. beginSoak writes the baseline after a run, and closeSoak deals with the incidents before the next.

// waitsForSoakOf reports whether incidents on the cluster of predecessor keep sch from running.
func waitsForSoakOf(sch, predecessor schedule.Schedule) bool {
	follows := sch.After != nil && sch.After.Schedule == predecessor.Name
	bothMakeChanges := !predecessor.Drift && !sch.Drift // a drift check only plans
	onOtherCluster := predecessor.Cluster != "" && predecessor.Cluster != sch.Cluster
	return follows && bothMakeChanges && onOtherCluster
}

// followers returns the schedules whose after block waits for this schedule's soak.
func (w *worker) followers() (all []schedule.Schedule) {
	for _, d := range w.doc.Schedules {
		if waitsForSoakOf(d.Schedule, w.sch) {
			all = append(all, d.Schedule)
		}
	}
	return all
}

func (w *worker) needsSoak() bool { return w.sch.Wave != nil || len(w.followers()) > 0 }

// beginSoak records the baseline after a successful run. It returns the fingerprint of the installed packages, for the
// board. If the run has installed nothing, the earlier soak continues, and keeps its fingerprint.
func (w *worker) beginSoak(ctx context.Context, run string) string {
	if !w.needsSoak() {
		return w.readPackageFingerprint(ctx)
	}
	upgrade := soak.Upgrade{Run: run, Fingerprint: w.readPackageFingerprint(ctx)}
	b, now, err := w.board.Read(ctx)
	if err != nil {
		return upgrade.Fingerprint // readSoakRecord rebuilds the missing baseline
	}
	upgrade.Round, upgrade.Ended = b.Round(w.sch.Name).Number, now
	record, err := w.soakStore().Begin(ctx, upgrade)
	if err != nil {
		w.controller.View.Warn("cannot record the start time of the soak, so the time will be read from the nodes' logs: " + err.Error())
		return upgrade.Fingerprint
	}
	return record.Fingerprint
}

// closeSoak must be called before a run, because the run replaces the baseline against which incidents are detected. If another
// cluster still lacks the last update, closeSoak stores the incidents, so that they keep blocking that cluster's upgrade.
// Otherwise it forgets the incidents. r has the clusters of all waves, and is nil without waves.
func (w *worker) closeSoak(ctx context.Context, r schedule.Rollout) error {
	if !w.needsSoak() {
		return nil
	}
	m := w.readMember(ctx)
	record, err := w.readSoakRecord(ctx, m, readWrite)
	if err != nil {
		return err
	}
	if !w.othersLackUpdate(ctx, r, m, record) {
		return w.soakStore().Update(ctx, (*soak.Record).ForgetIncidents)
	}
	unaccepted := soak.Unaccepted(w.incidentsSinceUpgrade(ctx, m, record, readWrite), w.policy(w.sch.Cluster))
	// With true, Remember also stores incidents that may be temporary, such as a silent guest agent. Later checks could not
	// detect them again, because a fault that is already in the new baseline is not an incident.
	return w.soakStore().Update(ctx, func(stored *soak.Record) { stored.Remember(unaccepted, true) })
}

// othersLackUpdate reports whether a cluster of the waves or a follower has yet to get the update in record.
func (w *worker) othersLackUpdate(ctx context.Context, r schedule.Rollout, own schedule.Member, record soak.Record) bool {
	// A cluster that was omitted from r, such as an unreachable one, may also still lack the update.
	if w.sch.Wave != nil && (w.omitsClusters || r.OthersLackUpdate(own, record.Round)) {
		return true
	}
	return slices.ContainsFunc(w.followers(), func(follower schedule.Schedule) bool { return !w.hasFollowed(ctx, follower, record) })
}

// hasFollowed reports whether follower has had a successful run since the upgrade that record describes.
func (s *Scheduler) hasFollowed(ctx context.Context, follower schedule.Schedule, record soak.Record) bool {
	st := s.openBoard(follower.Cluster)
	defer st.Close()
	b, _, err := st.Read(ctx)
	return err == nil && b.Entry(follower.Name).LastGood().Due.After(record.Since)
}
