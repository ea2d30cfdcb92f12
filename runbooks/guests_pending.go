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
//
// A pending group that is used by name needs only its own cluster. All clusters are needed if guests may be used without
// such a name: through a wildcard, an unknown host name, a group that lists other hosts, or the variables of a group.

// pendingGroups are the groups that lack guests: those with guests = tag(…), and those that contain such a group.
type pendingGroups []*groupDecl

// awaitsGuests is the reason given for an unknown host list whose pattern may match the guests of a pending group.
var awaitsGuests = &engine.Unknown{Reason: "the guests are selected by tag when the run starts"}

// TagsToSelect returns the tags whose guests must be read before the given runbooks and host patterns can be used, for
// example {"prod": ["web", "db"]}. The caller passes those guests to the next load in Options.TaggedGuests. A cluster is
// listed with all of its tags, since a guest gets the variables of all its groups.
func (d *Document) TagsToSelect(runbooks, patterns []string) map[string][]string {
	if len(d.pending) == 0 {
		return nil
	}
	reached := d.partsUsedByName(runbooks, patterns)
	needsAllClusters := d.patternsMayUseAnyGuest(patterns) || d.runbooksMayUseAnyGuest(runbooks)
	usedClusters := map[string]bool{}
	for _, g := range d.pending {
		if _, used := reached["group."+g.name]; used {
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

// partsUsedByName follows all references from the runbooks, their gates and the groups in the patterns. The keys of the
// result name the parts of the site that it finds, such as "group.web".
func (d *Document) partsUsedByName(runbooks, patterns []string) map[string][]byte {
	w := d.newSourceWalk(d.declarationsByName())
	for _, term := range input.List(strings.Join(patterns, ",")) {
		if name := strings.TrimPrefix(term, "group:"); d.pending.hasTagGroup(name) {
			w.reach("group." + name)
		}
	}
	for _, rb := range d.built {
		if slices.Contains(runbooks, rb.Name) {
			w.reach("runbook." + rb.Name)
			w.reach("gate")
		}
	}
	return w.found
}

// patternsMayUseAnyGuest reports whether host patterns may need the guests of any cluster. That is true for "web*" and for an
// unknown host name. It is false if the patterns only name groups with a tag, because the clusters of those are known.
func (d *Document) patternsMayUseAnyGuest(patterns []string) bool {
	hasOtherTerms := false
	for _, term := range input.List(strings.Join(patterns, ",")) {
		if d.pending.hasTagGroup(strings.TrimPrefix(term, "group:")) {
			continue
		}
		hasOtherTerms = true
		// A name that the site does not know may belong to a guest.
		if _, err := inventory.Select(d.Site, term); err != nil {
			return true
		}
	}
	return hasOtherTerms && d.pending.mayMatch(patterns)
}

func (d *Document) runbooksMayUseAnyGuest(runbooks []string) bool {
	return slices.ContainsFunc(d.built, func(rb *engine.Runbook) bool {
		return slices.Contains(runbooks, rb.Name) && (hostsAwaitGuests(rb) || d.varsAwaitGuests(rb))
	})
}

func (s *skeleton) pendingGroups() pendingGroups {
	return lists.Filter(s.groups, func(g *groupDecl) bool { return g.pending })
}

// hostsAwaitGuests reports whether a host pattern of a runbook may match guests that have not been read yet.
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

// varsAwaitGuests reports whether the variables of a runbook's hosts may change once the pending groups have their guests.
func (d *Document) varsAwaitGuests(rb *engine.Runbook) bool {
	if d.infoOf(rb.Name).BuiltIn {
		return false
	}
	giveVars := slices.ContainsFunc(d.pending, func(g *groupDecl) bool { return len(g.group.Vars) > 0 })
	return slices.ContainsFunc(hostsOfSteps(rb.Steps), func(name string) bool {
		h, _ := d.Site.Host(name)
		mayJoinGroupWithVars := giveVars && h.Guest != nil
		hasUnknownVars := !cty.ObjectVal(h.Vars).IsWhollyKnown()
		return mayJoinGroupWithVars || hasUnknownVars
	})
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
