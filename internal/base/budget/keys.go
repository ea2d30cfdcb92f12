package budget

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// CheckKeys refuses the maps of a parsed file that spell out one key with two values. HCL would keep the last. It also
// sees maps that are never evaluated.
func CheckKeys(body *hclsyntax.Body, src []byte) diag.List {
	return hclsyntax.VisitAll(body, func(n hclsyntax.Node) hcl.Diagnostics {
		object, ok := n.(*hclsyntax.ObjectConsExpr)
		if !ok {
			return nil
		}
		items := lists.Filter(object.Items, func(item hclsyntax.ObjectConsItem) bool { return isLiteral(item.KeyExpr) })
		return repeatedKeys(items, nil, func(a, b hclsyntax.Expression) bool {
			return string(a.Range().SliceBytes(src)) != string(b.Range().SliceBytes(src))
		})
	})
}

// mapping is a map whose keys are checked when they are known.
type mapping struct {
	hclsyntax.ParenthesesExpr
	items []hclsyntax.ObjectConsItem
}

func (n *mapping) Value(scope *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	v, diags := n.Expression.Value(scope)
	if diags.HasErrors() || !v.Type().IsObjectType() || len(v.Type().AttributeTypes()) == len(n.items) {
		return v, diags
	}
	return v, append(diags, repeatedKeys(n.items, scope, func(a, b hclsyntax.Expression) bool {
		x, _ := a.Value(scope) // both were evaluated without an error
		y, _ := b.Value(scope)
		return x.IsWhollyKnown() && y.IsWhollyKnown() && !x.RawEquals(y)
	})...)
}

func repeatedKeys(
	items []hclsyntax.ObjectConsItem, scope *hcl.EvalContext, differ func(a, b hclsyntax.Expression) bool,
) (problems diag.List) {
	seen := make(map[string]hclsyntax.ObjectConsItem, len(items))
	for _, item := range items {
		v, _ := item.KeyExpr.Value(scope) // HCL reports what is no key
		v, _ = v.Unmark()
		key, err := convert.Convert(v, cty.String)
		if err != nil || !key.IsKnown() || key.IsNull() {
			continue
		}
		first, twice := seen[key.AsString()]
		if !twice {
			seen[key.AsString()] = item
		} else if differ(first.ValueExpr, item.ValueExpr) {
			name, at := "This key", first.KeyExpr.Range()
			if isLiteral(item.KeyExpr) { // the values of variables are never printed
				name = fmt.Sprintf("The key %q", key.AsString())
			}
			problems = append(problems, diag.Error("Duplicate key", fmt.Sprintf("%s is also set at %s:%d, and that value would be lost. "+
				"Remove one of the two entries, or merge their values.", name, at.Filename, at.Start.Line), item.KeyExpr.Range())...)
		}
	}
	return problems
}
