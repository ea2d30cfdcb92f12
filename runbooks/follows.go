package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// follows are the paths of the earlier tasks of which an attribute in a task's body asks whether they have changed.
func (bu *builder) follows(body hcl.Body) (paths []string) {
	syntax, ok := body.(*hclsyntax.Body)
	if !ok {
		return nil
	}
	_ = hclsyntax.VisitAll(syntax, func(n hclsyntax.Node) hcl.Diagnostics {
		attr, ok := n.(*hclsyntax.Attribute)
		if !ok || !asksForChange(attr.Expr) {
			return nil
		}
		for _, t := range attr.Expr.Variables() {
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
		return nil
	})
	slices.Sort(paths)
	return slices.Compact(paths)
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
		}
		for i := range t {
			name, _ := step(t, i)
			asks = asks || name == "changed" || name == "status"
		}
		return nil
	})
	return asks
}
