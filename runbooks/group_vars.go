package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// A host can be in several groups that set the same variable. Suppose that the group "europe" has hosts = [group.berlin],
// and that both groups set ntp_server. A host in Berlin gets the value of "berlin", because a subgroup overrides every
// group that contains it. If neither group contains the other, the one that is declared later wins.

// groupVars merges the variables of a host's groups, which are in the order of their declarations.
func groupVars(groups []*groupDecl) map[string]cty.Value {
	vars := map[string]cty.Value{}
	for _, g := range groups {
		for name, value := range g.group.Vars {
			if !subgroupSetsVariable(g, name, groups) {
				vars[name] = value
			}
		}
	}
	return vars
}

// subgroupSetsVariable reports whether one of a host's groups is a subgroup of parent, and sets the variable.
func subgroupSetsVariable(parent *groupDecl, variable string, groupsOfHost []*groupDecl) bool {
	return len(parent.subgroups) > 0 && slices.ContainsFunc(groupsOfHost, func(g *groupDecl) bool {
		_, sets := g.group.Vars[variable]
		return sets && parent.subgroups[g.name]
	})
}

// findSubgroups returns the names of a group's subgroups, at any depth. It gets the group's hosts attribute both as an
// expression and as its value v, because a subgroup can be written in two ways:
//
//   - group.berlin evaluates to an object that has the group's name, so it is found in the value.
//   - group.berlin.hosts evaluates to the hosts alone, so it can only be found in the expression.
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

// groupsInExpression finds the groups that are given as group.NAME.hosts. It looks only into expressions that keep all
// those hosts. For example, group.berlin.hosts[0] does not make "berlin" a subgroup.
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
		return l.groupsInReference(e.Traversal, seenLocals)
	}
	for _, part := range parts {
		names = append(names, l.groupsInExpression(part, seenLocals)...)
	}
	return names
}

// groupsInReference recognizes group.NAME.hosts, and follows local.NAME to its definition. It follows each local only once.
func (l *loader) groupsInReference(reference hcl.Traversal, seenLocals map[string]bool) []string {
	// Split the reference into root.name.attribute.
	root := reference.RootName()
	name, _ := step(reference, 1)
	attribute, _ := step(reference, 2)
	if root == "group" && attribute == "hosts" && len(reference) == 3 {
		return []string{name}
	}
	isLocal := root == "local" && len(reference) == 2 && l.decls.locals[name] != nil
	if !isLocal || seenLocals[name] {
		return nil
	}
	seenLocals[name] = true
	return l.groupsInExpression(l.decls.locals[name].Expr, seenLocals)
}
