package fleet

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/pve"
)

const (
	// readWithin leaves a node time to report that pmxcfs and Ceph hang.
	readWithin = 30 * time.Second
	// leastPause spares the nodes when runs follow each other quickly.
	leastPause = 5 * time.Second
	// A cluster is read every busyPause while a run works on its site, and for settleTime after: HA follows an order with a delay.
	busyPause, settleTime = 10 * time.Second, 40 * time.Second
)

// Clusters lists the clusters of all sites that load.
func (f *Fleet) Clusters() []Cluster {
	all := []Cluster{}
	for _, s := range f.sites.list() {
		s.mu.Lock()
		for _, c := range s.clusters {
			c.Drift, c.Comparison = driftOf(c.Name, s.schedules), s.compared.of(c.Name)
			all = append(all, c)
		}
		s.mu.Unlock()
	}
	return all
}

// Cluster finds a cluster.
func (f *Fleet) Cluster(site, name string) (Cluster, error) {
	for _, c := range f.Clusters() {
		if c.Site == site && c.Name == name {
			if c.Report != nil {
				c.Guests = c.Report.GuestList
			}
			return c, nil
		}
	}
	if s, _ := f.Site(site); s.Error != "" {
		return Cluster{}, fail(ErrNotFound, "site %s does not load: %s", site, s.Error)
	}
	return Cluster{}, fail(ErrNotFound, "site %q has no cluster %q", site, name)
}

// refresh calls read until ctx ends: at once, after each pause, and when a run of the site begins, asks or ends.
func (f *Fleet) refresh(ctx context.Context, s *site, read func()) {
	f.refreshEvery(ctx, s, func() time.Duration { return f.cfg.Refresh }, read)
}

func (f *Fleet) refreshEvery(ctx context.Context, s *site, interval func() time.Duration, read func()) {
	for least := min(leastPause, f.cfg.Refresh); ctx.Err() == nil; {
		wake := s.activity.next()
		read()
		pause(ctx, least, nil)
		pause(ctx, interval()-least, wake)
	}
}

func (f *Fleet) watchClusters(ctx context.Context, s *site) {
	m := f.controller().Monitor(controller.Site{Name: s.info.Name, Request: s.request})
	m.Timeout, m.Pending = readWithin, f.pending
	m.Readiness = true
	m.BeforeReadiness = func(status controller.ClusterStatus) { f.setCluster(s, status) }
	defer func() { _ = m.Close() }() // it has only read
	interval := func() time.Duration {
		if time.Since(time.Unix(0, s.worked.Load())) < settleTime {
			return min(busyPause, f.cfg.Refresh)
		}
		return f.cfg.Refresh
	}
	f.refreshEvery(ctx, s, interval, func() {
		err := within(ctx, 2*readWithin, func(ctx context.Context) error { // the first reading also runs the commands for secrets
			m.Read(ctx, m.BeforeReadiness)
			return ctx.Err()
		})
		if err != nil && ctx.Err() == nil {
			f.setCluster(s, controller.ClusterStatus{Err: err})
		}
	})
}

// setCluster stores a reading. One that names no cluster is an error of the whole site.
func (f *Fleet) setCluster(s *site, status controller.ClusterStatus) {
	name := status.Report.Cluster
	status.Report, status.Err = redacted(f, status.Report), f.public(status.Err)
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, c := range s.clusters {
		if name == "" || name == c.Name {
			s.clusters[i] = c.after(status, f.now())
		}
	}
	f.changes.notify()
}

// after is the cluster after an attempt to read it. One that fails leaves the last report, with its date.
func (c Cluster) after(status controller.ClusterStatus, now time.Time) Cluster {
	c.Latest = report.Cluster(status)
	summary, severity := c.Latest.Summary()
	c.Checked, c.Summary, c.Error = now, summary, ""
	if status.Err == nil {
		c.Left = status.Left
	}
	switch {
	case status.Err != nil || status.Code() == engine.ExitUnreachable:
		c.Health, c.Error = HealthUnreachable, summary
		return c
	case severity == pve.Critical:
		c.Health = HealthCritical
	case severity == pve.Warning:
		c.Health = HealthWarning
	default:
		c.Health = HealthOK
	}
	c.Read, c.Report = now, &status.Report
	return c
}
