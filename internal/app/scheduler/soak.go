package scheduler

import (
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// A soak is the time for which an upgraded cluster is watched before other clusters get the same update. These others
// are later waves, or followers: schedules whose after block names this schedule. This file maintains the cluster's
// soak.Record, which has the state right after the upgrade (the baseline) and the incidents since, such as a crashed
// guest. A schedule.Member is the schedule's state on the board; its Green is nil unless the last run succeeded.

// soakStore gives access to the schedule's soak record on its cluster. The record has the baseline of the last upgrade
// and the incidents since.
func (w *worker) soakStore() soak.Cluster {
	return soak.Of(w.doc.Site, w.sch.Cluster, w.sch.Name, w.board, w.net.Open)
}

// waitsForSoakOf reports whether sch has an after block for first, such that incidents on the cluster of first block
// sch.
func waitsForSoakOf(sch, first schedule.Schedule) bool {
	follows := sch.After != nil && sch.After.Schedule == first.Name
	return follows && !first.Drift && !sch.Drift && first.Cluster != "" && first.Cluster != sch.Cluster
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

// beginSoak records the baseline after a successful run. It returns the package fingerprint for the board, which is
// unchanged if the earlier soak continues.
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

// readSoakRecord reads the soak record of the cluster's last successful run. The record is missing if that run used an
// older release, was resumed manually, or lost its controller at the end. It is then rebuilt from the nodes' logs, and
// stored if mode is readWrite.
func (w *worker) readSoakRecord(ctx context.Context, m schedule.Member, mode accessMode) (soak.Record, error) {
	store, lastSuccess := w.soakStore(), m.LastGood()
	isOutdated := func(r soak.Record) bool {
		return m.Green != nil && r.Run != lastSuccess.Run && r.Ended.Before(lastSuccess.Ended)
	}
	record, err := store.Read(ctx)
	if err != nil || !isOutdated(record) {
		return record, err
	}
	upgrade := soak.Upgrade{Run: lastSuccess.Run, Ended: lastSuccess.Ended, Round: m.Round.Number, Baseline: store.BaselineAt(ctx, lastSuccess.Ended)}
	if upgrade.Baseline.IsZero() {
		return record, errors.New("no node is reachable")
	}
	if upgrade.Installed, err = store.Installed(ctx); err != nil {
		return record, err
	}
	record.Follow(upgrade)
	allNodesRead := len(upgrade.Baseline.Nodes) == len(w.hosts(m.Cluster))
	if mode == readOnly || !allNodesRead {
		return record, nil
	}
	return record, store.Update(ctx, func(stored *soak.Record) {
		if isOutdated(*stored) {
			stored.Follow(upgrade)
		}
	})
}

// closeSoak must be called before a run, which will replace the baseline. It stores the incidents since the old
// baseline, unless all clusters have that update by now. r is nil without waves.
func (w *worker) closeSoak(ctx context.Context, r schedule.Rollout) error {
	if !w.needsSoak() {
		return nil
	}
	m := w.readMember(ctx)
	record, err := w.readSoakRecord(ctx, m, readWrite)
	if err != nil {
		return err
	}
	lacksUpdate := func(follower schedule.Schedule) bool { return !w.hasFollowed(ctx, follower, record) }
	// A cluster that was omitted from r, such as an unreachable one, may also still lack the update.
	awaitedByWaves := w.sch.Wave != nil && (w.omitsClusters || r.Awaited(m, record.Round))
	if !awaitedByWaves && !slices.ContainsFunc(w.followers(), lacksUpdate) {
		return w.soakStore().Update(ctx, (*soak.Record).End)
	}
	found := soak.Open(w.incidentsSinceUpgrade(ctx, m, record, readWrite), w.policy(w.sch.Cluster))
	const includeTemporary = true // the next baseline would treat these faults as older than the update
	return w.soakStore().Update(ctx, func(stored *soak.Record) { stored.Remember(found, includeTemporary) })
}

// incidentsSinceUpgrade returns the incidents since the record's baseline. It returns nil once another run has begun,
// because that run causes expected changes and watches for incidents itself.
func (w *worker) incidentsSinceUpgrade(ctx context.Context, m schedule.Member, record soak.Record, mode accessMode) []incident.Incident {
	if m.Green == nil { // the last run is not a success
		return nil
	}
	return w.soakStore().Since(ctx, record, w.policy(m.Cluster), mode == readWrite)
}

// hasFollowed reports whether follower has had a successful run since the upgrade that record describes.
func (s *Scheduler) hasFollowed(ctx context.Context, follower schedule.Schedule, record soak.Record) bool {
	st := s.openBoard(follower.Cluster)
	defer st.Close()
	b, _, err := st.Read(ctx)
	return err == nil && b.Entry(follower.Name).LastGood().Due.After(record.Since)
}
