package provision

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/sourcegraph/conc/iter"
)

// layout is what the guests of a recovery share while they are placed.
type layout struct {
	homes map[int][]home
	// rules are the site's. Its tasks make them only after the guests have started.
	rules []ha.Rule
	// load is the memory of each node's guests, whether they run or not.
	load map[string]int64
}

// placementTask is the arguments of a task that has a say in where guests run. Tasks that give parts of one rule use
// one ID.
type placementTask interface {
	Placement(task string) (ha.Rule, bool)
}

// placement is the restore of a guest on its node, or why it has none.
type placement struct {
	restored *restoration
	err      error
}

// placeAll gives each guest its node. Those with the least choice come first, so that no other takes their place.
func (r *recovery) placeAll(c *catalog, chosen []*candidate) map[int]placement {
	l := &layout{homes: map[int][]home{}, rules: declaredRules(r.t), load: map[string]int64{}}
	for _, g := range r.guests.Guests {
		l.add(g)
	}
	find := func(one **candidate) []home { return (*one).homes(c) }
	choice := map[int]int{}
	for i, homes := range (iter.Mapper[*candidate, []home]{MaxGoroutines: readers}).Map(chosen, find) {
		one := chosen[i]
		l.homes[one.ID] = homes
		choice[one.ID] = one.choiceOfNodes(l)
	}
	byChoice := func(a, b *candidate) int { return cmp.Compare(choice[a.ID], choice[b.ID]) }
	placed := map[int]placement{}
	for _, one := range slices.SortedStableFunc(slices.Values(chosen), byChoice) {
		if one.archived.Template {
			one.Template = new(true)
		}
		one.Node, one.restore.layout = "", l // the node of its task is one of its homes
		restored, err := one.foreseeRestore(c, one.backup, one.begun)
		placed[one.ID] = placement{restored, err}
		if err == nil {
			l.add(restored.guest)
		}
	}
	return placed
}

func (l *layout) add(g guest.Guest) {
	if !g.Template {
		l.load[g.Node] += g.Memory
	}
}

// choiceOfNodes estimates among how many nodes the guest can choose; 0 if it has a home.
func (c *candidate) choiceOfNodes(l *layout) int {
	if slices.ContainsFunc(l.homes[c.ID], func(h home) bool { return slices.Contains(c.nodes, h.node) }) {
		return 0
	}
	if len(c.archived.Own()) > 0 {
		return 1
	}
	ranks := c.haRanks(l.rules)
	return len(lists.Filter(c.nodes, func(node string) bool {
		unmapped := func(d guest.Device) bool { return !slices.Contains(c.mapped(d.Mapping), node) }
		elsewhere := func(v guest.Volume) bool {
			s, _, _ := c.storage(v.Storage)
			return !storage.DefinedOn(s, node)
		}
		lacks := slices.ContainsFunc(c.archived.Mapped, unmapped) || slices.ContainsFunc(c.archived.Volumes, elsewhere)
		return ranks[node] >= 0 && !lacks
	}))
}

// declaredRules are the rules of the runbook's tasks, each with the guests that other tasks add to it.
func declaredRules(t module.Target) (rules []ha.Rule) {
	joining := map[string][]string{}
	for task, args := range depends.Declared[placementTask](t) {
		switch rule, present := args.Placement(task); {
		case !present:
		case rule.Type == "":
			joining[rule.ID] = append(joining[rule.ID], rule.Resources...)
		default:
			rules = append(rules, rule)
		}
	}
	for i, rule := range rules {
		rules[i].Resources = slices.Concat(rule.Resources, joining[rule.ID])
	}
	return rules
}

// placeRecovered prefers the guest's home, and then a node on which it can start. If there is none, it is restored
// all the same, and stuck.
func (p *planning) placeRecovered(r *restoration, toStart needs) (string, error) {
	l := p.restore.layout
	toStart.rules, toStart.load = l.rules, l.load
	toRest := toStart
	toRest.proposal, toRest.files, toRest.guest = nil, nil, guest.Guest{Bridges: toStart.guest.Bridges}
	toRest.arch = architecture{}
	toStart.brief = true

	h, away := p.firstHome(l.homes[p.ID], toRest)
	if h.node != "" {
		node, err := p.best([]string{h.node}, toStart)
		refusal, stuck := errors.AsType[*module.Refusal](err)
		if !stuck {
			p.warnIfAway(node, away)
			return node, err
		}
		// On another node, the same path or address may be another folder or device.
		mayLeave := !h.fixed && len(toStart.guest.Own()) == 0 && p.startsNew()
		if mayLeave {
			if node, err := p.place(toStart, ""); err == nil {
				p.warnIfAway(node, h.node+": "+refusal.Saw)
				return node, nil
			}
		}
		r.stuck = refusal.Saw
		return p.best([]string{h.node}, toRest)
	}
	node, err := p.placeWithinRules(toStart)
	if refusal, stuck := errors.AsType[*module.Refusal](err); stuck {
		r.stuck = refusal.Saw
		node, err = p.placeWithinRules(toRest)
	}
	if err == nil {
		p.warnIfAway(node, away)
	}
	return node, err
}

// firstHome is the first that can take the guest. away names an earlier one, and says why it cannot.
func (p *planning) firstHome(homes []home, n needs) (found home, away string) {
	for _, h := range homes {
		l := lack{Diagnosis: module.Diagnosis{Saw: "it is not a node of the cluster"}}
		if slices.Contains(p.nodes, h.node) {
			l = p.unfit(p.capacityOf([]string{h.node}).nodes[h.node], n, p.haRanks(n.rules), !h.fixed)
		}
		if l.Saw == "" || l.coming != "" || h.only {
			return h, away
		}
		away = cmp.Or(away, h.node+": "+l.Saw)
	}
	return home{}, away
}

// placeWithinRules breaks the site's rules only if they leave no node, as when fewer nodes have come back.
func (p *planning) placeWithinRules(n needs) (string, error) {
	node, err := p.place(n, "")
	if err == nil || len(n.rules) == 0 {
		return node, err
	}
	n.rules = nil
	node, err = p.place(n, "")
	if err == nil {
		p.warnOnce(fmt.Sprintf("%s is restored on %s despite the site's HA rules, because no allowed node can run it",
			p.lifecycle, node))
	}
	return node, err
}

func (p *planning) warnIfAway(node, away string) {
	if away != "" {
		p.warnOnce(fmt.Sprintf("%s is restored on %s instead of %s", p.lifecycle, node, away))
	}
}

// lighter is above 0 if the first node is the better one to spread a guest to: it has memory for it, and less load for
// its size. It is 0 outside a recovery.
func (n needs) lighter(a, b *guest.Node) int {
	if n.load == nil {
		return 0
	}
	share := func(node *guest.Node) float64 { return float64(n.load[node.Name]) / float64(max(node.Memory, 1)) }
	excess := func(node *guest.Node) int64 {
		left := min(node.Memory-n.load[node.Name], node.Available)
		return max(n.guest.Memory-left, 0)
	}
	return cmp.Or(cmp.Compare(excess(b), excess(a)), cmp.Compare(share(b), share(a)))
}
