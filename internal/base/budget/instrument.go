package budget

import (
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// element instruments an expression whose value becomes part of another. It is measured even if it is only a reference: ten
// references to one list are ten lists to whatever converts or prints the result.
func (m *meter) element(expr hclsyntax.Expression) hclsyntax.Expression {
	if expr == nil {
		return nil
	}
	expr = m.instrument(expr)
	if _, done := expr.(*measured); done {
		return expr
	}
	return m.measure(expr)
}

func (m *meter) elements(exprs []hclsyntax.Expression) []hclsyntax.Expression {
	all := make([]hclsyntax.Expression, len(exprs))
	for i, expr := range exprs {
		all[i] = expr
		if _, literal := expr.(*hclsyntax.LiteralValueExpr); !literal {
			all[i] = m.element(expr)
		}
	}
	return all
}

func (m *meter) measure(expr hclsyntax.Expression) hclsyntax.Expression {
	return &measured{ParenthesesExpr: around(expr), meter: m}
}

// measureTuple is measure for an expression that makes a tuple of the values of items, which are results of element.
func (m *meter) measureTuple(expr hclsyntax.Expression, items ...hclsyntax.Expression) hclsyntax.Expression {
	tuple := &measured{ParenthesesExpr: around(expr), meter: m}
	for _, item := range items {
		item.(*measured).tuple = tuple
	}
	return tuple
}

// instrument returns a copy of an expression in which every node that builds a value is measured.
func (m *meter) instrument(expr hclsyntax.Expression) hclsyntax.Expression {
	switch e := expr.(type) {
	case *hclsyntax.TemplateExpr:
		if e.IsStringLiteral() {
			return e
		}
		c := *e
		c.Parts = m.elements(e.Parts)
		return m.measure(&c)
	case *hclsyntax.TupleConsExpr:
		c := *e
		c.Exprs = lists.Map(e.Exprs, m.element)
		return m.measureTuple(&c, c.Exprs...)
	case *hclsyntax.ObjectConsExpr:
		c := *e
		c.Items = make([]hclsyntax.ObjectConsItem, len(e.Items))
		for i, item := range e.Items {
			c.Items[i] = hclsyntax.ObjectConsItem{KeyExpr: m.instrument(item.KeyExpr), ValueExpr: m.element(item.ValueExpr)}
		}
		return m.measure(&mapping{around(&c), c.Items})
	case *hclsyntax.ForExpr:
		c := *e
		c.CollExpr, c.KeyExpr, c.ValExpr, c.CondExpr = m.instrument(e.CollExpr), m.element(e.KeyExpr), m.element(e.ValExpr), m.element(e.CondExpr)
		return m.measureTuple(&c, c.ValExpr)
	case *hclsyntax.SplatExpr:
		c := *e
		c.Source, c.Each = m.instrument(e.Source), m.element(e.Each)
		return m.measure(&c)
	case *hclsyntax.FunctionCallExpr:
		c := *e
		c.Args = m.elements(e.Args)
		return m.measure(&call{&c, m})
	case *hclsyntax.BinaryOpExpr:
		c := *e
		c.LHS, c.RHS = m.instrument(e.LHS), m.instrument(e.RHS)
		return m.measure(&c)
	case *hclsyntax.UnaryOpExpr:
		c := *e
		c.Val = m.instrument(e.Val)
		return m.measure(&c)
	}
	return m.instrumentOperands(expr)
}

// instrumentOperands handles the nodes that only select a value or pass it on.
func (m *meter) instrumentOperands(expr hclsyntax.Expression) hclsyntax.Expression {
	switch e := expr.(type) {
	case *hclsyntax.ConditionalExpr:
		c := *e
		c.Condition, c.TrueResult, c.FalseResult = m.instrument(e.Condition), m.instrument(e.TrueResult), m.instrument(e.FalseResult)
		return &c
	case *hclsyntax.IndexExpr:
		c := *e
		c.Collection, c.Key = m.instrument(e.Collection), m.instrument(e.Key)
		return &c
	case *hclsyntax.RelativeTraversalExpr:
		c := *e
		c.Source = m.instrument(e.Source)
		return &c
	case *hclsyntax.ParenthesesExpr:
		return &hclsyntax.ParenthesesExpr{Expression: m.instrument(e.Expression), SrcRange: e.SrcRange}
	case *hclsyntax.ObjectConsKeyExpr:
		return &hclsyntax.ObjectConsKeyExpr{Wrapped: m.instrument(e.Wrapped), ForceNonLiteral: e.ForceNonLiteral}
	case *hclsyntax.TemplateWrapExpr:
		return &hclsyntax.TemplateWrapExpr{Wrapped: m.instrument(e.Wrapped), SrcRange: e.SrcRange}
	case *hclsyntax.TemplateJoinExpr:
		return &hclsyntax.TemplateJoinExpr{Tuple: m.instrument(e.Tuple)}
	}
	return expr // a literal, a reference, or the item of a splat
}
