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

// records are the rejected versions of some clusters, by their names.
type records map[string]packages.Rejections

// rejectedOn reads each cluster from its first node that answers. A silent cluster holds its followers in any case.
func (s *Scheduler) rejectedOn(ctx context.Context, clusters []string) records {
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
	all := records{}
	for i, record := range found {
		if len(record) > 0 {
			all[clusters[i]] = record
		}
	}
	return all
}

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

// inherited is a cluster's record with the rejections of those ahead. Each rollback is taken from its own cluster
// where possible, so that no third one can lift it.
func (all records) inherited(cluster string, own packages.Rejections, ahead []string) packages.Rejections {
	for _, other := range ahead {
		own = own.Inherit(other, lists.Filter(all[other], func(r packages.Rejection) bool {
			return r.Cluster != cluster && all[r.Cluster] == nil
		}))
	}
	return own
}

// passOn writes the rejections of the clusters ahead to a cluster. They then hold for every upgrade there, also for
// one that is typed or resumed.
func (s *Scheduler) passOn(ctx context.Context, all records, cluster string, ahead []string) error {
	if !slices.ContainsFunc(ahead, func(other string) bool { return all[other] != nil }) {
		return nil
	}
	failures := wait.All(s.hosts(cluster), maxConnections, func(h inventory.Host) error {
		return s.withRejections(ctx, h, func(ctx context.Context, n *rejections.Node) error {
			record := all.inherited(cluster, n.Boot.Rejected, ahead)
			return errors.Join(n.Keep(ctx, record), n.Share(ctx))
		})
	})
	if len(failures) == 0 || slices.Contains(failures, nil) { // the others read the shared copy
		return nil
	}
	return fmt.Errorf("cluster %s: cannot block the package versions that other clusters have rolled back: %w", cluster, failures[0])
}

// ahead are the other clusters of a member's wave and of the earlier ones, as far as they answer.
func ahead(r schedule.Rollout, m schedule.Member) (clusters []string) {
	for i, o := range r {
		notLater := i < len(r.Before(m)) || o.Wave == m.Wave
		if notLater && o.Cluster != m.Cluster && o.Unread == "" {
			clusters = append(clusters, o.Cluster)
		}
	}
	return clusters
}

// inherit is passOn for the worker's cluster.
func (w *worker) inherit(ctx context.Context, clusters ...string) error {
	return w.passOn(ctx, w.rejectedOn(ctx, clusters), w.sch.Cluster, clusters)
}

// inheritInWaves takes over what the clusters ahead in the waves have rejected.
func (w *worker) inheritInWaves(ctx context.Context) error {
	if w.sch.Wave == nil || w.place() < 0 {
		return nil
	}
	r := w.readBoards(ctx, w.members)
	return w.inherit(ctx, ahead(r, r[w.place()])...)
}

// inheritAfter takes over what the cluster of the after block has rejected.
func (w *worker) inheritAfter(ctx context.Context) error {
	for _, first := range w.doc.Schedules {
		if heeds(w.sch, first.Schedule) && w.sch.Cluster != "" {
			return w.inherit(ctx, first.Cluster)
		}
	}
	return nil
}

// inherit precedes the plans of an upgrade in waves. Without keep nothing may be written, so it warns instead.
func (u *Upgrade) inherit(ctx context.Context, r schedule.Rollout, keep bool) {
	read := lists.Filter(r, func(m schedule.Member) bool { return m.Unread == "" })
	all := u.s.rejectedOn(ctx, lists.Map(read, func(m schedule.Member) string { return m.Cluster }))
	for _, m := range read {
		own := all[m.Cluster]
		if u.lacks(m.Cluster) || (keep && u.s.passOn(ctx, all, m.Cluster, ahead(r, m)) == nil) {
			continue
		}
		news := lists.Filter(all.inherited(m.Cluster, own, ahead(r, m)), func(one packages.Rejection) bool {
			return !one.Allowed && !own.Has(one.Package, one.Version)
		})
		if len(news) > 0 {
			u.s.c.View.Warn(fmt.Sprintf("%s will skip the versions that are blocked on cluster %s: %s",
				m.Cluster, news[0].Cluster, humanize.Few(lists.Map(news, packages.Rejection.String), 10)))
		}
	}
}
