package runbooks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/runbooks/stock"
)

// stockRunbook finds a built-in runbook and makes its file one of the document's, for excerpts in diagnostics.
func (l *loader) stockRunbook(name string) (*hcl.Block, bool) {
	if b, ok := l.stock[name]; ok {
		return b, true
	}
	text, ok := stock.Source(name)
	if !ok {
		return nil, false
	}
	file := builtInFolder + name + ".hcl"
	parsed, diags := parse(text, file)
	l.report(diags)
	if parsed == nil {
		return nil, false
	}
	l.src.files[file] = parsed
	d, diags := declare([]hcl.Body{parsed.Body})
	l.report(diags)
	b, ok := d.runbooks.get(name)
	if ok {
		l.stock[name] = b
	}
	return b, ok
}

func stockNames() []string { return stock.Names() }

// wanted are the runbooks to build: those of the files, and the built-in one that is to be run.
func (l *loader) wanted() []string {
	names := l.decls.runbooks.order
	if name := l.opts.Runbook; name != "" {
		if slices.Contains(l.libraries.runbooks, name) {
			return append(slices.Clip(names), name)
		}
		if _, own := l.decls.runbooks.get(name); !own {
			if _, ok := l.stockRunbook(name); ok && l.hasItsCluster(name) {
				return append(names[:len(names):len(names)], name)
			}
		}
	}
	return names
}

// hasItsCluster reports whether a built-in runbook finds the cluster that it is for: the only one of the site.
func (l *loader) hasItsCluster(name string) bool {
	clusters := l.skeleton.clusterNames()
	switch {
	case !stock.NeedsCluster(name), len(clusters) == 1, l.skeleton.clusterBy[l.opts.Cluster] != nil:
		return true
	case l.src.diags.HasErrors(): // the cluster may stand in what could not be read
	case len(clusters) == 0:
		l.report(diag.Error("No cluster", fmt.Sprintf(`The runbook %q requires a cluster, but the site declares no cluster. `+
			`Declare it with cluster "name" { node "pve1" { … } }, or import it from a node: pxrun import root@NODE -o cluster.hcl`, name), diag.Range{}))
	default:
		l.report(diag.Error("Which cluster?", fmt.Sprintf("The runbook %q runs on one cluster, but the site has %d: %s. "+
			"Select a cluster with --cluster %s, or all clusters with --cluster '*'.",
			name, len(clusters), strings.Join(clusters, ", "), clusters[0]), diag.Range{}))
	}
	return false
}

// withoutCluster reports whether a name means a built-in runbook that works on no cluster.
func (l *loader) withoutCluster(name string) bool {
	_, own := l.decls.runbooks.get(name)
	return !own && !slices.Contains(l.libraries.runbooks, name) && !stock.NeedsCluster(name)
}

// BuiltInArguments are the arguments of a built-in runbook, in their declared order. It needs no site.
func BuiltInArguments(name string) []Argument {
	text, _ := stock.Source(name)
	file, _ := parse(text, name) // the tests load every built-in runbook
	content, _, _ := file.Body.PartialContent(topLevel)
	var declared []*Variable
	for _, b := range content.Blocks.OfType("runbook") {
		inner, _, _ := b.Body.PartialContent(runbookSchema)
		for _, argument := range inner.Blocks.OfType("argument") {
			v, _ := declareVariable(argument, nil)
			declared = append(declared, v)
		}
	}
	return argumentsOf(declared)
}

// IsBuiltInFile reports whether a file name in a position is that of a built-in runbook.
func IsBuiltInFile(name string) bool { return strings.HasPrefix(name, builtInFolder) }
