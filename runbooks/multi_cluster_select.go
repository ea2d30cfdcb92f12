package runbooks

import (
	"fmt"
	"path"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/zclconf/go-cty/cty"
)

// Each run works on one cluster, so a runbook for several clusters is built once for each. This file finds those clusters:
//
//  1. A runbook with `clusters = ["prod-*"]` is built for the clusters that match.
//  2. A runbook with `cluster` or `hosts`, or in a site with only one cluster, is built once.
//  3. Any other runbook is built for the clusters of the runbooks that it calls, if one of those depends on the run's
//     cluster or default hosts. If all their tasks name their own hosts, it is built once.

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
		if ok, _ := path.Match(pattern, name); ok { // a malformed pattern matches nothing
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
