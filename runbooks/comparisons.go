package runbooks

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// HCL converts a string to a number for < and >, but not for ==, != and contains(). So `task.count.stdout == 3` is
// always false. This file warns of such comparisons while the site is loaded.
//
// attributeCheck walks an expression, and its method follow returns an operand's shape: the statically known type, or
// nil. locals has the shapes of the enclosing loop variables.

// resultTypes are the types of the functions that usually stand in a comparison.
var resultTypes = map[string]cty.Type{
	"chomp": cty.String, "env": cty.String, "file": cty.String, "format": cty.String, "join": cty.String, "lower": cty.String,
	"replace": cty.String, "substr": cty.String, "tostring": cty.String, "trim": cty.String, "trimprefix": cty.String,
	"trimspace": cty.String, "trimsuffix": cty.String, "upper": cty.String,
	"length": cty.Number, "tonumber": cty.Number, "tobool": cty.Bool,
}

var primitiveTypes = map[string]cty.Type{"string": cty.String, "number": cty.Number, "bool": cty.Bool}

// compare checks both operands of == or !=, and warns if their types cannot match.
func (c *attributeCheck) compare(e *hclsyntax.BinaryOpExpr, locals map[string]*shape) {
	left, right := c.follow(e.LHS, locals), c.follow(e.RHS, locals)
	c.warnOfTypes(c.typeOf(e.LHS, left, locals), c.source(e.LHS), e.RHS)
	c.warnOfTypes(c.typeOf(e.RHS, right, locals), c.source(e.RHS), e.LHS)
}

// compareElements checks a call of contains(), whose arguments have the given shapes.
func (c *attributeCheck) compareElements(e *hclsyntax.FunctionCallExpr, args []*shape, locals map[string]*shape) {
	list, wanted := e.Args[0], e.Args[1]
	if args[0] != nil && args[0].kind == shapeList {
		c.warnOfTypes(args[0].elem.primitive(), "Each element of "+c.source(list), wanted)
	}
	elements, _ := hcl.ExprList(list) // nil unless the list is written out
	for _, element := range elements {
		if c.warnOfTypes(c.typeOf(wanted, args[1], locals), c.source(wanted), element) {
			return
		}
	}
}

// warnOfTypes warns if other is a literal that no value of type t can equal. name describes that value.
func (c *attributeCheck) warnOfTypes(t cty.Type, name string, other hcl.Expression) (warned bool) {
	if t == cty.NilType {
		return false
	}
	literal, diags := other.Value(nil)
	if diags.HasErrors() || literal.IsNull() || !literal.Type().IsPrimitiveType() || literal.Type() == t {
		return false
	}
	remedy := fmt.Sprintf("Compare it with a %s, without quotes.", t.FriendlyName())
	switch t {
	case cty.String:
		remedy = fmt.Sprintf("Put the %s in quotes, or convert the string with to%[1]s(…).", literal.Type().FriendlyName())
	case cty.Bool:
		remedy = "Compare it with true or false, without quotes."
	}
	c.l.report(diag.Warning("Comparison of different types", fmt.Sprintf("%s is a %s, so it never equals this %s. %s",
		name, t.FriendlyName(), literal.Type().FriendlyName(), remedy), other.Range()))
	return true
}

// typeOf is the type of an expression with the shape s, if it is certain to be a string, a number or a bool.
// Otherwise it is cty.NilType.
func (c *attributeCheck) typeOf(expr hclsyntax.Expression, s *shape, locals map[string]*shape) cty.Type {
	switch e := hcl.UnwrapExpression(expr).(type) {
	case *hclsyntax.ParenthesesExpr:
		return c.typeOf(e.Expression, s, locals)
	case *hclsyntax.FunctionCallExpr:
		if t, known := resultTypes[e.Name]; known {
			return t
		}
	case *hclsyntax.ScopeTraversalExpr:
		name, _ := step(e.Traversal, 1)
		_, hidden := locals["var"]
		isVariable := e.Traversal.RootName() == "var" && len(e.Traversal) == 2 && !hidden
		if v := c.l.variableBy[name]; isVariable && v != nil {
			return primitiveTypes[v.Type]
		}
	}
	return s.primitive()
}

// primitive is the type of a string, a number or a bool, and cty.NilType for any other shape.
func (s *shape) primitive() cty.Type {
	switch {
	case s == nil:
	case s.kind == shapeText:
		return cty.String
	case s.kind == shapeNumber:
		return cty.Number
	case s.kind == shapeBool:
		return cty.Bool
	}
	return cty.NilType
}
