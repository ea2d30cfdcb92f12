package runbooks

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// A defaults block sets arguments of a built-in runbook for the whole site. With `cluster = cluster.NAME`, the block
// applies only to that cluster, and its values override those for the whole site.

var defaultsSelector = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "cluster"}}}

// splitClusterDefaults returns the cluster to which a defaults block is limited, and the block without that attribute.
func splitClusterDefaults(b *hcl.Block) (cluster string, rest *hcl.Block) {
	content, body, _ := b.Body.PartialContent(defaultsSelector) // the attribute is optional
	attr := content.Attributes["cluster"]
	if attr == nil {
		return "", b
	}
	ref, _ := hcl.AbsTraversalForExpr(attr.Expr)
	if len(ref) != 2 || ref.RootName() != "cluster" { // the runbook of a library may have an argument of that name
		return "", b
	}
	cluster, _ = step(ref, 1)
	rest = new(*b)
	rest.Body = body
	return cluster, rest
}

func (d *declarations) addClusterDefaults(cluster string, b *hcl.Block) diag.List {
	if d.clusterDefaults[cluster] == nil {
		d.clusterDefaults[cluster] = &named{}
	}
	return d.clusterDefaults[cluster].add(b)
}

func (l *loader) loadClusterDefaults(cluster string) siteDefaults {
	blocks := l.decls.clusterDefaults[cluster]
	if _, known := l.decls.clusters.get(cluster); !known {
		detail := fmt.Sprintf("The site has no cluster %q.%s", cluster, suggestion(cluster, l.decls.clusters.order))
		l.report(diag.Error(diag.Unknown("cluster"), detail, blocks.byName[blocks.order[0]].DefRange))
	}
	return l.evaluateDefaults(blocks)
}

// overlaidWith lets each value of a cluster replace the value for the whole site.
func (d siteDefaults) overlaidWith(cluster siteDefaults) siteDefaults {
	all := siteDefaults{}
	maps.Copy(all, d)
	for runbook, values := range cluster {
		all[runbook] = d.fillDefaults(values, runbook)
	}
	return all
}

// effectiveDefaults returns the site's defaults, overridden by the defaults for the runbook's cluster.
func (bu *builder) effectiveDefaults() siteDefaults {
	if bu.cluster == nil {
		return bu.l.defaults
	}
	return bu.l.defaults.overlaidWith(bu.l.clusterDefaults[bu.cluster.name])
}

// ClusterDefaults names the arguments in the defaults block that a runbook has for one cluster, if that block exists.
func (d *Document) ClusterDefaults(runbook, cluster string) (arguments []string, exists bool) {
	values, exists := d.clusterDefaults[cluster][runbook]
	return slices.Sorted(maps.Keys(values)), exists
}
