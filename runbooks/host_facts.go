package runbooks

import (
	"errors"
	"reflect"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// An expression can read the facts of another host, as in host.pve2.facts. Facts must be read on demand, because a run
// must not contact every host of the site, but HCL has no lazy attributes. So after parsing, withFactsCall rewrites
// X.facts to a call of factsFunc.
//
// That is right only if X is a host, because the user's own data may also have an attribute named facts. roleOf decides
// that from the syntax and the enclosing loop variables (see host_facts_roles.go).

const (
	// factsName names that function, and the variable with its factsSource. No file can write this name.
	factsName = "host.NAME.facts"
	// splatItem names the implicit loop variable in an expression such as cluster.nodes[*].facts.
	splatItem = "*"
)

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

// withFactsCall rewrites HOST.facts.REST to factsFunc(HOST, source).REST. It returns any other expression unchanged.
func (v *loopVariable) withFactsCall(expr hclsyntax.Expression) hclsyntax.Expression {
	var steps hcl.Traversal
	var source hclsyntax.Expression // what the steps start from; nil if they start with a variable
	switch e := expr.(type) {
	case *hclsyntax.ScopeTraversalExpr:
		steps = e.Traversal
	case *hclsyntax.RelativeTraversalExpr:
		steps, source = e.Traversal, e.Source
	}
	for i := range steps {
		if name, _ := step(steps, i); name != "facts" {
			continue
		}
		// host becomes the part of the expression before ".facts".
		host, at := source, expr.Range()
		if i > 0 && source == nil {
			host = &hclsyntax.ScopeTraversalExpr{Traversal: steps[:i], SrcRange: steps[:i].SourceRange()}
		} else if i > 0 {
			host = &hclsyntax.RelativeTraversalExpr{Source: source, Traversal: steps[:i], SrcRange: at}
		}
		if v.roleOf(host) != roleHost {
			continue
		}
		facts := &hclsyntax.ScopeTraversalExpr{Traversal: hcl.Traversal{hcl.TraverseRoot{Name: factsName, SrcRange: at}}, SrcRange: at}
		call := &hclsyntax.FunctionCallExpr{Name: factsName, Args: []hclsyntax.Expression{host, facts}, NameRange: at, OpenParenRange: at, CloseParenRange: at}
		if i == len(steps)-1 {
			return call
		}
		return &hclsyntax.RelativeTraversalExpr{Source: call, Traversal: steps[i+1:], SrcRange: at}
	}
	return expr
}
