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

// An expression can read the facts of another host, as in host.pve2.facts. Facts must be read on demand, because a run
// must not contact every host of the site, but HCL has no lazy attributes. So after parsing, withFactsCall rewrites
// X.facts to a call of factsFunc.
//
// That is right only if X is a host, because the user's own data may also have an attribute named facts. roleOf infers
// this from the syntax: in `[for n in cluster.nodes : n.facts]`, cluster.nodes has roleHosts, so n has roleHost.

const (
	// factsName names that function, and the variable with its factsSource. No file can write this name.
	factsName = "host.NAME.facts"
	// splatItem names the implicit loop variable in an expression such as cluster.nodes[*].facts.
	splatItem = "*"
)

type factsSource struct {
	of func(host string) (cty.Value, error) // nil before the plan
}

var factsSourceType = cty.Capsule("facts", reflect.TypeFor[factsSource]())

var factsFunc = function.New(&function.Spec{
	Params: []function.Parameter{{Name: "host", Type: cty.DynamicPseudoType, AllowMarked: true}, {Name: "source", Type: factsSourceType}},
	Type:   function.StaticReturnType(cty.DynamicPseudoType),
	Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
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
	},
})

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

func (r inventoryRole) element() inventoryRole { return r.attribute("") }

// attribute returns the role of an attribute of r. name is "" for a computed key.
func (r inventoryRole) attribute(name string) inventoryRole {
	switch {
	case name == "vars", name == "name", name == "value": // the iterator of a dynamic block may be called host
		return roleNone
	case name == "nodes" && (r == roleCluster || r == roleClusters), name == "hosts" && r == roleGroup:
		return roleHosts
	case r == roleHosts, r == roleCluster:
		return roleHost
	case r == roleGroups:
		return roleGroup
	case r == roleClusters:
		return roleCluster
	}
	return roleNone
}

// loopVariable is a linked list of the loop variables around an expression, the innermost first. It is nil outside
// loops.
type loopVariable struct {
	name  string
	role  inventoryRole
	outer *loopVariable
}

func (v *loopVariable) roleOfName(name string) inventoryRole {
	for ; v != nil; v = v.outer {
		if v.name == name {
			return v.role
		}
	}
	return rootRoles[name]
}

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

func (v *loopVariable) allHaveRole(exprs []hclsyntax.Expression, role inventoryRole) bool {
	return len(exprs) > 0 && !slices.ContainsFunc(exprs, func(e hclsyntax.Expression) bool { return v.roleOf(e) != role })
}

func (r inventoryRole) after(steps hcl.Traversal) inventoryRole {
	for i := range steps {
		name, _ := step(steps, i)
		r = r.attribute(name)
	}
	return r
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
