package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/zclconf/go-cty/cty"
)

// follows are the paths of the earlier tasks of which an attribute in a task's body asks whether they have changed.
func (bu *builder) follows(body hcl.Body) (paths []string) {
	syntax, ok := body.(*hclsyntax.Body)
	if !ok {
		return nil
	}
	_ = hclsyntax.VisitAll(syntax, func(n hclsyntax.Node) hcl.Diagnostics {
		if attr, ok := n.(*hclsyntax.Attribute); ok {
			paths = append(paths, bu.askedBy(attr.Expr, syntax.Attributes["for_each"])...)
		}
		return nil
	})
	return slices.Compact(slices.Sorted(slices.Values(paths)))
}

// followOver makes the tasks of a block follow up those whose changes choose its hosts.
func (bu *builder) followOver(r *engine.Rolling, over hcl.Expression, p position) {
	if syntax, ok := over.(hclsyntax.Expression); ok {
		for _, t := range (&engine.Runbook{Steps: r.Steps}).Tasks() {
			t.Follows = slices.Compact(slices.Sorted(slices.Values(append(bu.askedBy(syntax, nil), t.Follows...))))
			bu.refer(t, syntax, p)
		}
	}
}

// askedBy are the paths of the tasks whose change an expression asks for, also through the items of forEach.
func (bu *builder) askedBy(expr hclsyntax.Expression, forEach *hclsyntax.Attribute) (paths []string) {
	if !asksForChange(expr) {
		return nil
	}
	used := expr.Variables()
	if forEach != nil && slices.ContainsFunc(used, func(t hcl.Traversal) bool { return t.RootName() == "each" }) {
		used = append(used, forEach.Expr.Variables()...)
	}
	for _, t := range used {
		wanted, named := step(t, 1)
		part, _ := step(t, 2)
		if t.RootName() != "task" || !slices.Contains([]string{"", "changed", "status", "results", "items"}, part) {
			continue
		}
		for name, shape := range bu.env.tasks {
			if !named || name == wanted {
				paths = append(paths, shape.task.Path)
			}
		}
	}
	return paths
}

// asksForChange reports whether an expression takes "changed" or "status" of any value, also of a loop's variable.
func asksForChange(expr hclsyntax.Expression) (asks bool) {
	_ = hclsyntax.VisitAll(expr, func(n hclsyntax.Node) hcl.Diagnostics {
		var t hcl.Traversal
		switch n := n.(type) {
		case *hclsyntax.ScopeTraversalExpr:
			t = n.Traversal
		case *hclsyntax.RelativeTraversalExpr:
			t = n.Traversal
		case *hclsyntax.LiteralValueExpr: // as in lookup(task.conf, "changed", false)
			asks = asks || n.Val.RawEquals(cty.StringVal("changed"))
		}
		for i := range t {
			name, _ := step(t, i)
			asks = asks || name == "changed" || name == "status"
		}
		return nil
	})
	return asks
}
