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

// When an upgrade is rolled back, the nodes record the bad package versions as blocked ("rejected" in Go names). If the test
// cluster has rolled back a kernel, production must not install it. So before each run, and before the plan of a manual
// Upgrade, a cluster inherits the blocks of the clusters "ahead" of it: those of the same or an earlier wave, or the cluster of
// the schedule that its after block names.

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

// blockedByCluster holds the blocked package versions by cluster name.
type blockedByCluster map[string]packages.Rejections

// readBlockedVersions reads each cluster from its first reachable node. An unreachable cluster is skipped, because it
// puts the later clusters on hold anyway.
func (s *Scheduler) readBlockedVersions(ctx context.Context, clusters []string) blockedByCluster {
	found := wait.All(clusters, maxConnections, func(cluster string) packages.Rejections { return s.readBlockedOn(ctx, cluster) })
	all := blockedByCluster{}
	for i, record := range found {
		if len(record) > 0 {
			all[clusters[i]] = record
		}
	}
	return all
}

// readBlockedOn returns the blocked versions on a cluster's first reachable node, or nil.
func (s *Scheduler) readBlockedOn(ctx context.Context, cluster string) (blocked packages.Rejections) {
	for _, h := range s.hosts(cluster) {
		err := s.withRejections(ctx, h, func(_ context.Context, n *rejections.Node) error {
			blocked = n.Boot.Rejected
			return nil
		})
		if err == nil {
			return blocked
		}
	}
	return nil
}

// withRejections connects to a node, reads its blocked versions into Boot.Rejected, and calls use while the connection
// is open.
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

// inherited returns own, the blocked versions of cluster, plus those of the clusters in ahead.
//
// Suppose that the cluster "test" has rolled a version back. It is the origin of that entry, and "staging" has inherited a
// copy. A user can mark either entry as unblocked, and that mark is inherited too. The copy on staging is ignored:
//
//   - by test, which has the original;
//   - by a third cluster, if all has the list of test. The original then decides, even if the copy was unblocked.
func (all blockedByCluster) inherited(cluster string, own packages.Rejections, ahead []string) packages.Rejections {
	for _, other := range ahead {
		own = own.Inherit(other, lists.Filter(all[other], func(r packages.Rejection) bool {
			// r.Cluster is the origin of a copy. It is "" in an original entry, which therefore always passes.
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
	errPerNode := wait.All(s.hosts(cluster), maxConnections, func(h inventory.Host) error {
		return s.withRejections(ctx, h, func(ctx context.Context, n *rejections.Node) error {
			record := all.inherited(cluster, n.Boot.Rejected, ahead)
			return errors.Join(n.MergeLocalCopy(ctx, record), n.WriteClusterCopy(ctx)) // writes the node's own copy, and the shared one in /etc/pve
		})
	})
	// Success on one node is enough, because the others read the shared copy.
	if len(errPerNode) == 0 || slices.Contains(errPerNode, nil) {
		return nil
	}
	return fmt.Errorf("cluster %s: cannot block the package versions that other clusters have rolled back: %w", cluster, errPerNode[0])
}
