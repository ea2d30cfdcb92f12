package runbooks

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wildcard"
	"github.com/zclconf/go-cty/cty"
)

// A runbook with `clusters = ["prod-*"]` applies to several clusters, but each run works on only one. So the loader
// builds the runbook's steps separately for each cluster. To the user it remains one runbook: it is listed once, and a
// mistake in it is reported once.
//
//  1. A runbook with `clusters = ["prod-*"]` is built for the clusters that match.
//  2. A runbook with `cluster` or `hosts`, or in a site with only one cluster, is built once.
//  3. Any other runbook is built for the clusters of the runbooks that it calls, if one of those depends on the run's
//     cluster or default hosts. If all their tasks name their own hosts, it is built once.

// loadForClusters builds a runbook that is declared for the given clusters. If the user has chosen
//
//   - one of these clusters, the runbook is built for that cluster;
//   - another cluster of the site, it is built for its first cluster, only to validate it;
//   - no cluster of the site, it is built for each of its clusters.
func (l *loader) loadForClusters(runbook *hcl.Block, clusters []string) {
	name, chosen := runbook.Labels[0], l.opts.Cluster
	if slices.Contains(clusters, chosen) {
		clusters = []string{chosen}
	} else if chosenExists := l.skeleton.clusterBy[chosen] != nil; chosenExists {
		clusters = clusters[:1]
		if aboutToRun := l.opts.Runbook == name; aboutToRun {
			l.report(rejectOtherCluster(name, l.clustersToBuildFor(runbook), chosen, "this run", runbook.DefRange))
		}
	}
	l.buildOncePerCluster(runbook, clusters)
}

func (l *loader) buildOncePerCluster(runbook *hcl.Block, clusters []string) {
	firstIndex := len(l.runbooks)
	// The limit on the number of tasks applies to one run, and so to one cluster. Reset its two counters before each build.
	taskCountBefore, usedOnceBefore := l.taskCount, l.usedOnce
	l.forClusters(clusters, func(c *clusterDecl) {
		l.taskCount, l.usedOnce = taskCountBefore, maps.Clone(usedOnceBefore)
		l.loadRunbook(runbook, c) // appends the build to l.runbooks, and its description to l.infos
		l.listOnlyFirstBuild(runbook.Labels[0], firstIndex)
	})
}

// listOnlyFirstBuild keeps a runbook from being listed once for each cluster. Its first build stays in l.runbooks and l.infos,
// and collects the tags of all builds. The other builds move to l.further.
func (l *loader) listOnlyFirstBuild(runbook string, firstIndex int) {
	latestTags := l.infos[len(l.infos)-1].Tags
	l.infos[firstIndex].Tags = lists.AppendNew(l.infos[firstIndex].Tags, latestTags...)
	l.further[runbook] = append(l.further[runbook], l.runbooks[firstIndex+1:]...)
	l.runbooks, l.infos = l.runbooks[:firstIndex+1], l.infos[:firstIndex+1]
}

// forClusters evaluates something for each cluster. A problem is reported once, and names the clusters that have
// it, unless all do.
func (l *loader) forClusters(clusters []string, evaluate func(c *clusterDecl)) {
	var distinctProblems diag.List
	clustersByProblem := map[string][]string{}
	for _, name := range clusters {
		diagsBefore, errorsBefore := len(l.diags), l.errors
		evaluate(l.skeleton.clusterBy[name])
		for _, d := range l.diags[diagsBefore:] {
			if clustersByProblem[d.Error()] == nil {
				distinctProblems = append(distinctProblems, d)
			}
			clustersByProblem[d.Error()] = lists.AppendNew(clustersByProblem[d.Error()], name)
		}
		l.diags, l.errors = l.diags[:diagsBefore], errorsBefore // withdrawn here, and reported once below
	}
	for _, d := range distinctProblems {
		if affected := clustersByProblem[d.Error()]; len(affected) < len(clusters) {
			d.Detail += fmt.Sprintf(" This affects %s.", enumerate(affected))
		}
	}
	l.diags = append(l.diags, distinctProblems...)
	l.errors += countErrors(distinctProblems)
}

// skipCallOnCluster reports whether a task that calls another runbook is left out of the current build. Suppose that the
// caller is for the clusters a and b, and is being built for a. If the called runbook has
//
//	clusters = ["a"]   the call is built
//	clusters = ["b"]   the call is skipped silently, because the build for b has it
//	clusters = ["c"]   the call is skipped with an error, because it could never run
func (bu *builder) skipCallOnCluster(called, task *hcl.Block) bool {
	current := ""
	if bu.cluster != nil {
		current = bu.cluster.name
	}
	if bu.isCalledInOtherBuild(called, current) {
		bu.info.Uses = append(bu.info.Uses, called.Labels[0]) // the runbook still counts as used
		return true
	}
	// This list is nil for a runbook with the singular attribute `cluster`, which checkCallCluster checks instead.
	calledClusters := bu.l.clustersToBuildFor(called)
	refused := rejectOtherCluster(called.Labels[0], calledClusters, current, "this task", task.DefRange)
	bu.l.report(refused)
	return refused != nil
}

// isCalledInOtherBuild reports whether the called runbook is not for the current cluster, but for another of the caller's.
func (bu *builder) isCalledInOtherBuild(called *hcl.Block, current string) bool {
	callerClusters, calledClusters := bu.many, bu.l.allowedClusters(called)
	return !slices.Contains(calledClusters, current) &&
		lists.Overlap(calledClusters, callerClusters)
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

// clustersToBuildFor returns the clusters of the runbook b, or nil if it is built only once. l.many caches the results.
func (l *loader) clustersToBuildFor(b *hcl.Block) []string {
	if clusters, known := l.many[b]; known {
		return clusters
	}
	l.many[b] = nil // a runbook may use itself, which is reported later
	content := runbookContent(b)
	if attr := content.Attributes["clusters"]; attr != nil {
		l.report(rejectConflictingAttributes(attr, content, "cluster", "hosts"))
		l.many[b] = l.selectClusters(attr)
		return l.many[b]
	}
	namesTargets := content.Attributes["cluster"] != nil || content.Attributes["hosts"] != nil
	if namesTargets || len(l.skeleton.clusters) < 2 {
		return nil
	}
	l.many[b] = l.clustersOfCallees(b)
	return l.many[b]
}

// clustersOfCallees lists the clusters of the runbooks that b calls, or nil if one run can serve all of them.
func (l *loader) clustersOfCallees(b *hcl.Block) (clusters []string) {
	needsRunPerCluster := false
	for _, task := range taskBlocksIn(b) {
		if called, ok := l.decls.runbooks.get(task.Labels[0]); ok {
			allowed := l.allowedClusters(called)
			clusters = lists.AppendNew(clusters, allowed...)
			needsRunPerCluster = needsRunPerCluster || (allowed != nil && usesDefaultTargets(called))
		}
	}
	if !needsRunPerCluster {
		return nil
	}
	return clusters
}

// allowedClusters lists the clusters that a runbook may work on, or nil for any. Unlike clustersToBuildFor, it also counts
// the singular attribute `cluster`.
func (l *loader) allowedClusters(b *hcl.Block) []string {
	if own := l.ownClusterOf(b); own.name != "" {
		return []string{own.name}
	}
	return l.clustersToBuildFor(b)
}

// selectClusters reads an attribute clusters: a cluster, a pattern, or a list of these. Each comes once, in the
// order in which it is written.
func (l *loader) selectClusters(attr *hcl.Attribute) (chosen []string) {
	v, _ := l.eval(attr.Expr, scope{}).UnmarkDeep()
	items, at := []cty.Value{v}, attr.Expr.Range()
	if t := v.Type(); v.IsKnown() && !v.IsNull() && (t.IsTupleType() || t.IsListType() || t.IsSetType()) {
		if items = v.AsValueSlice(); len(items) == 0 {
			l.report(diag.Error("No cluster", "The argument \"clusters\" is empty. Specify at least one cluster.", at))
		}
	}
	for _, item := range items {
		if t := item.Type(); !item.IsNull() && t.IsObjectType() && t.HasAttribute("nodes") && t.HasAttribute("name") {
			item = item.GetAttr("name") // the item is a reference such as cluster.lab
		}
		if !item.IsKnown() {
			continue // reported where it comes from
		}
		if item.IsNull() || item.Type() != cty.String {
			l.report(wrongType("clusters", `a list of clusters or patterns, such as [cluster.lab, "prod-*"]`, item, at))
			continue
		}
		chosen = lists.AppendNew(chosen, l.matchClusterPattern(item.AsString(), at)...)
	}
	return chosen
}

// matchClusterPattern returns the clusters whose names match, and reports an error if there are none.
func (l *loader) matchClusterPattern(pattern string, at hcl.Range) (matches []string) {
	names := l.skeleton.clusterNames()
	for _, name := range names {
		ok, err := wildcard.Match(pattern, name)
		if err != nil {
			l.report(diag.Error("Invalid pattern", err.Error()+".", at))
			return nil
		}
		if ok {
			matches = append(matches, name)
		}
	}
	if len(matches) == 0 {
		l.report(diag.Error("No such cluster", fmt.Sprintf("No cluster matches %q.%s The site has: %s.",
			pattern, suggestion(pattern, names), strings.Join(names, ", ")), at))
	}
	return matches
}

// rejectConflictingAttributes reports each of the other attributes that is set together with attr.
func rejectConflictingAttributes(attr *hcl.Attribute, content *hcl.BodyContent, others ...string) (diags diag.List) {
	for _, name := range others {
		if other := content.Attributes[name]; other != nil {
			diags = append(diags, diag.Error("Conflicting attributes",
				fmt.Sprintf("%s and %s cannot be used together. Remove one of them.", attr.Name, name), other.Range)...)
		}
	}
	return diags
}
