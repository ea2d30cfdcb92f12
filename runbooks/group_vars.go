package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// groupVars merges the variables of a host's groups, which are in the order of the files. A group's variable overrides
// that of every group that contains it. Among the remaining groups, the later one wins.
func groupVars(groups []*groupDecl) map[string]cty.Value {
	vars := map[string]cty.Value{}
	for _, g := range groups {
		for key, v := range g.group.Vars {
			overrides := func(other *groupDecl) bool {
				_, sets := other.group.Vars[key]
				return sets && g.subgroups[other.name]
			}
			if len(g.subgroups) == 0 || !slices.ContainsFunc(groups, overrides) {
				vars[key] = v
			}
		}
	}
	return vars
}

// findSubgroups returns the groups that a hosts attribute with the value v contains, at any depth.
func (l *loader) findSubgroups(hosts hcl.Expression, v cty.Value) map[string]bool {
	all := map[string]bool{}
	for _, name := range append(groupsInValue(v), l.groupsInExpression(hosts, map[string]bool{})...) {
		if child := l.skeleton.groupBy[name]; child != nil {
			all[name] = true
			for below := range child.subgroups {
				all[below] = true
			}
		}
	}
	return all
}

// groupsInValue finds the groups that are given as group.NAME.
func groupsInValue(v cty.Value) (names []string) {
	v, _ = v.Unmark()
	switch t := v.Type(); {
	case v.IsNull(), !v.IsKnown():
	case t.IsTupleType(), t.IsListType(), t.IsSetType():
		for _, element := range v.AsValueSlice() {
			names = append(names, groupsInValue(element)...)
		}
	case t.IsObjectType() && t.HasAttribute("hosts") && t.HasAttribute("name"):
		name, _ := v.GetAttr("name").Unmark()
		return knownTexts(name)
	}
	return names
}

// groupsInExpression finds the groups that are given as group.NAME.hosts, whose value does not name the group.
// A selection among the hosts of a group does not contain that group.
func (l *loader) groupsInExpression(expr hcl.Expression, seenLocals map[string]bool) (names []string) {
	var parts []hclsyntax.Expression
	switch e := hcl.UnwrapExpression(expr).(type) {
	case *hclsyntax.TupleConsExpr:
		parts = e.Exprs
	case *hclsyntax.ParenthesesExpr:
		parts = append(parts, e.Expression)
	case *hclsyntax.FunctionCallExpr:
		if slices.Contains([]string{"concat", "distinct", "flatten", "setunion", "tolist", "toset"}, e.Name) {
			parts = e.Args
		}
	case *hclsyntax.ScopeTraversalExpr:
		root := e.Traversal.RootName()
		name, _ := step(e.Traversal, 1)
		if attr, _ := step(e.Traversal, 2); root == "group" && attr == "hosts" && len(e.Traversal) == 3 {
			return []string{name}
		}
		isLocal := root == "local" && len(e.Traversal) == 2 && l.decls.locals[name] != nil
		if isLocal && !seenLocals[name] {
			seenLocals[name] = true
			return l.groupsInExpression(l.decls.locals[name].Expr, seenLocals)
		}
	}
	for _, part := range parts {
		names = append(names, l.groupsInExpression(part, seenLocals)...)
	}
	return names
}
