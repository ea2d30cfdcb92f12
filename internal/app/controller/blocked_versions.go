package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/rejections"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// When an upgrade is rolled back, the nodes record the bad package versions as blocked ("rejected" in Go names). If the test
// cluster has rolled back a kernel, production must not install it. So before an upgrade is planned, its cluster inherits the
// blocks of the clusters "ahead" of it: those of the same or an earlier wave, and those of the schedules that an after block names.

// inheritBlockedVersions does that for an upgrade outside the waves. A mere plan changes nothing, and only warns.
func (s *session) inheritBlockedVersions(ctx context.Context) error {
	installs := s.script != nil && s.script.Installs ||
		slices.ContainsFunc(s.book.Tasks(), func(t *engine.Task) bool { return t.Module.Spec().PinsPackages })
	if !installs || s.book.Cluster == nil || s.req.InWave || s.req.Rehearsal { // a rehearsal has only one cluster
		return nil
	}
	cluster := s.book.Cluster.Name
	ahead := clustersAheadOf(s.doc, cluster)
	if len(ahead) == 0 {
		return nil
	}
	blocked := ReadBlockedVersions(ctx, s.net, s.doc.Site, append(ahead, cluster))
	for _, other := range lists.Common(ahead, blocked.unread) {
		s.warn(fmt.Sprintf("cannot read cluster %s, so %s may get versions that were rolled back there", other, cluster))
	}
	if s.hasJournal || s.req.beforeApply {
		return blocked.Copy(ctx, cluster, ahead)
	}
	blocked.WarnOfUncopied(s.c.View, cluster, ahead)
	return nil
}

func clustersAheadOf(doc *runbooks.Document, cluster string) (ahead []string) {
	own := slices.IndexFunc(doc.Waves, func(w schedule.Wave) bool { return slices.Contains(w.Clusters, cluster) })
	for _, wave := range doc.Waves[:own+1] {
		ahead = append(ahead, wave.Clusters...)
	}
	for _, follower := range doc.Schedules {
		for _, predecessor := range doc.Schedules {
			if follower.Cluster == cluster && follower.WaitsForSoakOf(predecessor.Schedule) {
				ahead = lists.AppendNew(ahead, predecessor.Cluster)
			}
		}
	}
	return lists.Without(ahead, cluster)
}

// BlockedVersions has the blocked package versions of some clusters.
type BlockedVersions struct {
	net       Network
	site      *inventory.Site
	byCluster map[string]packages.Rejections // only the clusters that have any
	unread    []string
}

// maxBlockReads bounds how many hosts are asked at once.
const maxBlockReads = 32

// ReadBlockedVersions reads each cluster from its first reachable node, and skips an unreachable cluster.
func ReadBlockedVersions(ctx context.Context, net Network, site *inventory.Site, clusters []string) BlockedVersions {
	b := BlockedVersions{net: net, site: site, byCluster: map[string]packages.Rejections{}}
	found := wait.All(clusters, maxBlockReads, func(cluster string) (read *rejections.Node) {
		for _, h := range b.nodes(cluster) {
			_ = b.withRejections(ctx, h, func(_ context.Context, n *rejections.Node) error { // after an error, the next node is asked
				read = n
				return nil
			})
			if read != nil {
				break
			}
		}
		return read
	})
	for i, n := range found {
		if n == nil {
			b.unread = append(b.unread, clusters[i])
		} else if len(n.Boot.Rejected) > 0 {
			b.byCluster[clusters[i]] = n.Boot.Rejected
		}
	}
	return b
}

func (b BlockedVersions) nodes(cluster string) []inventory.Host {
	return lists.Filter(b.site.Hosts, func(h inventory.Host) bool { return h.Cluster == cluster })
}

// withRejections connects to a node, reads its blocked versions into Boot.Rejected, and calls use while the connection
// is open.
func (b BlockedVersions) withRejections(
	ctx context.Context, h inventory.Host, use func(context.Context, *rejections.Node) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	conn, err := b.net.Open(ctx, h)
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
//   - by a third cluster, if the list of test was read. The original then decides, even if the copy was unblocked.
func (b BlockedVersions) inherited(cluster string, own packages.Rejections, ahead []string) packages.Rejections {
	for _, other := range ahead {
		own = own.Inherit(other, lists.Filter(b.byCluster[other], func(r packages.Rejection) bool {
			// r.Cluster is the origin of a copy. It is "" in an original entry, which therefore always passes.
			originatedHere := r.Cluster == cluster
			originWasRead := b.byCluster[r.Cluster] != nil
			return !originatedHere && !originWasRead
		}))
	}
	return own
}

// Copy writes the blocked versions of the clusters in ahead to a cluster. They then apply to every
// upgrade there, including manual and resumed runs.
func (b BlockedVersions) Copy(ctx context.Context, cluster string, ahead []string) error {
	if !slices.ContainsFunc(ahead, func(other string) bool { return b.byCluster[other] != nil }) {
		return nil
	}
	errPerNode := wait.All(b.nodes(cluster), maxBlockReads, func(h inventory.Host) error {
		return b.withRejections(ctx, h, func(ctx context.Context, n *rejections.Node) error {
			record := b.inherited(cluster, n.Boot.Rejected, ahead)
			return errors.Join(n.MergeLocalCopy(ctx, record), n.WriteClusterCopy(ctx)) // writes the node's own copy, and the shared one in /etc/pve
		})
	})
	// Success on one node is enough, because the others read the shared copy.
	if len(errPerNode) == 0 || slices.Contains(errPerNode, nil) {
		return nil
	}
	return fmt.Errorf("cluster %s: cannot block the package versions that other clusters have rolled back: %w", cluster, errPerNode[0])
}

// WarnOfUncopied names the versions that a plan shows, although its run will skip them.
func (b BlockedVersions) WarnOfUncopied(view View, cluster string, ahead []string) {
	own := b.byCluster[cluster]
	newlyBlocked := lists.Filter(b.inherited(cluster, own, ahead), func(entry packages.Rejection) bool {
		unblocked := entry.Allowed
		return !unblocked && !own.Has(entry.Package, entry.Version)
	})
	if len(newlyBlocked) > 0 {
		view.Warn(fmt.Sprintf("%s will skip the versions that are blocked on cluster %s: %s",
			cluster, newlyBlocked[0].Cluster, humanize.Few(lists.Map(newlyBlocked, packages.Rejection.String), 10)))
	}
}
