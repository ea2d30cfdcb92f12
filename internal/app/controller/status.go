package controller

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// This file implements `pxrun status`. A Monitor loads sites, connects to them, and reads their clusters in parallel.
// status_cluster.go reads a single cluster.

// Monitor reads the clusters of sites, repeatedly over the same connections. It serves one caller at a time.
type Monitor struct {
	// Timeout limits the wait for the nodes of a cluster; 0 leaves that to the limits of SSH and of the commands.
	Timeout time.Duration
	// Clusters are those to read, of each site.
	Clusters ClusterChoice
	// Pending, if set, replaces Store.Pending, which reads every run. The caller must then keep the store up to date.
	Pending func() ([]event.Pending, error)
	// Readiness adds the readiness check to each report: could an update with a reboot run now?
	Readiness bool
	// BeforeReadiness, unless nil, gets a cluster's status early, before that slow check starts.
	BeforeReadiness func(ClusterStatus)
	// Failures predicts the effect of each single failure, such as the loss of a node, even without a readiness check.
	Failures bool

	c     *Controller
	sites []*monitoredSite
}

// monitoredSite is a site with its connections, and with what the monitor remembers between two reads.
type monitoredSite struct {
	Site
	doc        *runbooks.Document // nil until it is open
	clusters   []*inventory.Cluster
	net        Network
	backups    sync.Map // of *health.BackupLists, by cluster
	rawReports sync.Map // the latest health.Report, by cluster
	states     sync.Map // the latest []pve.NodeState, by cluster
	readiness  sync.Map // of *cachedReadiness, by cluster
	// boards has the *schedule.Board of the last reading of each cluster; nil if that was not read.
	boards sync.Map
}

// Monitor creates a monitor without reading anything. A request's Cluster limits it to that cluster. The caller closes
// the monitor.
func (c *Controller) Monitor(sites ...Site) *Monitor {
	m := &Monitor{c: c}
	for _, site := range sites {
		m.sites = append(m.sites, &monitoredSite{Site: site})
	}
	return m
}

// Open loads the sites, shows their problems, and counts their clusters. It is optional: Read loads any site that is not open.
func (m *Monitor) Open(ctx context.Context) (clusters int, err error) {
	for _, s := range m.sites {
		if err := m.open(ctx, s, m.c.showProblems); err != nil {
			return 0, err
		}
		clusters += len(s.clusters)
	}
	return clusters, nil
}

// open loads a site and connects to it, unless that was done before. check turns the loader's problems into an error.
func (m *Monitor) open(ctx context.Context, s *monitoredSite, check func(diag.List) error) error {
	if s.doc != nil {
		return nil
	}
	doc, r, err := m.load(ctx, s, check)
	if err != nil {
		return err
	}
	if s.clusters, err = m.selectClusters(s, doc, s.Request.Cluster); err != nil {
		return err
	}
	if len(s.clusters) > 0 {
		if s.net, err = m.c.Connect(ctx, doc, r, m.c.View.Warn); err != nil {
			return err
		}
	}
	s.doc = doc
	return nil
}

// load reads a site with all its clusters. It also returns the request for which it has done so.
func (m *Monitor) load(ctx context.Context, s *monitoredSite, check func(diag.List) error) (*runbooks.Document, Request, error) {
	r := s.Request
	r.Cluster, r.SecretsOf = "", NoRunbooks()
	doc, problems, err := m.c.Read(ctx, r, WithSecrets)
	if err != nil {
		return nil, r, err
	}
	return doc, r, check(problems)
}

// selectClusters returns the site's clusters that match both m.Clusters and name, where "" matches all. Finding none is
// an error, unless the user has asked for a cluster that another site may have.
func (m *Monitor) selectClusters(s *monitoredSite, doc *runbooks.Document, name string) (selected []*inventory.Cluster, err error) {
	selected = lists.Filter(doc.Site.Clusters, func(c *inventory.Cluster) bool {
		return (name == "" || c.Name == name) && m.Clusters.Has(c.Name)
	})
	onlySite := s.Name == "" // sites have names only in a folder of sites
	if onlySite && len(doc.Site.Clusters) > 0 {
		if err := m.Clusters.Check(clusterNames(doc.Site), "the site"); err != nil {
			return selected, err
		}
	}
	wantsAllClusters := name == "" && len(m.Clusters) == 0
	if len(selected) == 0 && (onlySite || wantsAllClusters) {
		_, err = ChooseCluster(doc, name) // only for its error about the missing cluster
	}
	return selected, err
}

// firstError returns the first error of a site, for output that has only one line per site.
func firstError(problems diag.List) error {
	if errs := problems.Errs(); len(errs) > 0 {
		return Invalid("%s", strings.TrimPrefix(errs[0].Error(), "<nil>: "))
	}
	return nil
}

// Read reads all clusters at once, and returns them in the order of the sites. A site that cannot be loaded is one entry with Err, and is
// tried again by the next Read. ready, unless nil, gets each entry as soon as it is there, from several goroutines.
func (m *Monitor) Read(ctx context.Context, ready func(ClusterStatus)) []ClusterStatus {
	bySite := make([][]ClusterStatus, len(m.sites))
	announce := func(status ClusterStatus) {
		if ready != nil && ctx.Err() == nil {
			ready(status)
		}
	}
	var wg sync.WaitGroup
	for i, s := range m.sites {
		wg.Go(func() { bySite[i] = m.readClustersOfSite(ctx, s, announce) })
	}
	wg.Wait()
	// An accept block is stale if none of the clusters that it covers has its problem, so all clusters must be read first.
	for i, s := range m.sites {
		for j := range bySite[i] {
			r := &bySite[i][j].Report
			if s.doc != nil {
				r.StaleAcceptances = m.staleAcceptances(s, r.Cluster)
			}
		}
	}
	return slices.Concat(bySite...)
}

// readClustersOfSite reads the clusters of one site in parallel, and announces each status as soon as it is known.
func (m *Monitor) readClustersOfSite(ctx context.Context, s *monitoredSite, announce func(ClusterStatus)) []ClusterStatus {
	if err := m.open(ctx, s, firstError); err != nil {
		failed := ClusterStatus{Site: s.Name, Err: err}
		announce(failed)
		return []ClusterStatus{failed}
	}
	planner := *m.c
	planner.sharedLoader = runbooks.Shared(ctx) // the readiness checks share the work of loading the site
	all := make([]ClusterStatus, len(s.clusters))
	var wg sync.WaitGroup
	for i, cluster := range s.clusters {
		wg.Go(func() {
			all[i] = m.readWithReadiness(ctx, &planner, s, cluster)
			announce(all[i])
		})
	}
	wg.Wait()
	return all
}

// Close closes the connections.
func (m *Monitor) Close() error {
	var err error
	for _, s := range m.sites {
		if s.net != nil {
			err = errors.Join(err, s.net.Close())
		}
	}
	return err
}
