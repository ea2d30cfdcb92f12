package runbooks

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/zclconf/go-cty/cty"
)

// A group with guests = tag(…) is pending until its members have been read from the cluster (see guests_pending.go).
// This file decides whether host patterns, such as "web*,!group:db", may give another result once the members are known.

// mayMatch reports whether a list of host patterns may select or exclude guests of the groups.
func (p pendingGroups) mayMatch(patterns []string) bool {
	terms := input.List(strings.Join(patterns, ","))
	if len(p) == 0 || len(terms) == 0 {
		return false
	}
	startsFromAll := true // a list with only exclusions means "all hosts except these"
	for _, term := range terms {
		name, excludes := strings.CutPrefix(term, "!")
		startsFromAll = startsFromAll && excludes
		isWildcard := name == "all" || strings.ContainsAny(name, "*?[")
		isNamed := func(g *groupDecl) bool { return g.name == strings.TrimPrefix(name, "group:") }
		if (isWildcard && !excludes) || slices.ContainsFunc(p, isNamed) {
			return true
		}
	}
	return startsFromAll
}

// mayMatchValue is mayMatch for the value of a hosts attribute.
func (p pendingGroups) mayMatchValue(hosts cty.Value) bool {
	return len(p) > 0 && p.mayMatch(patternsIn(hosts))
}

// patternsIn returns the names and patterns in a hosts attribute: a string, a host or group object, or a list of these.
func patternsIn(v cty.Value) (patterns []string) {
	v, _ = v.Unmark()
	switch t := v.Type(); {
	case v.IsNull(), !v.IsKnown():
	case t == cty.String:
		return []string{v.AsString()}
	case t.IsObjectType() && t.HasAttribute("name"):
		return patternsIn(v.GetAttr("name"))
	case t.IsTupleType(), t.IsListType(), t.IsSetType():
		for _, element := range v.AsValueSlice() {
			patterns = append(patterns, patternsIn(element)...)
		}
	}
	return patterns
}

func (p pendingGroups) hasTagGroup(name string) bool {
	return slices.ContainsFunc(p, func(g *groupDecl) bool { return g.name == name && g.tag != "" })
}
