package scheduler

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// This file reads a cluster's soak.Record, which has the state right after its last upgrade (the baseline) and the
// incidents since, such as a crashed guest. The parameter m is the schedule's state on the cluster's board.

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
