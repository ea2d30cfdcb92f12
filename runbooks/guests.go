package runbooks

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/guestname"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

// A group can declare guests as hosts, so that tasks can run inside them: `group "web" { guests = { web1 = 101 } }`.
// This file adds those guests to the skeleton, which is the list of all hosts, groups and clusters before their
// attributes are evaluated.
//
// A group with `guests = tag("web")` contains the guests that have this tag in Proxmox VE. The loader contacts no host, so such
// a site is loaded twice. In the first load the group is pending. The controller then reads the guests, and passes them to the
// second load in Options.TaggedGuests.

// The IDs that Proxmox VE allows for guests.
const (
	firstGuestID = 100
	lastGuestID  = 999_999_999
)

// declareGuests adds the guests of groups to the hosts. It comes before anything is evaluated that may list hosts.
func (l *loader) declareGuests() {
	hostNameOf := map[inventory.Guest]string{}
	for _, g := range l.skeleton.groups {
		attr, given := g.content.Attributes["guests"]
		if !given {
			l.checkPlainGroup(g)
			continue
		}
		ids, cluster := l.guestIDs(attr), l.guestCluster(g)
		if tag, found := tagIn(ids, attr.Expr); found {
			l.declareTag(g, cluster, tag, attr.Expr.Range())
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(ids)) {
			id, diags := wholeNumber("The ID of "+name, ids[name], firstGuestID, lastGuestID, attr.Expr.Range())
			guest := inventory.Guest{Cluster: cluster, ID: id}
			if other, twice := hostNameOf[guest]; twice && !diags.HasErrors() {
				diags = diag.Error("Duplicate guest",
					fmt.Sprintf("%s and %s are both guest %d. Remove one of the names. "+
						"Otherwise, pxrun would change the same guest twice.", other, name, id), attr.Expr.Range())
			}
			hostNameOf[guest] = name
			l.report(append(diags, l.skeleton.addGuest(g, name, guest, attr.Expr.Range())...))
		}
	}
	l.declareTaggedGuests(hostNameOf)
}

func (l *loader) checkPlainGroup(g *groupDecl) {
	if g.content.Attributes["hosts"] == nil {
		l.report(diag.Error(diag.MissingArgument, fmt.Sprintf("The group %q needs hosts or guests.", g.name),
			g.block.DefRange))
	}
	if len(g.content.Blocks) > 0 || g.content.Attributes["cluster"] != nil {
		l.report(diag.Error("Group without guests", "In a group, the settings \"ssh\" and \"cluster\" apply only to the group's guests. "+
			"Move the settings to the host blocks.", g.block.DefRange))
	}
}

// guestIDs evaluates the attribute `guests`, which must not depend on a group. The loader evaluates values on first use, and
// lists them in l.evaluation.done. Nothing else has used a group yet, so a group in that list reveals such a dependency.
func (l *loader) guestIDs(attr *hcl.Attribute) map[string]cty.Value {
	v, at := l.eval(attr.Expr, scope{constant: true}), attr.Expr.Range()
	for r := range l.evaluation.done {
		if r.kind == "group" {
			l.report(diag.Error("Guests from a group", fmt.Sprintf("The argument \"guests\" cannot depend on %s, "+
				"because guests are evaluated first. Use a variable or a local value.", r), at))
			return nil
		}
	}
	if !v.IsWhollyKnown() {
		return nil // the cause of the unknown value is reported elsewhere
	}
	isMap := v.Type().IsObjectType() || v.Type().IsMapType()
	if v.IsNull() || v.ContainsMarked() || !isMap {
		l.report(wrongType("guests", "tag(…) or a non-secret map of names to IDs, such as { web1 = 101 }", v, at))
		return nil
	}
	return v.AsValueMap()
}

// guestCluster is the cluster that a group names, or the only one.
func (l *loader) guestCluster(g *groupDecl) string {
	names, at := l.skeleton.clusterNames(), g.block.DefRange
	attr, given := g.content.Attributes["cluster"]
	if !given && len(names) == 1 {
		return names[0]
	}
	if given {
		at = attr.Expr.Range()
		if t, diags := hcl.AbsTraversalForExpr(attr.Expr); !diags.HasErrors() && len(t) == 2 && t.RootName() == "cluster" {
			if name, _ := step(t, 1); slices.Contains(names, name) {
				return name
			}
		}
	}
	l.report(diag.Error("Guests without a cluster", fmt.Sprintf("Specify the cluster in which the guests of %q run: cluster = cluster.<name>.", g.name), at))
	return ""
}

func (s *skeleton) addGuest(g *groupDecl, name string, guest inventory.Guest, at hcl.Range) diag.List {
	if s.hostBy[name] != nil || s.clusterBy[name] != nil || s.groupBy[name] != nil {
		return diag.Error("Duplicate name", fmt.Sprintf("The guest %q has the same name as a host, group or cluster, so --limit %s would be ambiguous.", name, name), at)
	}
	h := &hostDecl{name: name, guest: &guest, block: g.block, content: &hcl.BodyContent{Blocks: g.content.Blocks}}
	s.hosts = append(s.hosts, h)
	s.hostBy[name] = h
	g.guests = append(g.guests, name)
	return checkName("host", name, at)
}

// guestTagForm matches the tags that Proxmox VE accepts.
var guestTagForm = lazy.Compile(`^\w[\w+.-]*$`)

// tagIn returns the tag if the attribute `guests` selects by tag. tag("web") evaluates to { tag = "web" }. But { tag = "101" }
// could also declare guest 101 under the name "tag", so that value counts as a tag only if expr is a call of tag().
func tagIn(guests map[string]cty.Value, expr hcl.Expression) (tag string, found bool) {
	v, found := guests["tag"]
	if !found || len(guests) > 1 || v.IsNull() || v.Type() != cty.String {
		return "", false
	}
	call, _ := hcl.ExprCall(expr)
	_, notAnID := wholeNumber("", v, firstGuestID, lastGuestID, expr.Range())
	return v.AsString(), notAnID.HasErrors() || (call != nil && call.Name == "tag")
}

func (l *loader) declareTag(g *groupDecl, cluster, tag string, at hcl.Range) {
	if !guestTagForm.MatchString(tag) {
		l.report(diag.Error("Invalid tag", "Specify a single tag. A tag may contain letters, digits, dots and the characters _ - +.", at))
	}
	g.tag = tag
	g.cluster = cluster
	g.pending = l.opts.TaggedGuests[cluster][tag] == nil
}

// declareTaggedGuests adds the selected guests to their groups. A guest that is a host already keeps its name and login.
func (l *loader) declareTaggedGuests(hostNameOf map[inventory.Guest]string) {
	nameCounts := l.countGuestNames()
	for _, g := range l.skeleton.groups {
		selected := l.opts.TaggedGuests[g.cluster][g.tag]
		for _, id := range slices.Sorted(maps.Keys(selected)) {
			guest := inventory.Guest{Cluster: g.cluster, ID: id}
			if name, isHost := hostNameOf[guest]; isHost {
				g.guests = append(g.guests, name)
				l.skeleton.shareLogin(g, name)
				continue
			}
			name := chooseGuestHostName(guestname.Candidates(selected[id], id, g.cluster), nameCounts)
			hostNameOf[guest] = name
			l.report(l.skeleton.addGuest(g, name, guest, g.block.DefRange))
		}
	}
}

// chooseGuestHostName returns the first candidate that is a unique and valid host name, or else the last.
func chooseGuestHostName(candidates []string, nameCounts map[string]int) string {
	last := len(candidates) - 1
	for _, name := range candidates[:last] {
		if nameCounts[strings.ToLower(name)] <= 1 && checkName("host", name, hcl.Range{}) == nil {
			return name
		}
	}
	return candidates[last]
}

// shareLogin handles a guest of group g that an earlier group has already made a host. If that first group also selects by tag,
// and the guest has no ssh block yet, the guest gets the ssh block of g.
// A guest has no host block of its own, so h.block is the block of its first group.
func (s *skeleton) shareLogin(g *groupDecl, name string) {
	h := s.hostBy[name]
	if h == nil || len(h.content.Blocks) > 0 { // ssh is a guest's only block
		return
	}
	if firstGroup := s.groupBy[h.block.Labels[0]]; firstGroup.tag != "" {
		h.content.Blocks = g.content.Blocks
	}
}

// countGuestNames counts, for each lower-case name, the hosts, groups, clusters and tagged guests that have or may get
// it.
func (l *loader) countGuestNames() map[string]int {
	if len(l.opts.TaggedGuests) == 0 {
		return nil
	}
	names := slices.Concat(l.skeleton.hostNames(), l.skeleton.groupNames(), l.skeleton.clusterNames())
	for cluster, byTag := range l.opts.TaggedGuests {
		guests := map[int]string{}
		for _, selected := range byTag {
			maps.Copy(guests, selected)
		}
		for id, name := range guests {
			names = append(names, guestname.Candidates(name, id, cluster)...)
		}
	}
	counts := map[string]int{}
	for _, name := range names {
		counts[strings.ToLower(name)]++
	}
	return counts
}

// object returns the value of group.NAME in expressions.
func (g *groupDecl) object(host func(name string) cty.Value) cty.Value {
	v := groupObject(g.group, host)
	if !g.pending {
		return v
	}
	parts := v.AsValueMap()
	parts["hosts"] = cty.DynamicVal
	return cty.ObjectVal(parts)
}

// isEmptyTagGroup reports whether a pattern is the name of a group whose tag no guest has.
func isEmptyTagGroup(site *inventory.Site, pattern string) bool {
	g, _ := site.Group(strings.TrimPrefix(pattern, "group:"))
	return g.Tag != "" && len(g.Hosts) == 0
}
