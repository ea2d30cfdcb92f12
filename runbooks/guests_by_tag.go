package runbooks

import (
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

// A group with `guests = tag("web")` contains the guests that have this tag in Proxmox VE. The loader contacts no host,
// so such a site is loaded twice. In the first load the group is pending: its hosts are unknown. The controller then
// reads the guests, and passes them to the second load in Options.TaggedGuests, where they become hosts.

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
