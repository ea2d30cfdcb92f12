package runbooks

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// A run holds the lease of one cluster, and modules that change cluster settings act on that cluster. So a runbook with
// `cluster = cluster.test` must not be called from a runbook for "prod". This file detects such calls, and
// own_cluster_tasks.go checks single tasks.
//
// builder.cluster is the run's cluster, which a called runbook always inherits. builder.own is the cluster that the
// runbook itself names, or else its nearest caller.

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

// checkCallCluster refuses a call that would run a runbook on a cluster for which it was not written. Each cluster that the
// call passes on (targets) must be among those that the called runbook names in `cluster` or `hosts` (intended). A runbook
// that names none, or ignores what it is passed, can be called anywhere. inner builds the called runbook.
func (bu *builder) checkCallCluster(inner *builder, called, task *hcl.Block, pos position) diag.List {
	content, _, _ := called.Body.PartialContent(runbookSchema)
	own := bu.l.ownClusterOf(called)
	namesCluster := own.name != ""
	targets := bu.clustersPassedToCallee(inner, pos, namesCluster)
	var intended []string
	if inner.hasOwnHosts() {
		intended = bu.l.clustersOf(inner.knownHosts())
	}
	if namesCluster {
		inner.own = own // for the checks of the called runbook's tasks
		intended = append(intended, own.name)
	} else if len(intended) > 0 { // its hosts imply a cluster, so the message points to them
		own = ownCluster{called.Labels[0], intended[0], content.Attributes["hosts"].Range}
	}
	if len(intended) == 0 {
		return nil
	}
	i := slices.IndexFunc(targets, func(c string) bool { return !slices.Contains(intended, c) })
	if i < 0 || !usesDefaultTargets(called, content) {
		return nil
	}
	return own.requireSameCluster(targets[i], "the task at "+place(task.DefRange), task.DefRange)
}

// clustersPassedToCallee returns the clusters that a called runbook gets from its caller: through the caller's hosts, and
// as the run's cluster. calleeNamesCluster says that the called runbook has a `cluster` attribute.
func (bu *builder) clustersPassedToCallee(callee *builder, pos position, calleeNamesCluster bool) []string {
	clusters := bu.l.clustersOf(bu.hostsAt(pos))
	if callee.hasOwnHosts() { // it does not inherit the caller's hosts, so only the run's cluster still matters
		clusters = slices.DeleteFunc(clusters, func(c string) bool { return bu.cluster == nil || c != bu.cluster.name })
	}
	// The run's cluster counts if it would replace the callee's `cluster`, or if its nodes are the caller's hosts.
	callerUsesAllNodes := bu.hosts == nil
	if bu.cluster != nil && (calleeNamesCluster || callerUsesAllNodes) {
		clusters = append(clusters, bu.cluster.name)
	}
	return clusters
}

// usesDefaultTargets reports whether a runbook's steps depend on its hosts or cluster, be they its own or inherited.
func usesDefaultTargets(runbook *hcl.Block, content *hcl.BodyContent) bool {
	return tasksWithoutHosts(content.Blocks) ||
		usesOwnCluster(runbook.Body) || // it reads cluster.nodes, cluster.name or cluster.vars
		len(flattenBlocks(content.Blocks).OfType("rolling")) > 0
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
		if inner.Attributes["hosts"] != nil && usesDefaultTargets(called, inner) {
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
