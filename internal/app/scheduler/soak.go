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

// soakStore gives access to the schedule's soak record on its cluster. The record has the baseline of the last upgrade
// and the incidents since.
func (w *worker) soakStore() soak.Cluster {
	return soak.Of(w.doc.Site, w.sch.Cluster, w.sch.Name, w.board.Store, w.net.Open)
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
	u := soak.Upgrade{Run: run, Fingerprint: w.readPackageFingerprint(ctx)}
	b, now, err := w.board.read(ctx)
	if err != nil {
		return u.Fingerprint // readSoakRecord rebuilds the missing baseline
	}
	u.Round, u.Ended = b.Round(w.sch.Name).Number, now
	record, err := w.soakStore().Begin(ctx, u)
	if err != nil {
		w.controller.View.Warn("cannot record the start time of the soak, so the time will be read from the nodes' logs: " + err.Error())
		return u.Fingerprint
	}
	return record.Fingerprint
}

// readSoakRecord reads the soak record of the cluster's last successful run. The record is missing if that run used an
// older release, was resumed manually, or lost its controller at the end. It is then rebuilt from the nodes' logs, and
// stored if keep is true.
func (w *worker) readSoakRecord(ctx context.Context, m schedule.Member, keep bool) (soak.Record, error) {
	c, last := w.soakStore(), m.LastGood()
	lacks := func(r soak.Record) bool { return m.Green != nil && r.Run != last.Run && r.Ended.Before(last.Ended) }
	record, err := c.Read(ctx)
	if err != nil || !lacks(record) {
		return record, err
	}
	u := soak.Upgrade{Run: last.Run, Ended: last.Ended, Round: m.Round.Number, Mark: c.MarkAt(ctx, last.Ended)}
	if u.Mark.IsZero() {
		return record, errors.New("no node is reachable")
	}
	if u.Installed, err = c.Installed(ctx); err != nil {
		return record, err
	}
	record.Follow(u)
	whole := len(u.Mark.Nodes) == len(w.hosts(m.Cluster))
	if !keep || !whole {
		return record, nil
	}
	return record, c.Update(ctx, func(stored *soak.Record) {
		if lacks(*stored) {
			stored.Follow(u)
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
	record, err := w.readSoakRecord(ctx, m, true)
	if err != nil {
		return err
	}
	lacks := func(follower schedule.Schedule) bool { return !w.hasFollowed(ctx, follower, record) }
	inWaves := w.sch.Wave != nil && (w.omitsClusters || r.Awaited(m, record.Round))
	if !inWaves && !slices.ContainsFunc(w.followers(), lacks) {
		return w.soakStore().Update(ctx, (*soak.Record).End)
	}
	found := soak.Open(w.incidentsSinceUpgrade(ctx, m, record, true), w.policy(w.sch.Cluster))
	return w.soakStore().Update(ctx, func(stored *soak.Record) { stored.Remember(found, true) })
}

// incidentsSinceUpgrade returns the incidents since the record's baseline. It returns nil once another run has begun,
// because that run causes expected changes and watches for incidents itself.
func (w *worker) incidentsSinceUpgrade(ctx context.Context, m schedule.Member, record soak.Record, keep bool) []incident.Incident {
	if m.Green == nil {
		return nil
	}
	return w.soakStore().Since(ctx, record, w.policy(m.Cluster), keep)
}

// hasFollowed reports whether a schedule has succeeded since another cluster got its packages.
func (s *Scheduler) hasFollowed(ctx context.Context, follower schedule.Schedule, record soak.Record) bool {
	st := s.openBoard(follower.Cluster)
	defer st.close()
	b, _, err := st.read(ctx)
	return err == nil && b.Entry(follower.Name).LastGood().Due.After(record.Since)
}

// readSoakedPackages reads the packages that have soaked on the cluster. If they differ from those that the upgrade
// installed, stale gives the reason.
func (w *worker) readSoakedPackages(
	ctx context.Context, green schedule.Green, record soak.Record,
) (states map[string]packages.State, stale string, err error) {
	if green.Versions == "" {
		return nil, "the upgrade of cluster " + w.sch.Cluster + " has recorded no package versions", nil
	}
	states, err = w.readPackages(ctx, w.sch.Cluster)
	if err != nil || versionsOf(states).Fingerprint() == green.Versions {
		return states, "", err
	}
	stale = "the packages or running kernels of cluster " + w.sch.Cluster + " have changed since the cluster was upgraded"
	if record.Fingerprint != green.Versions {
		return nil, stale, nil
	}
	maps.DeleteFunc(states, func(node string, _ packages.State) bool { // it has missed the upgrade, and catches up later
		return record.Installed.Kernels[node] == "" && w.mayBeOffline(w.sch.Cluster, node)
	})
	if len(states) == 0 {
		return nil, stale, nil
	}
	var now soak.Installed
	for node, s := range states {
		now.Add(node, s.Boot.Running, s.Versions)
		maps.DeleteFunc(s.Versions, func(name, _ string) bool { return record.Installed.Packages[name] == nil })
	}
	const named = 3
	changes := record.Installed.Changes(now)
	if len(changes) == 0 {
		return states, "", nil
	}
	if len(changes) > named {
		changes = append(changes[:named], fmt.Sprintf("and %d more", len(changes)-named))
	}
	return nil, stale + " (now " + strings.Join(changes, ", ") + ")", nil
}
