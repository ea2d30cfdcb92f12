package controller

import (
	"context"

	"github.com/pxrun/pxrun/runbooks"
)

// StatusOver reads one cluster of a site that is open.
func (c *Controller) StatusOver(ctx context.Context, net Network, doc *runbooks.Document, r Request) ClusterStatus {
	cluster, err := ChooseCluster(doc, r.Cluster)
	if err != nil {
		return ClusterStatus{Err: err}
	}
	return c.Monitor().readCluster(ctx, &monitoredSite{Site: Site{Request: r}, doc: doc, net: net}, cluster)
}
