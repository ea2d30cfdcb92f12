package provision

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/unread"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/sourcegraph/conc/iter"
)

// approved is the creation of the guest in the approved or saved plan; nil if it has none.
func (p *planning) approved() *module.Change {
	list := p.t.Situation().Approved
	for i := range list {
		if id, _, _ := strings.Cut(list[i].ID, "["); id == guestID(p.ID) && list[i].Action == module.Create {
			return &list[i]
		}
	}
	return nil
}

// place chooses the node of a new guest. only is the one node that can have it, if there is such a one.
func (p *planning) place(n needs, only string) (string, error) {
	if p.Node != "" && !slices.Contains(p.nodes, string(p.Node)) {
		return "", p.refuse(fmt.Sprintf("%s is not a node of the cluster", p.Node), "one of "+strings.Join(p.nodes, ", "), "correct the \"node\" argument")
	}
	if only = cmp.Or(string(p.Node), only); only != "" {
		return p.best([]string{only}, n)
	}
	if was := p.approved(); was != nil && slices.Contains(p.nodes, was.Host) {
		// A forecast has chosen without knowing all.
		if node, err := p.best([]string{was.Host}, n); err == nil || was.Predicted == "" {
			return node, err
		}
	}
	if len(p.nodes) == 1 {
		return p.best(p.nodes, n)
	}
	nodes := slices.Collect(maps.Values(p.capacityOf(p.nodes).nodes))
	nodes = slices.DeleteFunc(nodes, func(node *guest.Node) bool { return p.lacksArchitecture(node, n.arch).Saw != "" })
	n.fits = guest.Fits(p.ctx, n.guest, nodes, p.t.Conn)
	own := n.guest.Own()
	if len(own) == 0 {
		return p.best(p.nodes, n)
	}
	// A name does not say which node's folder or device is meant, unless the source of a clone uses it or one node alone has it.
	homes := slices.DeleteFunc(slices.Clone(p.nodes), func(node string) bool { return n.fits[node].Absent != "" })
	src, _ := p.Guest(p.Clone)
	if planned, ok := p.earlier.blueprints[p.Clone]; ok {
		src = planned.Guest
	}
	if lists.Overlap(src.Own(), own) {
		homes = []string{src.Node}
	}
	if len(homes) != 1 {
		return "", p.refuse(fmt.Sprintf("the guest uses the local resource %s, which may exist on these nodes: %s", own[0],
			cmp.Or(strings.Join(homes, ", "), "none")), "the node that has the intended folder or device",
			"set the \"node\" argument. Alternatively, use a resource mapping for a device, or set shared=1 on a folder that is the same on all nodes")
	}
	n.fits = nil
	return p.best(homes, n)
}

// capacityOf asks some nodes. A plan has asked all.
func (p *planning) capacityOf(nodes []string) *capacity {
	if !p.t.Performing() {
		nodes = p.nodes
	}
	return p.ask(p.ctx, p.t, nodes)
}

// best is the node that HA prefers, and then the one with most free memory, of those that meet the needs.
func (p *planning) best(nodes []string, n needs) (string, error) {
	c, ranks := p.capacityOf(nodes), p.haRanks(n.rules)
	judge := func(name *string) lack { return p.unfit(c.nodes[*name], n, ranks, len(nodes) > 1) }
	lacks := iter.Mapper[string, lack]{MaxGoroutines: 8}.Map(nodes, judge)                   // the first guest lists the storages
	free := func(node string) int64 { return (c.free[node] - p.earlier.placed[node]) >> 28 } // not by every page
	best := -1
	for i, node := range nodes {
		if lacks[i].Saw != "" && lacks[i].coming == "" {
			continue
		}
		if best < 0 || cmp.Or(
			cmp.Compare(ranks[node], ranks[nodes[best]]),
			cmp.Compare(min(len(lacks[best].coming), 1), min(len(lacks[i].coming), 1)),
			n.lighter(c.nodes[node], c.nodes[nodes[best]]),
			cmp.Compare(free(node), free(nodes[best])),
			cmp.Compare(c.promised[nodes[best]], c.promised[node]),
		) > 0 {
			best = i
		}
	}
	switch {
	case best >= 0:
		return nodes[best], p.require(nodes[best], lacks[best])
	case len(nodes) == 1:
		return "", p.require(nodes[0], lacks[0])
	}
	return "", p.noNodeFits(nodes, lacks, n.brief)
}

// noNodeFits tells what each of several nodes lacks.
func (p *planning) noNodeFits(nodes []string, lacks []lack, brief bool) *module.Refusal {
	by := map[string][]string{}
	var redirect permit.Permission
	for i, l := range lacks {
		by[l.Saw] = append(by[l.Saw], nodes[i])
		if redirect.IsZero() {
			redirect = l.redirect
		}
	}
	lines := lists.Map(slices.Sorted(maps.Keys(by)), func(saw string) string { return strings.Join(by[saw], ", ") + ": " + saw })
	if brief && len(by) == 1 {
		lines = []string{lacks[0].Saw}
	}
	r := p.refuse(strings.Join(lines, "\n"), "a node that has all resources that the guest needs", lacks[0].Fix)
	if !redirect.IsZero() {
		r = module.WithFix(r, redirect)
	}
	r.Look = lacks[0].Look
	module.Offer(r, lacks[0].Override)
	return r
}

// checkInService refuses a new guest on a node that a run has emptied: it may be switched off at any moment.
func (p *planning) checkInService(node string) error {
	by, err := held.By(p.ctx, p.t, held.Node(node))
	if err != nil {
		return err
	}
	if by != "" {
		r := p.refuse(by, "a node that is in service", "apply again when "+node+" is back in service, or choose another node")
		r.Look = "pxrun status"
		return r
	}
	if m := p.HA.Manager; m != nil && slices.Contains(m.Maintenance, node) {
		p.t.Warn(node, fmt.Sprintf("%s is created on %s, which is in HA maintenance", p.lifecycle, node))
	}
	return nil
}

// warnOfMemory warns of a new VM that is to start on a node without room for it. A container's memory is only a limit.
func (p *planning) warnOfMemory(g guest.Guest) {
	if g.Kind != guest.VM || g.Status != stateRunning || p.t.Performing() {
		return
	}
	if left := p.capacityOf(p.nodes).nodes[g.Node].Available - p.earlier.placed[g.Node]; g.Memory > left {
		p.t.Warn(g.Node, fmt.Sprintf("%s needs %d MiB of memory, but %s will have only %d MiB available: the guest may not start, or may "+
			"take memory from other guests", g, g.Memory>>20, g.Node, max(left, 0)>>20))
	}
}

// reportOutput is the fix for a node that responds with output that pxrun does not understand.
const reportOutput = "report the output: " + unread.ReportCommand

// unfit says why a node cannot get the guest. HA has a say only where pxrun chooses.
func (p *planning) unfit(node *guest.Node, n needs, ranks map[string]int, choosing bool) lack {
	if output, ok := errors.AsType[*unread.Error](node.Err); ok {
		return lack{Diagnosis: module.Diagnosis{Saw: output.Summary(), Fix: "choose another node, or " + reportOutput}}
	}
	switch {
	case node.Err != nil:
		return lack{Diagnosis: module.Diagnosis{Saw: node.Err.Error(), Look: "pvecm status", Fix: "bring the node back online, or choose another node"}}
	case !p.t.Selected(node.Name):
		return lack{Diagnosis: module.Diagnosis{Saw: "the node is " + offline.WhyExcluded(p.t, node.Name), Fix: offline.HowToInclude(p.t, node.Name)}}
	case n.readers != nil && !slices.Contains(n.readers, node.Name):
		return lack{Diagnosis: module.Diagnosis{
			Saw: "only " + strings.Join(n.readers, ", ") + " can read the guest's backup", Fix: "choose a node that can read the backup, or share the storage",
		}}
	case choosing && ranks[node.Name] < 0:
		return lack{Diagnosis: module.Diagnosis{
			Saw: "HA rules or maintenance mode exclude this node", Look: "ha-manager status", Fix: "set the \"node\" argument",
		}}
	}
	if choosing {
		if by, err := held.By(p.ctx, p.t, held.Node(node.Name)); err != nil || by != "" {
			return lack{Diagnosis: module.Diagnosis{Saw: cmp.Or(by, fmt.Sprint(err)), Look: "pxrun status", Fix: "apply again when a node is back in service"}}
		}
	}
	if l := p.lacksArchitecture(node, n.arch); l.Saw != "" {
		return l
	}
	l := p.lacks(node, n)
	if l.Saw != "" && l.coming == "" {
		return l
	}
	if flaw := p.flawOn(node, n.proposal); flaw.Saw != "" {
		return flaw
	}
	return l
}

// haRanks are the nodes' priorities for the guest, by its HA group or rules. Below 0 it must not run there.
func (p *planning) haRanks(coming []ha.Rule) map[string]int {
	sid, ranks := guest.Guest{Kind: p.kind, ID: p.ID}.SID(), map[string]int{}
	prefer := func(nodes ha.Nodes, strict bool) {
		for _, node := range p.nodes {
			if priority, listed := nodes[node]; listed && ranks[node] >= 0 {
				ranks[node] += 1 + priority
			} else if strict {
				ranks[node] = -1
			}
		}
	}
	if r, ok := p.HA.Resource(sid); ok {
		if group, ok := p.HA.Group(r.Group); ok {
			prefer(group.Nodes, group.Restricted)
		}
	}
	for _, rule := range slices.Concat(p.HA.Rules, coming) {
		switch {
		case rule.Disabled || !slices.Contains(rule.Resources, sid):
		case rule.Type == ha.NodeAffinity:
			prefer(rule.Preferred(p.nodes), rule.Strict)
		case rule.Affinity == ha.Negative:
			for node := range p.nodesOf(rule.Resources) {
				ranks[node] = -1
			}
		case len(p.nodesOf(rule.Resources)) > 0:
			prefer(p.nodesOf(rule.Resources), true)
		}
	}
	if m := p.HA.Manager; m != nil {
		for _, node := range m.Maintenance {
			ranks[node] = -1
		}
	}
	return ranks
}

// nodesOf are the nodes that HA resources are on, or that earlier tasks create them on.
func (p *planning) nodesOf(sids []string) ha.Nodes {
	nodes := ha.Nodes{}
	for _, sid := range sids {
		var id int
		_, _ = fmt.Sscan(sid[strings.IndexByte(sid, ':')+1:], &id) // no guest has the ID 0
		if g, ok := p.earlier.guests[id]; ok {
			nodes[g.Node] = 0
		} else if g, ok := p.Guest(id); ok {
			nodes[g.Node] = 0
		} else if b, ok := p.earlier.blueprints[id]; ok && id != p.ID { // the same task restores it
			nodes[b.Node] = 0
		}
	}
	return nodes
}
