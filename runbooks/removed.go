package runbooks

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/zclconf/go-cty/cty"
)

// unknownArgument is the error for an argument that a runbook does not declare. words are those of the value.
func unknownArgument(runbook, name string, words []string, declared []*Variable, at hcl.Range) diag.List {
	detail := checks.DescribeRemoved(runbook, name, words)
	if detail == "" {
		detail = fmt.Sprintf("The runbook %q has no argument %q.%s", runbook, name, suggestion(name, namesOf(declared)))
	}
	return diag.Error(diag.UnknownArgument, detail, at)
}

// refuseBootWarnings is the error for boot warnings in an argument of a module or built-in runbook.
func refuseBootWarnings(owner, name string, v cty.Value, at hcl.Range) diag.List {
	if name != "decided" { // other values may be large
		return nil
	}
	if detail := checks.DescribeBootWarnings(owner, name, wordsOf(v)); detail != "" {
		return diag.Error(diag.InvalidValue, detail, at)
	}
	return nil
}

// checkDecided applies refuseBootWarnings to a task. A built-in runbook's own argument has been checked where it was given.
func (a *arguments) checkDecided(v cty.Value) diag.List {
	const name = "decided"
	if v, _ = v.Unmark(); a.isBuiltIn || !v.IsKnown() || v.IsNull() || !v.Type().IsObjectType() || !v.Type().HasAttribute(name) {
		return nil
	}
	return refuseBootWarnings(a.module.Spec().Name, name, v.GetAttr(name), a.module.Args().RangeOf(a.body, cty.GetAttrPath(name)))
}

// Words returns the items of a list, or the keys of a map.
func (a Assignment) Words() []string {
	if expr, diags := hclsyntax.ParseExpression([]byte(a.Value), "", hcl.InitialPos); !diags.HasErrors() && strings.ContainsAny(a.Value, "[{") {
		return wordsWritten(expr)
	}
	return strings.FieldsFunc(a.Value, func(r rune) bool { return r == ',' || r == ' ' })
}

// wordsWritten returns the items or keys that are literals or references to nodes, and checks.UnknownWord for any other.
func wordsWritten(expr hcl.Expression) (words []string) {
	switch e := hcl.UnwrapExpression(expr).(type) {
	case *hclsyntax.TupleConsExpr:
		for _, item := range e.Exprs {
			words = append(words, wordsWritten(item)...)
		}
	case *hclsyntax.ObjectConsExpr:
		for _, item := range e.Items {
			key, _ := item.KeyExpr.Value(nil) // unknown unless it is a literal
			words = append(words, wordsOf(key)...)
		}
	case *hclsyntax.ScopeTraversalExpr:
		if node, ok := step(e.Traversal, 2); ok && e.Traversal.RootName() == "cluster" && node != "nodes" {
			return []string{node}
		}
		return []string{checks.UnknownWord}
	case *hclsyntax.LiteralValueExpr, *hclsyntax.TemplateExpr:
		v, _ := e.Value(nil) // unknown unless it is a literal
		return wordsOf(v)
	default:
		return []string{checks.UnknownWord}
	}
	return words
}

// wordsOf returns the items of a list, or the keys of a map. A secret counts as unknown.
func wordsOf(v cty.Value) (words []string) {
	switch {
	case v.ContainsMarked() || !v.IsKnown():
		return []string{checks.UnknownWord}
	case v.IsNull():
		return nil
	case v.Type().IsPrimitiveType():
		return []string{argumentText(v)}
	case v.Type().IsObjectType() || v.Type().IsMapType():
		return slices.Sorted(maps.Keys(v.AsValueMap()))
	}
	for _, item := range v.AsValueSlice() {
		words = append(words, wordsOf(item)...)
	}
	return words
}
