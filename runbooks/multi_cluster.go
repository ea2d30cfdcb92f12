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

// clusterVars evaluates the vars of a cluster.
func (l *loader) clusterVars(c *clusterDecl) cty.Value {
	l.attributes(c.content, scope{}).object("vars", &c.vars)
	return cty.ObjectVal(c.vars)
}

// hasVars reports whether cluster.NAME.vars exists. If no cluster of the site sets vars, the attribute is omitted, so
// that existing for expressions over a cluster see no new key.
func (s *skeleton) hasVars(c *clusterDecl) bool {
	_, taken := c.node("vars")
	return !taken && slices.ContainsFunc(s.clusters, func(o *clusterDecl) bool { return o.content.Attributes["vars"] != nil })
}

// isCurrentClusterAttribute reports whether cluster.NAME means an attribute of the current cluster rather than a
// cluster.
func (s *skeleton) isCurrentClusterAttribute(name string) bool {
	return name == "nodes" || name == "name" || name == "vars" && s.clusterBy[name] == nil
}

// clustersSeenFrom returns the HCL variable `cluster` for a runbook or schedule that works on c.
func (l *loader) clustersSeenFrom(c *clusterDecl) cty.Value {
	if seen, known := l.seenFrom[c]; known {
		return seen
	}
	clusters := l.values["cluster"].AsValueMap()
	own := clusters[c.name]
	clusters["nodes"], clusters["name"] = own.GetAttr("nodes"), own.GetAttr("name")
	if l.skeleton.hasVars(c) && l.skeleton.isCurrentClusterAttribute("vars") {
		clusters["vars"] = own.GetAttr("vars")
	}
	l.seenFrom[c] = cty.ObjectVal(clusters)
	return l.seenFrom[c]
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
			item = item.GetAttr("name")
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
				chosen, found = lists.AppendNew(chosen, name), true
			}
		}
		if !found {
			l.report(diag.Error("No such cluster", fmt.Sprintf("No cluster matches %q.%s The site has: %s.",
				pattern, suggestion(pattern, names), strings.Join(names, ", ")), at))
		}
	}
	return chosen
}

// clustersToBuildFor lists the clusters that a runbook is built for, one at a time: those of its attribute clusters, or else
// those of the runbooks that it uses. It is nil for a runbook that is built once.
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
	var clusters []string
	needed := false // runbooks whose tasks all name their hosts can share one run
	for _, task := range taskBlocksIn(b) {
		if called, ok := l.decls.runbooks.get(task.Labels[0]); ok {
			inner, _, _ := called.Body.PartialContent(runbookSchema)
			bound := l.allowedClusters(called)
			clusters = lists.AppendNew(clusters, bound...)
			needed = needed || bound != nil && usesCallersTargets(called, inner)
		}
	}
	if needed {
		l.many[b] = clusters
	}
	return l.many[b]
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
	bound := l.allowedClusters(called)
	if !slices.Contains(bound, cluster) && slices.ContainsFunc(bound, func(c string) bool { return slices.Contains(bu.many, c) }) {
		bu.info.Uses = append(bu.info.Uses, called.Labels[0])
		return true
	}
	refused := rejectOtherCluster(called.Labels[0], l.clustersToBuildFor(called), cluster, "this task", task.DefRange)
	l.report(refused)
	return refused != nil
}

// loadForClusters builds a multi-cluster runbook for Options.Cluster. If no cluster is chosen, it builds the runbook
// for each cluster: the first build goes to l.runbooks, and the others to l.further.
func (l *loader) loadForClusters(b *hcl.Block, clusters []string) {
	name, chosen := b.Labels[0], l.opts.Cluster
	if slices.Contains(clusters, chosen) {
		clusters = []string{chosen}
	} else if l.skeleton.clusterBy[chosen] != nil {
		if clusters = clusters[:1]; l.opts.Runbook == name {
			l.report(rejectOtherCluster(name, l.clustersToBuildFor(b), chosen, "this run", b.DefRange))
		}
	}
	kept, tasks, used := len(l.runbooks), l.taskCount, l.usedOnce
	l.forClusters(clusters, func(c *clusterDecl) {
		l.taskCount, l.usedOnce = tasks, maps.Clone(used) // the limit is that of one run
		l.loadRunbook(b, c)
		l.infos[kept].Tags = lists.AppendNew(l.infos[kept].Tags, l.infos[len(l.infos)-1].Tags...)
		l.further[name] = append(l.further[name], l.runbooks[kept+1:]...)
		l.runbooks, l.infos = l.runbooks[:kept+1], l.infos[:kept+1]
	})
}

// forClusters evaluates something for each cluster. A problem is reported once, and names the clusters that have
// it, unless all do.
func (l *loader) forClusters(clusters []string, evaluate func(c *clusterDecl)) {
	var found diag.List
	having := map[string][]string{}
	for _, name := range clusters {
		known, errors := len(l.diags), l.errors
		evaluate(l.skeleton.clusterBy[name])
		for _, d := range l.diags[known:] {
			if having[d.Error()] == nil {
				found = append(found, d)
			}
			having[d.Error()] = lists.AppendNew(having[d.Error()], name)
		}
		l.diags, l.errors = l.diags[:known], errors
	}
	for _, d := range found {
		if some := having[d.Error()]; len(some) < len(clusters) {
			d.Detail += fmt.Sprintf(" This affects %s.", enumerate(some))
		}
	}
	l.diags = append(l.diags, found...)
	l.errors += countErrors(found)
}
