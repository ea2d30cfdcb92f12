package runbooks

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/zclconf/go-cty/cty"
)

// A runbook with `clusters = ["prod-*"]` applies to several clusters, but each run works on only one. So the loader
// builds the runbook separately for each cluster. A runbook that names no cluster or hosts gets the clusters of the
// runbooks that it calls.

// loadForClusters builds a multi-cluster runbook for Options.Cluster. If no cluster is chosen, it builds the runbook
// for each cluster: the first build goes to l.runbooks, and the others to l.further.
func (l *loader) loadForClusters(b *hcl.Block, clusters []string) {
	name, chosen := b.Labels[0], l.opts.Cluster
	if slices.Contains(clusters, chosen) {
		clusters = []string{chosen}
	} else if l.skeleton.clusterBy[chosen] != nil {
		clusters = clusters[:1] // the runbook is not for the chosen cluster, so one build is enough to validate it
		if l.opts.Runbook == name {
			l.report(rejectOtherCluster(name, l.clustersToBuildFor(b), chosen, "this run", b.DefRange))
		}
	}
	l.buildOncePerCluster(b, clusters)
}

// buildOncePerCluster builds a runbook for each of the clusters, but lists it only once, with the tags of all builds.
func (l *loader) buildOncePerCluster(b *hcl.Block, clusters []string) {
	name, first := b.Labels[0], len(l.runbooks)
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

// clustersToBuildFor lists the clusters that a runbook is built for, one at a time: those of its attribute clusters, or else
// those of the runbooks that it uses. It is nil for a runbook that is built once. l.many caches the results.
func (l *loader) clustersToBuildFor(b *hcl.Block) []string {
	if clusters, known := l.many[b]; known {
		return clusters
	}
	l.many[b] = nil // a runbook may use itself, which is reported later
	content, _, _ := b.Body.PartialContent(runbookSchema)
	if attr := content.Attributes["clusters"]; attr != nil {
		l.report(rejectConflictingAttributes(attr, content, "cluster", "hosts"))
		l.many[b] = l.selectClusters(attr)
		return l.many[b]
	}
	if len(l.skeleton.clusters) < 2 || content.Attributes["cluster"] != nil || content.Attributes["hosts"] != nil {
		return nil
	}
	l.many[b] = l.clustersOfCallees(b)
	return l.many[b]
}

// clustersOfCallees lists the clusters of the runbooks that b calls, or nil if one run can serve all of them.
func (l *loader) clustersOfCallees(b *hcl.Block) (clusters []string) {
	needed := false // runbooks whose tasks all name their hosts can share one run
	for _, task := range taskBlocksIn(b) {
		if called, ok := l.decls.runbooks.get(task.Labels[0]); ok {
			inner, _, _ := called.Body.PartialContent(runbookSchema)
			allowed := l.allowedClusters(called)
			clusters = lists.AppendNew(clusters, allowed...)
			needed = needed || (allowed != nil && usesCallersTargets(called, inner))
		}
	}
	if !needed {
		return nil
	}
	return clusters
}

// selectClusters reads an attribute clusters: a cluster, a pattern, or a list of these. Each comes once, in the
// order in which it is written.
func (l *loader) selectClusters(attr *hcl.Attribute) (chosen []string) {
	v, _ := l.eval(attr.Expr, scope{}).UnmarkDeep()
	items, names, at := []cty.Value{v}, l.skeleton.clusterNames(), attr.Expr.Range()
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
		pattern, found := item.AsString(), false
		for _, name := range names {
			if ok, _ := path.Match(pattern, name); ok { // a malformed pattern matches nothing
				chosen = lists.AppendNew(chosen, name)
				found = true
			}
		}
		if !found {
			l.report(diag.Error("No such cluster", fmt.Sprintf("No cluster matches %q.%s The site has: %s.",
				pattern, suggestion(pattern, names), strings.Join(names, ", ")), at))
		}
	}
	return chosen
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

// allowedClusters lists the clusters that a runbook may work on; nil for any.
func (l *loader) allowedClusters(b *hcl.Block) []string {
	if own := l.ownClusterOf(b); own.name != "" {
		return []string{own.name}
	}
	return l.clustersToBuildFor(b)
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

// skipCallOnCluster reports whether a call is omitted because the called runbook is not for the current cluster. That
// is an error unless the runbook is for another of the caller's clusters.
func (bu *builder) skipCallOnCluster(called, task *hcl.Block) bool {
	l, cluster := bu.l, ""
	if bu.cluster != nil {
		cluster = bu.cluster.name
	}
	allowed := l.allowedClusters(called)
	isClusterOfCaller := func(c string) bool { return slices.Contains(bu.many, c) }
	if !slices.Contains(allowed, cluster) && slices.ContainsFunc(allowed, isClusterOfCaller) {
		bu.info.Uses = append(bu.info.Uses, called.Labels[0])
		return true
	}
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
