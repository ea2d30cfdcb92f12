package runbooks

import (
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/zclconf/go-cty/cty"
)

// rangeOrDate matches a subtraction that was probably meant as text, such as 8000-8100 or 2027-02-01.
var rangeOrDate = lazy.Compile(`^[\d.]+( ?- ?[\d.]+)+$`)

// prepareBody rewrites a parsed body in place. Numbers remember their source text, which HCL would discard, and
// HOST.facts becomes a function call (see host_facts.go).
func prepareBody(body *hclsyntax.Body, src []byte) {
	for _, attr := range body.Attributes {
		prepareExpression(&attr.Expr, src, nil)
	}
	for _, block := range body.Blocks {
		prepareBody(block.Body, src)
	}
}

// prepareExpression rewrites the expression in slot and its subexpressions. loops lists the variables of the enclosing
// loops, innermost first. Their role says what they hold, so that h.facts is recognized in a loop over hosts.
func prepareExpression(slot *hclsyntax.Expression, src []byte, loops *loopVariable) {
	switch e := (*slot).(type) {
	case *hclsyntax.LiteralValueExpr:
		if e.Val.Type() == cty.Number {
			e.Val = schema.WrittenAs(e.Val, string(e.SrcRange.SliceBytes(src)))
		}
	case *hclsyntax.BinaryOpExpr:
		if text := e.SrcRange.SliceBytes(src); e.Op == hclsyntax.OpSubtract && rangeOrDate.Compiled().Match(text) {
			if v, diags := e.Value(nil); !diags.HasErrors() {
				*slot = &hclsyntax.LiteralValueExpr{Val: schema.WrittenAs(v, string(text)), SrcRange: e.SrcRange}
				return
			}
		}
	case *hclsyntax.ForExpr:
		prepareExpression(&e.CollExpr, src, loops)
		withKey := &loopVariable{name: e.KeyVar, outer: loops}
		loops = &loopVariable{name: e.ValVar, role: loops.roleOf(e.CollExpr).element(), outer: withKey}
	case *hclsyntax.SplatExpr:
		prepareExpression(&e.Source, src, loops)
		loops = &loopVariable{name: splatItem, role: loops.roleOf(e.Source).element(), outer: loops}
	}
	for _, child := range childSlots(*slot) {
		prepareExpression(child, src, loops)
	}
	*slot = loops.withFactsCall(*slot)
}

// childSlots returns pointers to the subexpressions of expr, except the collection of a loop.
func childSlots(expr hclsyntax.Expression) (slots []*hclsyntax.Expression) {
	var list []hclsyntax.Expression
	switch e := expr.(type) {
	case *hclsyntax.ForExpr:
		return append(slots, &e.KeyExpr, &e.ValExpr, &e.CondExpr)
	case *hclsyntax.SplatExpr:
		return append(slots, &e.Each)
	case *hclsyntax.ConditionalExpr:
		return append(slots, &e.Condition, &e.TrueResult, &e.FalseResult)
	case *hclsyntax.BinaryOpExpr:
		return append(slots, &e.LHS, &e.RHS)
	case *hclsyntax.UnaryOpExpr:
		return append(slots, &e.Val)
	case *hclsyntax.IndexExpr:
		return append(slots, &e.Collection, &e.Key)
	case *hclsyntax.RelativeTraversalExpr:
		return append(slots, &e.Source)
	case *hclsyntax.ParenthesesExpr:
		return append(slots, &e.Expression)
	case *hclsyntax.TemplateWrapExpr:
		return append(slots, &e.Wrapped)
	case *hclsyntax.TemplateJoinExpr:
		return append(slots, &e.Tuple)
	case *hclsyntax.ObjectConsKeyExpr:
		return append(slots, &e.Wrapped)
	case *hclsyntax.ObjectConsExpr:
		for i := range e.Items {
			slots = append(slots, &e.Items[i].KeyExpr, &e.Items[i].ValueExpr)
		}
	case *hclsyntax.TemplateExpr:
		list = e.Parts
	case *hclsyntax.TupleConsExpr:
		list = e.Exprs
	case *hclsyntax.FunctionCallExpr:
		list = e.Args
	}
	for i := range list {
		slots = append(slots, &list[i])
	}
	return slots
}
