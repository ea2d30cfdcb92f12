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

// A run holds the lease of one cluster, bu.cluster. In a site with several clusters, a task could still name a node of
// another one. That is an error if the task's module uses the run's cluster, as a drain does, and otherwise a warning.
//
// A called runbook may also be meant for another cluster. If a runbook with `cluster = cluster.east` calls one with
// `cluster = cluster.west`, then bu.cluster is east, and bu.own is west while the called tasks are built. A runbook without
// that attribute keeps the bu.own of its caller.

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
	mayUseCluster := usesCluster || spec.Name == "lua" // A script can call cluster().
	if mayUseCluster {
		// In the example, the error says that the runbook is for west, but "its caller" would run it on east.
		bu.l.report(bu.own.requireSameCluster(bu.cluster.name, "its caller", t.Range))
	}
	if usesCluster {
		bu.requireHostsInCluster(t, block, oncePerCluster)
	}
}

// requireHostsInCluster checks a task's hosts at the end of the load. Task results may select the hosts, so it also wraps
// t.Hosts to check them again whenever the engine evaluates them.
func (bu *builder) requireHostsInCluster(t *engine.Task, block *engine.Rolling, oncePerCluster bool) {
	hosts := t.Hosts
	bu.checks = append(bu.checks, func() {
		var beforeRun engine.Scope
		if names, unknown, _ := hosts(beforeRun); unknown == nil {
			bu.l.report(bu.refuseNodesOfOtherCluster(t, hostsActedOn(t, names, block, beforeRun), oncePerCluster))
		}
	})
	t.Hosts = func(s engine.Scope) ([]string, *engine.Unknown, diag.List) {
		names, unknown, diags := hosts(s)
		if unknown == nil {
			diags = slices.Concat(diags, bu.refuseNodesOfOtherCluster(t, hostsActedOn(t, names, block, s), oncePerCluster))
		}
		return names, unknown, diags
	}
}

// hostsActedOn returns the hosts on which a task really acts, given the names that t.Hosts has returned.
func hostsActedOn(t *engine.Task, names []string, block *engine.Rolling, s engine.Scope) []string {
	if names == nil && block != nil { // the task runs on the hosts of its rolling block
		names, _, _ = block.Over(s)
	}
	// A delegated task acts on its delegate, which is either the same for all hosts or set for each.
	if t.DelegateTo != "" {
		names = []string{t.DelegateTo}
	}
	return valuesOf(names, func(host string) string { return cmp.Or(t.Delegates[host], host) })
}

// refuseNodesOfOtherCluster returns an error if one of the hosts is in another cluster than the run's. For a task that runs
// once per cluster, one host in the run's cluster is enough.
func (bu *builder) refuseNodesOfOtherCluster(t *engine.Task, hosts []string, oncePerCluster bool) diag.List {
	clusters := bu.l.clustersOf(hosts)
	other := slices.IndexFunc(clusters, func(c string) bool { return c != bu.cluster.name })
	if other < 0 || (oncePerCluster && slices.Contains(clusters, bu.cluster.name)) {
		return nil
	}
	return diag.Error("Task for another cluster", fmt.Sprintf(
		"This task refers to a node of the cluster %q, but %s works with the runbook's cluster, which is %q. "+
			"Move the task to a runbook with cluster = cluster.%[1]s.", clusters[other], t.Module.Spec().Name, bu.cluster.name), t.Range)
}

// warnOfOtherClustersNodes points out the nodes of other clusters than the one that the runbook, or its caller, names.
func (bu *builder) warnOfOtherClustersNodes(names []string, attr *hcl.Attribute) diag.List {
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

// clustersOf are the clusters that have a node among some hosts.
func (l *loader) clustersOf(names []string) (clusters []string) {
	for _, name := range names {
		if h, ok := l.site.Host(name); ok && h.Cluster != "" && !slices.Contains(clusters, h.Cluster) {
			clusters = append(clusters, h.Cluster)
		}
	}
	return clusters
}
