package controller

import (
	"context"

	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/runbooks"
)

// ReadStatusVia reads a cluster's status over existing connections. It skips Report.Folded, so that the caller can apply
// other acceptances to the individual findings.
func (c *Controller) ReadStatusVia(ctx context.Context, net Network, doc *runbooks.Document, r Request) ClusterStatus {
	cluster, err := ChooseCluster(doc, r.Cluster)
	if err != nil {
		return ClusterStatus{Err: err}
	}
	site := &monitoredSite{Site: Site{Request: r}, doc: doc, net: net}
	m := c.Monitor()
	status := m.readCluster(ctx, site, cluster, net.Conn)
	kept, _ := site.reports.Load(cluster.Name)
	report, _ := kept.(health.Report)
	status.Report = report.Under(m.policy(site, cluster.Name))
	return status
}
