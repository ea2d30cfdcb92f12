package runbooks

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

// A group can declare guests as hosts, so that tasks can run inside them: `group "web" { guests = { web1 = 101 } }`.
// This file adds those guests to the skeleton, which is the list of all hosts, groups and clusters before their
// attributes are evaluated. guests_by_tag.go handles `guests = tag("web")`.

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
