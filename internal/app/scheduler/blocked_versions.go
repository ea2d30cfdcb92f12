package scheduler

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/rejections"
	"github.com/pxrun/pxrun/inventory"
)

// When an upgrade is rolled back, the nodes record the bad package versions as blocked ("rejected" in Go names), and
// later upgrades skip them. This file copies these blocks between clusters: if the test cluster has rolled back a
// kernel, production must not install it. A cluster inherits from the clusters "ahead" of it, which are those of the
// same or an earlier wave, or the cluster of the schedule that its after block names.

// blockedByCluster holds the blocked package versions by cluster name.
type blockedByCluster map[string]packages.Rejections

// readBlockedVersions reads each cluster from its first reachable node. An unreachable cluster is skipped, because it
// puts the later clusters on hold anyway.
func (s *Scheduler) readBlockedVersions(ctx context.Context, clusters []string) blockedByCluster {
	found := wait.All(clusters, maxConnections, func(cluster string) (record packages.Rejections) {
		for _, h := range s.hosts(cluster) {
			err := s.withRejections(ctx, h, func(_ context.Context, n *rejections.Node) error {
				record = n.Boot.Rejected
				return nil
			})
			if err == nil {
				break
			}
		}
		return record
	})
	all := blockedByCluster{}
	for i, record := range found {
		if len(record) > 0 {
			all[clusters[i]] = record
		}
	}
	return all
}

// withRejections connects to a node, reads its blocked versions, and calls use while the connection is open.
func (s *Scheduler) withRejections(
	ctx context.Context, h inventory.Host, use func(context.Context, *rejections.Node) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	conn, err := s.net.Open(ctx, h)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // every command has answered
	n, err := rejections.Read(ctx, conn)
	if err != nil {
		return err
	}
	return use(ctx, n)
}

// inherited adds the blocked versions of the clusters in ahead to own. Where possible, each entry comes from the
// cluster that rolled it back, so that a third cluster cannot unblock the version.
func (all blockedByCluster) inherited(cluster string, own packages.Rejections, ahead []string) packages.Rejections {
	for _, other := range ahead {
		own = own.Inherit(other, lists.Filter(all[other], func(r packages.Rejection) bool {
			// r.Cluster is where other has inherited the entry from, or "" for other's own rollback.
			originatedHere := r.Cluster == cluster
			originWasRead := all[r.Cluster] != nil
			return !originatedHere && !originWasRead
		}))
	}
	return own
}

// copyBlockedVersions writes the blocked versions of the clusters in ahead to a cluster. They then apply to every
// upgrade there, including manual and resumed runs.
func (s *Scheduler) copyBlockedVersions(ctx context.Context, all blockedByCluster, cluster string, ahead []string) error {
	if !slices.ContainsFunc(ahead, func(other string) bool { return all[other] != nil }) {
		return nil
	}
	failures := wait.All(s.hosts(cluster), maxConnections, func(h inventory.Host) error {
		return s.withRejections(ctx, h, func(ctx context.Context, n *rejections.Node) error {
			record := all.inherited(cluster, n.Boot.Rejected, ahead)
			return errors.Join(n.Keep(ctx, record), n.Share(ctx))
		})
	})
	if len(failures) == 0 || slices.Contains(failures, nil) { // one node is enough: the others read the shared copy
		return nil
	}
	return fmt.Errorf("cluster %s: cannot block the package versions that other clusters have rolled back: %w", cluster, failures[0])
}

// clustersAhead lists the other readable clusters of m's wave and of earlier waves.
func clustersAhead(r schedule.Rollout, m schedule.Member) (clusters []string) {
	for i, o := range r {
		notLater := i < len(r.Before(m)) || o.Wave == m.Wave
		readable := o.Unread == ""
		if notLater && o.Cluster != m.Cluster && readable {
			clusters = append(clusters, o.Cluster)
		}
	}
	return clusters
}

// inheritBlockedVersions copies the blocked versions of the given clusters to the worker's cluster.
func (w *worker) inheritBlockedVersions(ctx context.Context, clusters ...string) error {
	return w.copyBlockedVersions(ctx, w.readBlockedVersions(ctx, clusters), w.sch.Cluster, clusters)
}

// inheritBlockedFromWaves copies the blocked versions from the clusters of the same and earlier waves.
func (w *worker) inheritBlockedFromWaves(ctx context.Context) error {
	if w.sch.Wave == nil || w.memberIndex() < 0 {
		return nil
	}
	r := w.readBoards(ctx, w.members)
	return w.inheritBlockedVersions(ctx, clustersAhead(r, r[w.memberIndex()])...)
}

// inheritBlockedFromPredecessor copies the blocked versions from the cluster of the schedule in the after block.
func (w *worker) inheritBlockedFromPredecessor(ctx context.Context) error {
	for _, predecessor := range w.doc.Schedules {
		if waitsForSoakOf(w.sch, predecessor.Schedule) && w.sch.Cluster != "" {
			return w.inheritBlockedVersions(ctx, predecessor.Cluster)
		}
	}
	return nil
}

// propagateBlockedVersions copies blocked versions to the selected clusters before they are planned. With readOnly, or
// if the copy fails, it warns of the versions that the run will skip.
func (u *Upgrade) propagateBlockedVersions(ctx context.Context, r schedule.Rollout, mode accessMode) {
	readable := lists.Filter(r, func(m schedule.Member) bool { return m.Unread == "" })
	blocked := u.scheduler.readBlockedVersions(ctx, lists.Map(readable, func(m schedule.Member) string { return m.Cluster }))
	for _, m := range readable {
		own := blocked[m.Cluster]
		if u.isUnselected(m.Cluster) {
			continue
		}
		if mode == readWrite && u.scheduler.copyBlockedVersions(ctx, blocked, m.Cluster, clustersAhead(r, m)) == nil {
			continue
		}
		newlyBlocked := lists.Filter(blocked.inherited(m.Cluster, own, clustersAhead(r, m)), func(one packages.Rejection) bool {
			return !one.Allowed && !own.Has(one.Package, one.Version)
		})
		if len(newlyBlocked) > 0 {
			u.scheduler.controller.View.Warn(fmt.Sprintf("%s will skip the versions that are blocked on cluster %s: %s",
				m.Cluster, newlyBlocked[0].Cluster, humanize.Few(lists.Map(newlyBlocked, packages.Rejection.String), 10)))
		}
	}
}
