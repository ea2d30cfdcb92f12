package runbooks

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

// The members of a group with guests = tag(…) are unknown until they have been read from the cluster. Until then, the
// group is pending. A command should contact only the clusters whose guests it may use, so the controller asks
// TagsToSelect which tags to read, and then loads the site again.

// pendingGroups are the groups that lack guests: those with a tag, and those that contain one.
type pendingGroups []*groupDecl

// awaitsGuests is the reason given for an unknown host list whose pattern may match the guests of a pending group.
var awaitsGuests = &engine.Unknown{Reason: "the guests are selected by tag when the run starts"}

// TagsToSelect lists by cluster the tags that Options.TaggedGuests needs before the runbooks can run, or the host
// patterns can be read. A cluster comes with all of its tags, since a guest gets the variables of all its groups.
func (d *Document) TagsToSelect(runbooks, patterns []string) map[string][]string {
	if len(d.pending) == 0 {
		return nil
	}
	// The walk follows references, and so finds the groups that are used by name.
	w := d.newSourceWalk(d.declarationsByName())
	needsAllClusters := false
	for _, term := range input.List(strings.Join(patterns, ",")) {
		if name := strings.TrimPrefix(term, "group:"); d.pending.hasTagGroup(name) {
			w.reach("group." + name)
		} else if _, err := inventory.Select(d.Site, term); err != nil || d.pending.mayMatch(patterns) {
			needsAllClusters = true // an unknown name may be that of a guest
		}
	}
	for _, rb := range d.built {
		if slices.Contains(runbooks, rb.Name) {
			w.reach("runbook." + rb.Name)
			w.reach("gate")
			needsAllClusters = needsAllClusters || hostsAwaitGuests(rb) || d.varsAwaitGuests(rb)
		}
	}
	usedClusters := map[string]bool{}
	for _, g := range d.pending {
		if _, reached := w.found["group."+g.name]; reached {
			usedClusters[g.cluster] = true
			needsAllClusters = needsAllClusters || g.content.Attributes["hosts"] != nil // its members may be guests of any cluster
		}
	}
	tags := map[string][]string{}
	for _, g := range d.pending {
		if g.tag != "" && (needsAllClusters || usedClusters[g.cluster]) {
			tags[g.cluster] = lists.AppendNew(tags[g.cluster], g.tag)
		}
	}
	return tags
}

func (s *skeleton) pendingGroups() pendingGroups {
	return lists.Filter(s.groups, func(g *groupDecl) bool { return g.pending })
}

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

// hostsAwaitGuests reports whether a host pattern of a runbook may match guests that have not been selected.
func hostsAwaitGuests(rb *engine.Runbook) bool {
	for _, block := range engine.RollingBlocks(rb.Steps) {
		if _, why, _ := block.Over(engine.Scope{}); why == awaitsGuests {
			return true
		}
	}
	return slices.ContainsFunc(rb.Tasks(), func(t *engine.Task) bool {
		if t.Hosts == nil {
			return false
		}
		_, why, _ := t.Hosts(engine.Scope{})
		return why == awaitsGuests
	})
}

// varsAwaitGuests reports whether the selection may change the variables of a runbook's hosts.
func (d *Document) varsAwaitGuests(rb *engine.Runbook) bool {
	if lists.First(d.Runbooks, func(r RunbookInfo) bool { return r.Name == rb.Name }).BuiltIn {
		return false
	}
	giveVars := slices.ContainsFunc(d.pending, func(g *groupDecl) bool { return len(g.group.Vars) > 0 })
	return slices.ContainsFunc(hostsOfSteps(rb.Steps), func(name string) bool {
		h, _ := d.Site.Host(name)
		return (giveVars && h.Guest != nil) || !cty.ObjectVal(h.Vars).IsWhollyKnown()
	})
}
