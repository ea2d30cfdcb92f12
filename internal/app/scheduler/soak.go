package scheduler

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// A soak is the time for which an upgraded cluster is watched before other clusters get the same update. These others
// are later waves, or followers: schedules whose after block names this schedule.
//
// The cluster stores a soak.Record, with its state right after the upgrade (the baseline) and the incidents since, such
// as a crashed guest. beginSoak writes the baseline after a run, and closeSoak deals with the incidents before the next.
//
// A soak proves nothing if somebody has changed the packages meanwhile. If the fingerprint of the last success no longer
// matches, the record's full list decides, because some differences are harmless, such as a newly installed editor or a node
// that was offline during the upgrade.

// followers returns the schedules whose after block waits for this schedule's soak.
func (w *worker) followers() (all []schedule.Schedule) {
	for _, d := range w.doc.Schedules {
		if d.Schedule.WaitsForSoakOf(w.sch) {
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

func (w *worker) soakStore() soak.Cluster {
	return soak.Of(w.doc.Site, w.sch.Cluster, w.sch.Name, w.board, w.net.Open)
}

// readSoakRecord reads the soak record of the cluster's last successful run. The record is missing if that run used an
// older release, was resumed manually, or lost its controller at the end. It is then rebuilt from the nodes' logs, and
// stored if mode is readWrite and all nodes have answered. Otherwise the next call rebuilds it again.
func (w *worker) readSoakRecord(ctx context.Context, m schedule.Member, mode accessMode) (soak.Record, error) {
	store, lastSuccess := w.soakStore(), m.LastGood()
	record, err := store.Read(ctx)
	if err != nil || !missesLastUpgrade(record, m) {
		return record, err
	}

	upgrade := soak.Upgrade{Run: lastSuccess.Run, Ended: lastSuccess.Ended, Round: m.Round.Number}
	upgrade.Baseline = store.BaselineAt(ctx, lastSuccess.Ended)
	if upgrade.Baseline.IsZero() {
		return record, errors.New("no node is reachable")
	}
	if upgrade.Installed, err = store.Installed(ctx); err != nil {
		return record, err
	}
	record.AdvanceTo(upgrade)
	allNodesRead := len(upgrade.Baseline.Nodes) == len(w.hosts(m.Cluster))
	if mode == readOnly || !allNodesRead {
		return record, nil
	}
	return record, store.Update(ctx, func(stored *soak.Record) {
		if missesLastUpgrade(*stored, m) { // unless another controller was quicker
			stored.AdvanceTo(upgrade)
		}
	})
}

// missesLastUpgrade reports whether the schedule's last run has succeeded, but the record describes an older run.
func missesLastUpgrade(record soak.Record, m schedule.Member) bool {
	lastSuccess := m.LastGood()
	return m.LastRunSucceeded() && record.Run != lastSuccess.Run && record.Ended.Before(lastSuccess.Ended)
}

// incidentsSinceUpgrade returns the incidents since the record's baseline. It returns nil once another run has begun,
// because that run causes expected changes and watches for incidents itself.
func (w *worker) incidentsSinceUpgrade(ctx context.Context, m schedule.Member, record soak.Record, mode accessMode) []incident.Incident {
	if !m.LastRunSucceeded() {
		return nil
	}
	return w.soakStore().FindIncidents(ctx, record, w.policy(m.Cluster), mode == readWrite)
}

// readSoakedPackages returns either the tested packages by node, or the reason why they no longer count as tested (stale).
func (w *worker) readSoakedPackages(
	ctx context.Context, lastSuccess schedule.Green, record soak.Record,
) (nodes map[string]packages.State, stale string, err error) {
	fingerprint := lastSuccess.Versions
	if fingerprint == "" {
		return nil, "the upgrade of cluster " + w.sch.Cluster + " has recorded no package versions", nil
	}
	nodes, err = w.readPackages(ctx, w.sch.Cluster)
	if err != nil || versionsOf(nodes).Fingerprint() == fingerprint {
		return nodes, "", err
	}

	changed := "the packages or running kernels of cluster " + w.sch.Cluster + " have changed since the cluster was upgraded"
	if listsAnotherUpgrade := record.Fingerprint != fingerprint; listsAnotherUpgrade {
		return nil, changed, nil
	}
	w.dropNodesThatMissedUpgrade(nodes, record.Installed)
	if len(nodes) == 0 {
		return nil, changed, nil
	}
	changes := changesSinceUpgrade(nodes, record.Installed)
	dropUntestedPackages(nodes, record.Installed)
	if len(changes) > 0 {
		return nil, changed + " (now " + strings.Join(changes, ", ") + ")", nil
	}
	return nodes, "", nil
}

// dropNodesThatMissedUpgrade deletes the nodes that the upgrade has not recorded, if the user allows them to be offline.
func (w *worker) dropNodesThatMissedUpgrade(nodes map[string]packages.State, afterUpgrade soak.Installed) {
	for name := range nodes {
		isRecorded := afterUpgrade.Kernels[name] != ""
		if !isRecorded && w.mayBeOffline(w.sch.Cluster, name) {
			delete(nodes, name)
		}
	}
}

// changesSinceUpgrade describes the first few kernels and packages that have another version now. It ignores added packages.
func changesSinceUpgrade(nodes map[string]packages.State, afterUpgrade soak.Installed) []string {
	var now soak.Installed
	for name, node := range nodes {
		now.Add(name, node.Boot.Running, node.Versions)
	}
	const maxListed = 3
	changes := afterUpgrade.Changes(now)
	if len(changes) > maxListed {
		return append(changes[:maxListed], fmt.Sprintf("and %d more", len(changes)-maxListed))
	}
	return changes
}

// dropUntestedPackages deletes the packages that were added after the upgrade.
func dropUntestedPackages(nodes map[string]packages.State, afterUpgrade soak.Installed) {
	for _, node := range nodes {
		maps.DeleteFunc(node.Versions, func(name, _ string) bool { return afterUpgrade.Packages[name] == nil })
	}
}
