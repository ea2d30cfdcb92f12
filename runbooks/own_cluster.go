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

// A run holds the lease of one cluster, and modules that change cluster settings act on that cluster. In a site with
// several clusters, a runbook with `cluster = cluster.test` must therefore not be called from a runbook for "prod", and
// a task must not drain a node of another cluster. This file detects such mismatches.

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
	spec := t.Module.Spec()
	oncePerCluster := spec.Scope == module.PerCluster && spec.Name != "pause" // a pause changes nothing
	usesCluster := oncePerCluster || slices.Contains(clusterBoundModules, spec.Name)
	if usesCluster || spec.Name == "lua" { // a script gets the cluster as a global
		bu.l.report(bu.own.requireSameCluster(bu.cluster.name, "its caller", t.Range))
	}
	if !usesCluster {
		return
	}
	bu.requireHostsInCluster(t, block, oncePerCluster)
}

// requireHostsInCluster checks a task's hosts at the end of the load, and again whenever the engine evaluates them.
// For a task that runs once per cluster, one host in the run's cluster is enough.
func (bu *builder) requireHostsInCluster(t *engine.Task, block *engine.Rolling, oncePerCluster bool) {
	spec, hosts := t.Module.Spec(), t.Hosts
	checkHosts := func(s engine.Scope, names []string) diag.List {
		if names == nil && block != nil { // the task runs on the hosts of its rolling block
			names, _, _ = block.Over(s)
		}
		// A delegated task acts on its delegate, which is either the same for all hosts or set for each.
		if t.DelegateTo != "" {
			names = []string{t.DelegateTo}
		}
		names = valuesOf(names, func(host string) string { return cmp.Or(t.Delegates[host], host) })
		clusters := bu.l.clustersOf(names)
		other := slices.IndexFunc(clusters, func(c string) bool { return c != bu.cluster.name })
		if other < 0 || (oncePerCluster && slices.Contains(clusters, bu.cluster.name)) {
			return nil
		}
		return diag.Error("Task for another cluster", fmt.Sprintf(
			"This task refers to a node of the cluster %q, but %s works with the runbook's cluster, which is %q. "+
				"Move the task to a runbook with cluster = cluster.%[1]s.", clusters[other], spec.Name, bu.cluster.name), t.Range)
	}
	t.Hosts = func(s engine.Scope) ([]string, *engine.Unknown, diag.List) {
		names, unknown, diags := hosts(s)
		if unknown == nil {
			diags = slices.Concat(diags, checkHosts(s, names))
		}
		return names, unknown, diags
	}
	bu.checks = append(bu.checks, func() {
		if names, unknown, _ := hosts(engine.Scope{}); unknown == nil {
			bu.l.report(checkHosts(engine.Scope{}, names))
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
func (bu *builder) checkCallCluster(inner *builder, called, task *hcl.Block, pos position) diag.List {
	content, _, _ := called.Body.PartialContent(runbookSchema)
	own := bu.l.ownClusterOf(called)
	targets := bu.l.clustersOf(bu.hostsAt(pos)) // the clusters on which the caller would run the runbook
	var intended []string                       // the clusters that the runbook names, in `cluster` or `hosts`
	if inner.hasOwnHosts() {
		intended = bu.l.clustersOf(inner.knownHosts())
		// The runbook does not inherit the caller's hosts, so only the run's cluster still matters.
		targets = slices.DeleteFunc(targets, func(c string) bool { return bu.cluster == nil || c != bu.cluster.name })
	}
	namesCluster := own.name != ""
	callerUsesAllNodes := bu.hosts == nil
	if bu.cluster != nil && (namesCluster || callerUsesAllNodes) {
		targets = append(targets, bu.cluster.name)
	}
	if namesCluster {
		inner.own = own // for the checks of the called runbook's tasks
		intended = append(intended, own.name)
	} else if len(intended) > 0 { // its hosts imply a cluster, so the message points to them
		own = ownCluster{called.Labels[0], intended[0], content.Attributes["hosts"].Range}
	}
	i := slices.IndexFunc(targets, func(c string) bool { return !slices.Contains(intended, c) })
	if i < 0 || !usesCallersTargets(called, content) {
		return nil
	}
	return own.requireSameCluster(targets[i], "the task at "+place(task.DefRange), task.DefRange)
}

// usesCallersTargets reports whether a runbook uses the hosts or the cluster that it is given.
func usesCallersTargets(runbook *hcl.Block, content *hcl.BodyContent) bool {
	return tasksWithoutHosts(content.Blocks) || usesOwnCluster(runbook.Body) || len(flattenBlocks(content.Blocks).OfType("rolling")) > 0
}

// clusterOfCalledRunbook finds a cluster for a runbook that names none: the cluster of a called runbook with its own
// hosts. Those hosts may be cluster.nodes, and the run needs that cluster's lease. It returns nil if there is none.
func (l *loader) clusterOfCalledRunbook(content *hcl.BodyContent, visited map[*hcl.Block]bool) (found *clusterDecl) {
	for _, task := range taskBlocksIn(content.Blocks...) {
		called, ok := l.decls.runbooks.get(task.Labels[0])
		if !ok || visited[called] {
			continue
		}
		visited[called] = true
		inner, _, _ := called.Body.PartialContent(runbookSchema)
		if inner.Attributes["hosts"] != nil && usesCallersTargets(called, inner) {
			l.quietly(func() { found = l.runbookCluster(inner, called.Body) })
		}
		if found == nil {
			found = l.clusterOfCalledRunbook(inner, visited)
		}
		if found != nil {
			return found
		}
	}
	return nil
}
