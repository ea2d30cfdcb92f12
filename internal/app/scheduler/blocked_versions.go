package scheduler

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/rejections"
	"github.com/pxrun/pxrun/inventory"
)

// When an upgrade is rolled back, the nodes record the bad package versions as blocked ("rejected" in Go names), and
// later upgrades skip them. This file copies these blocks between clusters: if the test cluster has rolled back a
// kernel, production must not install it. A cluster inherits from the clusters "ahead" of it, which are those of the
// same or an earlier wave, or the cluster of the schedule that its after block names. blocked_versions_ahead.go selects
// these clusters, and calls readBlockedVersions and then copyBlockedVersions.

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
