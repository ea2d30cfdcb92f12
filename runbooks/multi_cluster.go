package runbooks

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// A runbook with `clusters = ["prod-*"]` applies to several clusters, but each run works on only one. So the loader
// builds the runbook separately for each cluster. l.runbooks and l.infos list each runbook once, with its first build, and
// l.further keeps the other builds. multi_cluster_select.go determines the clusters.

// loadForClusters builds a runbook for the cluster that the user has chosen, or else for each of its clusters.
func (l *loader) loadForClusters(b *hcl.Block, clusters []string) {
	name, chosen := b.Labels[0], l.opts.Cluster
	if slices.Contains(clusters, chosen) {
		clusters = []string{chosen}
	} else if siteHasChosen := l.skeleton.clusterBy[chosen] != nil; siteHasChosen {
		clusters = clusters[:1] // the runbook is not for the chosen cluster, so one build is enough to validate it
		if aboutToRun := l.opts.Runbook == name; aboutToRun {
			l.report(rejectOtherCluster(name, l.clustersToBuildFor(b), chosen, "this run", b.DefRange))
		}
	}
	l.buildOncePerCluster(b, clusters)
}

// buildOncePerCluster builds a runbook for each of the clusters, but lists it only once, with the tags of all builds.
func (l *loader) buildOncePerCluster(b *hcl.Block, clusters []string) {
	name, first := b.Labels[0], len(l.runbooks)
	// usedOnce has the tasks of each runbook's first call, which taskCount omits.
	taskCountBefore, usedOnceBefore := l.taskCount, l.usedOnce
	l.forClusters(clusters, func(c *clusterDecl) {
		// The limit on tasks applies to one run, so each build starts with the same counters.
		l.taskCount, l.usedOnce = taskCountBefore, maps.Clone(usedOnceBefore)
		l.loadRunbook(b, c)
		// That has appended to l.runbooks and l.infos. Move any build but the first to l.further.
		l.infos[first].Tags = lists.AppendNew(l.infos[first].Tags, l.infos[len(l.infos)-1].Tags...)
		l.further[name] = append(l.further[name], l.runbooks[first+1:]...)
		l.runbooks, l.infos = l.runbooks[:first+1], l.infos[:first+1]
	})
}

// rejectOtherCluster returns an error if cluster is not one of the runbook's clusters. who names the caller in the
// message.
func rejectOtherCluster(runbook string, clusters []string, cluster, who string, at hcl.Range) diag.List {
	if clusters == nil || slices.Contains(clusters, cluster) {
		return nil
	}
	where := fmt.Sprintf("the cluster %q", cluster)
	if cluster == "" {
		where = "hosts without a cluster"
	}
	return diag.Error("Runbook of other clusters", fmt.Sprintf("The runbook %q is for %s, but %s would run it on %s.",
		runbook, enumerate(clusters), who, where), at)
}

// skipCallOnCluster reports whether a call is omitted because the called runbook is not for the current cluster. If the
// caller is for a and b, a callee for b is silently omitted on a. A callee with `clusters = ["c"]` could never run, which is
// an error.
func (bu *builder) skipCallOnCluster(called, task *hcl.Block) bool {
	l, cluster := bu.l, ""
	if bu.cluster != nil {
		cluster = bu.cluster.name
	}
	allowed := l.allowedClusters(called) // from `cluster` or `clusters`
	callerClusters := bu.many
	isClusterOfCaller := func(c string) bool { return slices.Contains(callerClusters, c) }
	belongsToOtherBuild := !slices.Contains(allowed, cluster) && slices.ContainsFunc(allowed, isClusterOfCaller)
	if belongsToOtherBuild {
		bu.info.Uses = append(bu.info.Uses, called.Labels[0]) // the runbook still counts as used
		return true
	}
	// Only `clusters` is checked here. checkCallCluster reports a wrong `cluster`.
	refused := rejectOtherCluster(called.Labels[0], l.clustersToBuildFor(called), cluster, "this task", task.DefRange)
	l.report(refused)
	return refused != nil
}

// forClusters evaluates something for each cluster. A problem is reported once, and names the clusters that have
// it, unless all do.
func (l *loader) forClusters(clusters []string, evaluate func(c *clusterDecl)) {
	var found diag.List
	clustersByProblem := map[string][]string{}
	for _, name := range clusters {
		diagsBefore, errorsBefore := len(l.diags), l.errors
		evaluate(l.skeleton.clusterBy[name])
		for _, d := range l.diags[diagsBefore:] {
			if clustersByProblem[d.Error()] == nil {
				found = append(found, d)
			}
			clustersByProblem[d.Error()] = lists.AppendNew(clustersByProblem[d.Error()], name)
		}
		l.diags, l.errors = l.diags[:diagsBefore], errorsBefore // withdrawn here, and reported once below
	}
	for _, d := range found {
		if affected := clustersByProblem[d.Error()]; len(affected) < len(clusters) {
			d.Detail += fmt.Sprintf(" This affects %s.", enumerate(affected))
		}
	}
	l.diags = append(l.diags, found...)
	l.errors += countErrors(found)
}
