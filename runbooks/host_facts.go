package runbooks

import (
	"errors"
	"reflect"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// An expression can read the facts of another host. They must be read on demand, because a run must not contact every host
// of the site, but HCL has no lazy attributes. So after parsing, the attribute is rewritten to a function call:
//
//	host.pve2.facts.kernel   becomes   factsFunc(host.pve2, SOURCE).kernel
//
// SOURCE is a hidden variable that holds a factsSource, through which the function reaches the engine.

const (
	// factsName is the HCL name of both the function and the hidden variable. No file can write this name.
	factsName = "host.NAME.facts"
	// splatItem names the implicit loop variable in an expression such as cluster.nodes[*].facts.
	splatItem = "*"
)

// withFactsCall rewrites an expression that reads a host's facts, and returns any other expression unchanged.
//
// The user's own data may also have an attribute named facts, so roleOf must confirm that its owner is a host. For that it
// needs v, the list of the enclosing loop variables: in [for n in cluster.nodes : n.facts], n is a host.
func (v *loopVariable) withFactsCall(expr hclsyntax.Expression) hclsyntax.Expression {
	var base hclsyntax.Expression
	var steps hcl.Traversal
	switch e := expr.(type) {
	case *hclsyntax.ScopeTraversalExpr: // host.pve2.facts consists only of steps.
		steps = e.Traversal
	case *hclsyntax.RelativeTraversalExpr: // host[var.name].facts has the base host[var.name].
		base, steps = e.Source, e.Traversal
	}
	for i := range steps {
		if name, _ := step(steps, i); name != "facts" {
			continue
		}
		at := expr.Range()
		owner := traversalExpression(base, steps[:i], at)
		if v.roleOf(owner) == roleHost {
			return traversalExpression(newFactsCall(owner, at), steps[i+1:], at)
		}
	}
	return expr
}

// traversalExpression returns the expression that follows steps from base. Without a base, the first step is a variable.
func traversalExpression(base hclsyntax.Expression, steps hcl.Traversal, at hcl.Range) hclsyntax.Expression {
	switch {
	case len(steps) == 0:
		return base
	case base == nil:
		return &hclsyntax.ScopeTraversalExpr{Traversal: steps, SrcRange: steps.SourceRange()}
	}
	return &hclsyntax.RelativeTraversalExpr{Source: base, Traversal: steps, SrcRange: at}
}

// newFactsCall returns the expression factsFunc(host, SOURCE).
func newFactsCall(host hclsyntax.Expression, at hcl.Range) hclsyntax.Expression {
	source := &hclsyntax.ScopeTraversalExpr{Traversal: hcl.Traversal{hcl.TraverseRoot{Name: factsName, SrcRange: at}}, SrcRange: at}
	return &hclsyntax.FunctionCallExpr{
		Name: factsName, Args: []hclsyntax.Expression{host, source}, NameRange: at, OpenParenRange: at, CloseParenRange: at,
	}
}

// factsSource carries the engine's reader of facts through an HCL variable to factsFunc.
type factsSource struct {
	of func(host string) (cty.Value, error) // nil before the plan
}

var factsSourceType = cty.Capsule("facts", reflect.TypeFor[factsSource]())

var factsFunc = function.New(&function.Spec{
	Params: []function.Parameter{{Name: "host", Type: cty.DynamicPseudoType, AllowMarked: true}, {Name: "source", Type: factsSourceType}},
	Type:   function.StaticReturnType(cty.DynamicPseudoType),
	Impl:   readFactsOfHostValue,
})

// readFactsOfHostValue implements factsFunc(HOST, source). The result is unknown while the facts cannot be read yet.
func readFactsOfHostValue(args []cty.Value, _ cty.Type) (cty.Value, error) {
	host, _ := args[0].UnmarkDeep()
	name, diags := hcl.GetAttr(host, "name", nil)
	if diags.HasErrors() || name.Type() != cty.String || name.IsNull() {
		return cty.NilVal, errors.New("only a host has facts")
	}
	source := args[1].EncapsulatedValue().(*factsSource)
	if source.of == nil || !name.IsKnown() {
		return cty.DynamicVal, nil
	}
	facts, err := source.of(name.AsString())
	if !hasFacts(facts) {
		return cty.DynamicVal, err
	}
	return facts, nil
}
