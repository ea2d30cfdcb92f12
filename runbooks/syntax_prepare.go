package runbooks

import (
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/zclconf/go-cty/cty"
)

// Right after a file is parsed, one walk over its syntax tree makes two unrelated adjustments:
//
//  1. It flags numbers that were probably meant as text. HCL reads version = 8.10 as 8.1, and ports = 8000-8100 as -100.
//     schema.WrittenAs flags a number that differs from its source text, so that a string argument refuses that number.
//  2. It turns host.pve2.facts into a function call, so that facts are read only on demand (see host_facts.go).
//
// A slot is a pointer to the place of an expression in the tree. The walk replaces an expression by assigning to its slot.

// prepareBody adjusts all expressions of a body in place. src is the text of the file.
func prepareBody(body *hclsyntax.Body, src []byte) {
	for _, attr := range body.Attributes {
		prepareExpression(&attr.Expr, src, nil)
	}
	for _, block := range body.Blocks {
		prepareBody(block.Body, src)
	}
}

// prepareExpression adjusts an expression and its subexpressions. loops is a linked list of the variables of the enclosing
// loops. The second adjustment needs that list to see that h is a host in [for h in cluster.nodes : h.facts].
func prepareExpression(slot *hclsyntax.Expression, src []byte, loops *loopVariable) {
	switch e := (*slot).(type) {
	case *hclsyntax.LiteralValueExpr:
		if e.Val.Type() == cty.Number {
			e.Val = schema.WrittenAs(e.Val, string(e.SrcRange.SliceBytes(src)))
		}
	case *hclsyntax.BinaryOpExpr:
		if flagged := flagRangeOrDate(e, src); flagged != nil {
			*slot = flagged
			return
		}
	case *hclsyntax.ForExpr:
		prepareExpression(&e.CollExpr, src, loops)        // The collection does not see the variables of its own loop.
		elementRole := loops.roleOf(e.CollExpr).element() // For example, an element of a list of hosts is a host.
		loops = &loopVariable{name: e.KeyVar, outer: loops}
		loops = &loopVariable{name: e.ValVar, role: elementRole, outer: loops}
	case *hclsyntax.SplatExpr: // cluster.nodes[*].facts is a loop with an implicit variable.
		prepareExpression(&e.Source, src, loops)
		elementRole := loops.roleOf(e.Source).element()
		loops = &loopVariable{name: splatItem, role: elementRole, outer: loops}
	}
	for _, child := range childSlots(*slot) {
		prepareExpression(child, src, loops)
	}
	*slot = loops.withFactsCall(*slot) // This is the second adjustment. It leaves other expressions unchanged.
}

var rangeOrDate = lazy.Compile(`^[\d.]+( ?- ?[\d.]+)+$`)

// flagRangeOrDate computes a subtraction such as 8000-8100 or 2027-02-01, and returns the result as a flagged number.
// It returns nil for any other operation.
func flagRangeOrDate(e *hclsyntax.BinaryOpExpr, src []byte) *hclsyntax.LiteralValueExpr {
	text := e.SrcRange.SliceBytes(src)
	if e.Op != hclsyntax.OpSubtract || !rangeOrDate.Compiled().Match(text) {
		return nil
	}
	difference, diags := e.Value(nil)
	if diags.HasErrors() {
		return nil
	}
	return &hclsyntax.LiteralValueExpr{Val: schema.WrittenAs(difference, string(text)), SrcRange: e.SrcRange}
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
