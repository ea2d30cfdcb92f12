package controller

import (
	"context"
	"slices"
	"strings"
)

// Maintenance completes a request so that Plan or Apply take a node out of service for manual work.
func (c *Controller) Maintenance(ctx context.Context, r Request, node string) (Request, error) {
	doc, err := c.loadWithoutWarnings(ctx, Request{Files: r.Files, Vars: r.Vars, VarFiles: r.VarFiles}, WithoutSecrets)
	if err != nil {
		return r, err
	}
	nodes := nodesOf(doc.Site)
	if len(nodes) == 0 {
		return r, Invalid("the site has no cluster nodes.\n" + addCluster)
	}
	if !slices.Contains(nodes, node) {
		return r, Invalid("%q is not a node of this site, which has %s", node, strings.Join(nodes, ", "))
	}
	host, _ := doc.Site.Host(node)
	r.Runbook, r.Cluster, r.Arguments = "maintenance", host.Cluster, slices.Concat(r.Arguments, []string{"node=" + node})
	return r, nil
}
