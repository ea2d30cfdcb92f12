package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
)

// X.facts is read on demand if X is a host (see host_facts.go). This file infers from the syntax alone whether an
// expression is a host, like a small type checker whose types are called roles. In `[for n in cluster.nodes : n.facts]`,
// cluster has roleClusters, so cluster.nodes has roleHosts, and its element n has roleHost.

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
