package scheduler

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// A package version that one cluster has rolled back is blocked there. Before a cluster is upgraded, it inherits the
// blocked versions of the clusters ahead of it: if the test cluster has rolled back a kernel, production skips it.
// This file selects those clusters. A worker does so before each run, and a manual Upgrade also before its plan.
//
// A schedule.Rollout lists the clusters of all waves in order, with one Member for each.

// inheritBlockedVersionsFromPredecessor copies the blocked versions from the cluster of the schedule in the after block.
func (w *worker) inheritBlockedVersionsFromPredecessor(ctx context.Context) error {
	for _, predecessor := range w.doc.Schedules {
		if waitsForSoakOf(w.sch, predecessor.Schedule) && w.sch.Cluster != "" {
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
	return w.copyBlockedVersions(ctx, w.readBlockedVersions(ctx, clusters), w.sch.Cluster, clusters)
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
	blocked := u.scheduler.readBlockedVersions(ctx, lists.Map(readable, func(m schedule.Member) string { return m.Cluster }))
	for _, m := range readable {
		if u.isUnselected(m.Cluster) {
			continue
		}
		ahead := clustersAhead(r, m)
		if mode == readWrite {
			if err := u.scheduler.copyBlockedVersions(ctx, blocked, m.Cluster, ahead); err == nil {
				continue
			}
		}
		u.warnOfUncopiedBlocks(blocked, m.Cluster, ahead)
	}
}

func (u *Upgrade) warnOfUncopiedBlocks(blocked blockedByCluster, cluster string, ahead []string) {
	own := blocked[cluster]
	newlyBlocked := lists.Filter(blocked.inherited(cluster, own, ahead), func(entry packages.Rejection) bool {
		unblocked := entry.Allowed
		return !unblocked && !own.Has(entry.Package, entry.Version)
	})
	if len(newlyBlocked) > 0 {
		u.scheduler.controller.View.Warn(fmt.Sprintf("%s will skip the versions that are blocked on cluster %s: %s",
			cluster, newlyBlocked[0].Cluster, humanize.Few(lists.Map(newlyBlocked, packages.Rejection.String), 10)))
	}
}
