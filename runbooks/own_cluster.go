package runbooks

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// ownCluster is the value and source range of a runbook's `cluster` attribute. The zero value allows every cluster.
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

// requireSameCluster returns an error if the runbook would run on another cluster than its own. who and at describe the
// caller, for the message.
func (o ownCluster) requireSameCluster(cluster, who string, at hcl.Range) diag.List {
	if o.name == "" || cluster == "" || cluster == o.name {
		return nil
	}
	return diag.Error("Runbook of another cluster", fmt.Sprintf(
		"The runbook %q is for the cluster %q (%s), but %s would run it on the cluster %q. "+
			"Run the runbook on the cluster that it specifies. To use the caller's cluster instead, remove the \"cluster\" attribute from the runbook.",
		o.runbook, o.name, place(o.at), who, cluster), at)
}

// warnOfHosts points out the nodes of other clusters than the one that the runbook, or its caller, names.
func (bu *builder) warnOfHosts(names []string, attr *hcl.Attribute) diag.List {
	for _, cluster := range bu.l.clustersOf(names) {
		if bu.own.name != "" && cluster != bu.own.name {
			return diag.Warning("Node of another cluster", fmt.Sprintf(
				"%s names a node of the cluster %q, but the runbook %q is for the cluster %q (%s). "+
					"The run takes the lease (lock) and changes cluster settings only on the runbook's cluster.",
				attr.Name, cluster, bu.own.runbook, bu.own.name, place(bu.own.at)), attr.Expr.Range())
		}
	}
	return nil
}

// clusterBoundModules work on one host, but also use the runbook's cluster.
var clusterBoundModules = []string{"drain", "fence_device", "handover", "release"}

// restrictToCluster refuses a task whose module acts on the run's cluster, if the task's hosts or its runbook belong to
// a different cluster.
func (bu *builder) restrictToCluster(t *engine.Task, block *engine.Rolling) {
	if bu.cluster == nil || len(bu.l.skeleton.clusters) < 2 {
		return
	}
	spec, hosts := t.Module.Spec(), t.Hosts
	whole := spec.Scope == module.PerCluster && spec.Name != "pause"
	bound := whole || slices.Contains(clusterBoundModules, spec.Name)
	if bound || spec.Name == "lua" { // a script gets the cluster as a global
		bu.l.report(bu.own.requireSameCluster(bu.cluster.name, "its caller", t.Range))
	}
	if !bound {
		return
	}
	judge := func(s engine.Scope, names []string) diag.List {
		if names == nil && block != nil {
			names, _, _ = block.Over(s)
		}
		if t.DelegateTo != "" {
			names = []string{t.DelegateTo}
		}
		names = valuesOf(names, func(host string) string { return cmp.Or(t.Delegates[host], host) })
		clusters := bu.l.clustersOf(names)
		other := slices.IndexFunc(clusters, func(c string) bool { return c != bu.cluster.name })
		if other < 0 || whole && slices.Contains(clusters, bu.cluster.name) {
			return nil
		}
		return diag.Error("Task for another cluster", fmt.Sprintf(
			"This task refers to a node of the cluster %q, but %s works with the runbook's cluster, which is %q. "+
				"Move the task to a runbook with cluster = cluster.%[1]s.", clusters[other], spec.Name, bu.cluster.name), t.Range)
	}
	t.Hosts = func(s engine.Scope) ([]string, *engine.Unknown, diag.List) {
		names, unknown, diags := hosts(s)
		if unknown == nil {
			diags = slices.Concat(diags, judge(s, names))
		}
		return names, unknown, diags
	}
	bu.checks = append(bu.checks, func() {
		if names, unknown, _ := hosts(engine.Scope{}); unknown == nil {
			bu.l.report(judge(engine.Scope{}, names))
		}
	})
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

// checkCallCluster refuses a call that would run a runbook on a cluster for which it was not written. A called runbook
// inherits its caller's cluster, and also the hosts unless it has its own. inner builds the called runbook.
func (bu *builder) checkCallCluster(inner *builder, called, task *hcl.Block, p position) diag.List {
	content, _, _ := called.Body.PartialContent(runbookSchema)
	own, targets := bu.l.ownClusterOf(called), bu.l.clustersOf(bu.hostsAt(p))
	var named []string
	if inner.hasOwnHosts() {
		named = bu.l.clustersOf(inner.knownHosts())
		targets = slices.DeleteFunc(targets, func(c string) bool { return bu.cluster == nil || c != bu.cluster.name })
	}
	if bu.cluster != nil && (own.name != "" || bu.hosts == nil) {
		targets = append(targets, bu.cluster.name)
	}
	if own.name != "" {
		inner.own, named = own, append(named, own.name)
	} else if len(named) > 0 {
		own = ownCluster{called.Labels[0], named[0], content.Attributes["hosts"].Range}
	}
	i := slices.IndexFunc(targets, func(c string) bool { return !slices.Contains(named, c) })
	if i < 0 || !usesCallersTargets(called, content) {
		return nil
	}
	return own.requireSameCluster(targets[i], "the task at "+place(task.DefRange), task.DefRange)
}

// usesCallersTargets reports whether a runbook uses the hosts or the cluster that it is given.
func usesCallersTargets(runbook *hcl.Block, content *hcl.BodyContent) bool {
	return tasksWithoutHosts(content.Blocks) || usesOwnCluster(runbook.Body) || len(flattenBlocks(content.Blocks).OfType("rolling")) > 0
}
