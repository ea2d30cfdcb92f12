package runbooks

import (
	"errors"
	"reflect"
	"slices"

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
//
// Whether an expression is a host is inferred from the syntax, as by a small type checker whose types are called roles. In
// `[for n in cluster.nodes : n.facts]`, cluster has roleClusters, cluster.nodes has roleHosts, and n has roleHost.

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

// inventoryRole is the part of the inventory that an expression stands for.
type inventoryRole int

const (
	roleNone     inventoryRole = iota
	roleHost                   // host.pve1
	roleHosts                  // host, cluster.nodes, group.web.hosts
	roleGroup                  // group.web
	roleGroups                 // group
	roleCluster                // cluster.prod
	roleClusters               // cluster
)

var rootRoles = map[string]inventoryRole{"host": roleHosts, "group": roleGroups, "cluster": roleClusters}

// loopVariable is a linked list of the loop variables around an expression, the innermost first. It is nil outside
// loops.
type loopVariable struct {
	name  string
	role  inventoryRole
	outer *loopVariable
}

// roleOf returns the role of an expression that is inside the loops v.
func (v *loopVariable) roleOf(expr hclsyntax.Expression) inventoryRole {
	switch e := expr.(type) {
	case *hclsyntax.ScopeTraversalExpr:
		return v.roleOfName(e.Traversal.RootName()).after(e.Traversal[1:])
	case *hclsyntax.RelativeTraversalExpr:
		return v.roleOf(e.Source).after(e.Traversal)
	case *hclsyntax.AnonSymbolExpr:
		return v.roleOfName(splatItem)
	case *hclsyntax.IndexExpr:
		return v.roleOf(e.Collection).element()
	case *hclsyntax.ParenthesesExpr:
		return v.roleOf(e.Expression)
	case *hclsyntax.TupleConsExpr:
		if v.allHaveRole(e.Exprs, roleHost) {
			return roleHosts
		}
	case *hclsyntax.FunctionCallExpr:
		if slices.Contains([]string{"concat", "reverse", "values"}, e.Name) && v.allHaveRole(e.Args, roleHosts) {
			return roleHosts
		}
	}
	return roleNone
}

func (v *loopVariable) roleOfName(name string) inventoryRole {
	for ; v != nil; v = v.outer {
		if v.name == name {
			return v.role
		}
	}
	return rootRoles[name]
}

func (v *loopVariable) allHaveRole(exprs []hclsyntax.Expression, role inventoryRole) bool {
	return len(exprs) > 0 && !slices.ContainsFunc(exprs, func(e hclsyntax.Expression) bool { return v.roleOf(e) != role })
}

// after returns the role that results from following a chain of attributes and keys from r.
func (r inventoryRole) after(steps hcl.Traversal) inventoryRole {
	for i := range steps {
		name, _ := step(steps, i)
		r = r.attribute(name)
	}
	return r
}

func (r inventoryRole) element() inventoryRole { return r.attribute("") }

// attribute returns the role of an attribute of r. name is "" for a computed key.
func (r inventoryRole) attribute(name string) inventoryRole {
	// These are plain data. "value" is among them because the iterator of a dynamic block may be called host.
	if name == "vars" || name == "name" || name == "value" {
		return roleNone
	}
	switch r {
	case roleHosts: // host.pve1
		return roleHost
	case roleGroups: // group.web
		return roleGroup
	case roleGroup:
		if name == "hosts" { // group.web.hosts
			return roleHosts
		}
		return roleNone
	case roleClusters:
		if name == "nodes" { // cluster.nodes, the nodes of the runbook's own cluster
			return roleHosts
		}
		return roleCluster // cluster.prod
	case roleCluster:
		if name == "nodes" { // cluster.prod.nodes
			return roleHosts
		}
		return roleHost // cluster.prod.pve1
	default:
		return roleNone
	}
}
