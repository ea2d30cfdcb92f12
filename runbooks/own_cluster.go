package runbooks

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/diag"
)

// ownCluster is the cluster that a runbook names, and where. The zero value names none, and allows every cluster.
type ownCluster struct {
	runbook, name string
	at            hcl.Range
}

// ownClusterOf reads the attribute cluster of a runbook. What is wrong with it is reported where the runbook is loaded.
func (l *loader) ownClusterOf(runbook *hcl.Block) (own ownCluster) {
	content, _, _ := runbook.Body.PartialContent(runbookSchema)
	if attr := content.Attributes["cluster"]; attr != nil {
		l.quietly(func() {
			if c := l.clusterReference(attr); c != nil {
				own = ownCluster{runbook.Labels[0], c.name, attr.Range}
			}
		})
	}
	return own
}

// allow refuses another cluster. who is what would lead the runbook there, and stands at at.
func (o ownCluster) allow(cluster, who string, at hcl.Range) diag.List {
	if o.name == "" || cluster == "" || cluster == o.name {
		return nil
	}
	return diag.Error("Runbook of another cluster", fmt.Sprintf(
		"The runbook %q is for the cluster %q (%s), but %s would have it work on the cluster %q. "+
			"Run it on its own cluster, or remove that line so that it works on its caller's.",
		o.runbook, o.name, place(o.at), who, cluster), at)
}

// allowHosts refuses the nodes of other clusters than the one that the runbook, or its caller, names.
func (bu *builder) allowHosts(names []string, attr *hcl.Attribute) diag.List {
	for _, cluster := range bu.l.clustersOf(names) {
		if wrong := bu.own.allow(cluster, attr.Name, attr.Expr.Range()); wrong != nil {
			return wrong
		}
	}
	return nil
}

// clustersOf are the clusters that have a node among some hosts.
func (l *loader) clustersOf(names []string) (clusters []string) {
	for _, name := range names {
		if h, ok := l.site.Host(name); ok && h.Cluster != "" && !slices.Contains(clusters, h.Cluster) {
			clusters = append(clusters, h.Cluster)
		}
	}
	return clusters
}

// clustersIn are those of an attribute hosts, as far as they are known before a run.
func (bu *builder) clustersIn(hosts *hcl.Attribute) (clusters []string) {
	if hosts == nil {
		return nil
	}
	probe := *bu
	bu.l.quietly(func() {
		names, _, _ := probe.hostsFunc(hosts, position{}, "")(engine.Scope{})
		clusters = bu.l.clustersOf(names)
	})
	return clusters
}

// allowCall refuses a task that would have the runbook which inner builds work on another cluster: a used runbook gets
// the cluster and the hosts of its caller.
func (bu *builder) allowCall(inner *builder, called, task *hcl.Block) diag.List {
	own, targets := bu.l.ownClusterOf(called), bu.clustersIn(bu.hosts)
	if own.name != "" {
		inner.own = own
	}
	if bu.cluster != nil && (own.name != "" || bu.hosts == nil) {
		targets = append(targets, bu.cluster.name)
	}
	return inner.allowTargets(called, targets, "the task at "+place(task.DefRange), task.DefRange)
}

// allowTargets refuses clusters that a runbook does not name. Without the attribute cluster, it names those of its hosts.
func (bu *builder) allowTargets(runbook *hcl.Block, targets []string, who string, at hcl.Range) diag.List {
	own := bu.l.ownClusterOf(runbook)
	named := []string{own.name}
	if own.name == "" {
		content, _, _ := runbook.Body.PartialContent(runbookSchema)
		if named = bu.clustersIn(content.Attributes["hosts"]); len(named) > 0 {
			own = ownCluster{runbook.Labels[0], named[0], content.Attributes["hosts"].Range}
		}
	}
	if i := slices.IndexFunc(targets, func(c string) bool { return !slices.Contains(named, c) }); i >= 0 {
		return own.allow(targets[i], who, at)
	}
	return nil
}
