package runbooks

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// A block such as `defaults "rolling_upgrade" { … }` sets arguments for every use of a built-in runbook.
// This file evaluates those blocks. Each value is kept as a `given`, which also records where it was written, for
// messages.
//
// With `cluster = cluster.NAME`, a block applies only to that cluster, and overrides the values for the whole site.

// siteDefaults are the values of the defaults blocks, by runbook and argument.
type siteDefaults map[string]map[string]given

func (l *loader) loadDefaults() {
	l.defaults = l.evaluateDefaults(&l.decls.defaults)
	l.clusterDefaults = map[string]siteDefaults{}
	for _, cluster := range slices.Sorted(maps.Keys(l.decls.clusterDefaults)) {
		l.clusterDefaults[cluster] = l.loadClusterDefaults(cluster)
	}
}

func (l *loader) evaluateDefaults(blocks *named) siteDefaults {
	all := siteDefaults{}
	for _, name := range blocks.order {
		b, _ := blocks.get(name)
		_, isDeclared := l.decls.runbooks.get(name)
		fromLibrary := slices.Contains(l.libraries.runbooks, name) // such a runbook is refused below, because it is not built in
		if isDeclared && !fromLibrary {
			detail := fmt.Sprintf("The site declares its own runbook %q, so this block has no effect. Set \"default\" in that runbook's argument blocks.", name)
			l.report(diag.Warning("Defaults without effect", detail, b.LabelRanges[0]))
			continue
		}
		builtIn, found := l.stockRunbook(name)
		if !found {
			detail := fmt.Sprintf("There is no built-in runbook %q.%s", name, suggestion(name, stockNames()))
			l.report(diag.Error(diag.Unknown("runbook"), detail, b.LabelRanges[0]))
			continue
		}
		all[name] = l.defaultsIn(b, builtIn)
	}
	return all
}

// defaultsIn evaluates the defaults block b, which may set only the arguments that the runbook declares.
func (l *loader) defaultsIn(b, runbook *hcl.Block) map[string]given {
	declared, _ := contentOf(runbook, runbookSchema)
	schema := &hcl.BodySchema{}
	for _, argument := range declared.Blocks.OfType("argument") {
		schema.Attributes = append(schema.Attributes, hcl.AttributeSchema{Name: argument.Labels[0]})
	}
	content, diags := b.Body.Content(schema)
	what := fmt.Sprintf("The runbook %q", b.Labels[0])
	l.report(bodyPlace{what: what, owner: b.Labels[0], body: b.Body, schema: schema, at: b.DefRange}.explain(diags))
	values := map[string]given{}
	for name, attr := range content.Attributes {
		if v, at, ok := l.attributes(content, scope{}).value(name); ok {
			allowsExtraAttributes := refersToObject(attr.Expr) // a host, for example, has more than the argument's type lists
			values[name] = given{value: v, from: "the defaults block", at: at, wider: allowsExtraAttributes}
		}
	}
	return values
}

// fillDefaults returns a copy of values in which missing arguments have the runbook's defaults.
func (d siteDefaults) fillDefaults(values map[string]given, runbook string) map[string]given {
	all := map[string]given{}
	maps.Copy(all, d[runbook])
	maps.Copy(all, values)
	return all
}

// ArgumentsWithDefaults is BuiltInArguments with the values of the site's defaults block; nil without such a block.
func (d *Document) ArgumentsWithDefaults(runbook string) []Argument {
	if d == nil {
		return nil
	}
	values := d.defaults.inheritedBy(runbook) // from the defaults of rolling_upgrade
	maps.Copy(values, d.defaults[runbook])
	if len(values) == 0 {
		return nil
	}
	arguments := BuiltInArguments(runbook)
	for i, a := range arguments {
		if g, set := values[a.Name]; set {
			arguments[i].Default = g.value
		}
	}
	return arguments
}

// SetsDefault reports whether the runbook's own defaults block sets an argument.
func (d *Document) SetsDefault(runbook, argument string) bool {
	_, set := d.defaults[runbook][argument]
	return set
}

// TakesDefaults reports whether a defaults block can set the arguments of a runbook, and whether the site has that block.
func (d *Document) TakesDefaults(runbook string) (allowed, hasBlock bool) {
	allowed = IsBuiltIn(runbook)
	// Both `defaults "NAME"` and `runbook "NAME"` are listed under this key. The latter replaces the built-in runbook.
	for _, part := range d.declarationsByName()["runbook."+runbook] {
		if b, ok := part.(*hclsyntax.Block); ok {
			allowed = allowed && b.Type != "runbook"
			hasBlock = hasBlock || b.Type == "defaults"
		}
	}
	return allowed, hasBlock
}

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
