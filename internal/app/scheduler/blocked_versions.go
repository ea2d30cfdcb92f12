package scheduler

import (
	"context"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// This file decides when scheduled runs and upgrades in waves inherit controller.BlockedVersions.

// inheritBlockedVersionsFromPredecessor copies the blocked versions from the cluster of the schedule in the after block.
func (w *worker) inheritBlockedVersionsFromPredecessor(ctx context.Context) error {
	for _, predecessor := range w.doc.Schedules {
		if w.sch.WaitsForSoakOf(predecessor.Schedule) && w.sch.Cluster != "" {
			return w.inheritBlockedVersions(ctx, predecessor.Cluster)
		}
	}
	return nil
}

// inheritBlockedVersionsFromWaves copies the blocked versions from the clusters of the same and earlier waves.
func (w *worker) inheritBlockedVersionsFromWaves(ctx context.Context) error {
	if w.sch.Wave == nil || w.memberIndex() < 0 {
		return nil
	}
	r := w.readBoards(ctx, w.members)
	return w.inheritBlockedVersions(ctx, clustersAhead(r, r[w.memberIndex()])...)
}

func (w *worker) inheritBlockedVersions(ctx context.Context, clusters ...string) error {
	return controller.ReadBlockedVersions(ctx, w.net, w.doc.Site, clusters).Copy(ctx, w.sch.Cluster, clusters)
}

// clustersAhead lists the other readable clusters of m's wave and of earlier waves.
func clustersAhead(r schedule.Rollout, m schedule.Member) (clusters []string) {
	for i, o := range r {
		notLater := i < len(r.EarlierWaves(m)) || o.Wave == m.Wave
		readable := o.ReadError == ""
		if notLater && o.Cluster != m.Cluster && readable {
			clusters = append(clusters, o.Cluster)
		}
	}
	return clusters
}

// propagateBlockedVersions copies blocked versions to the selected clusters of a manual upgrade, before they are
// planned. With readOnly, or if the copy fails, the plan may show versions that the run will skip, so it warns of them.
func (u *Upgrade) propagateBlockedVersions(ctx context.Context, r schedule.Rollout, mode accessMode) {
	readable := lists.Filter(r, func(m schedule.Member) bool { return m.ReadError == "" })
	clusters := lists.Map(readable, func(m schedule.Member) string { return m.Cluster })
	blocked := controller.ReadBlockedVersions(ctx, u.scheduler.net, u.scheduler.doc.Site, clusters)
	for _, m := range readable {
		if u.isUnselected(m.Cluster) {
			continue
		}
		ahead := clustersAhead(r, m)
		if mode == readWrite {
			if err := blocked.Copy(ctx, m.Cluster, ahead); err == nil {
				continue
			}
		}
		blocked.WarnOfUncopied(u.scheduler.controller.View, m.Cluster, ahead)
	}
}
