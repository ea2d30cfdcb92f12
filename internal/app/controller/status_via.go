package controller

import (
	"context"

	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/runbooks"
)

// ReadStatusVia reads a cluster's status over existing connections, for the periodic review and the health check between
// waves. `pxrun status` merges related findings for display. Here they stay separate, so that the caller can decide for
// each one whether its problem is accepted.
func (c *Controller) ReadStatusVia(ctx context.Context, net Network, doc *runbooks.Document, r Request) ClusterStatus {
	cluster, err := ChooseCluster(doc, r.Cluster)
	if err != nil {
		return ClusterStatus{Err: err}
	}
	site := &monitoredSite{Site: Site{Request: r}, doc: doc, net: net}
	m := c.Monitor()
	status := m.readCluster(ctx, site, cluster, net.Conn)
	// readCluster returns the merged report, and stores the original in site.rawReports.
	stored, _ := site.rawReports.Load(cluster.Name)
	unmerged, _ := stored.(health.Report)
	status.Report = unmerged.WithPolicy(m.acceptedProblems(site, cluster.Name)) // marks the problems that the site accepts
	return status
}
