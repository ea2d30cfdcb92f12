package ha

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Conflict is a reason why Proxmox VE would refuse a set of rules or quietly ignore one of them (reference §5.2), or why a
// guest would have nowhere to run.
type Conflict struct {
	Rules []string // the ids of the rules that take part
	Why   string
	// Kept is set if Proxmox VE does not see the conflict, and follows the rules as far as it can.
	Kept bool
}

// String names the rules.
func (c Conflict) String() string {
	noun := "rule "
	if len(c.Rules) > 1 {
		noun = "rules "
	}
	return noun + strings.Join(c.Rules, " and ") + ": " + c.Why
}

// Conflicts finds what is wrong with rules on the nodes of a cluster. Disabled and unknown rules take no part. The checks are those
// of pve-ha-manager 5.2.0 (Rules.pm, check_feasibility, and its plugins). A node that has left the cluster does not invalidate a rule.
func Conflicts(rules []Rule, nodes []string) []Conflict {
	c := classify(rules, nodes)
	c.oneHome()
	c.negatives()
	c.sizes()
	c.opposites()
	c.mixtures()
	c.nowhere()
	return c.found
}

// classify sorts rules by their kind, without disabled and unknown ones.
func classify(rules []Rule, nodes []string) *conflicts {
	c := &conflicts{nodes: nodes}
	for _, r := range rules {
		switch {
		case r.Disabled, r.Unknown() != "":
		case r.Type == NodeAffinity:
			c.placed = append(c.placed, r)
		case r.Type == ResourceAffinity && r.Affinity == Negative:
			c.apart = append(c.apart, r)
		case r.Type == ResourceAffinity:
			c.together = append(c.together, r)
		}
	}
	return c
}

type conflicts struct {
	nodes                   []string
	placed, apart, together []Rule
	found                   []Conflict
}

func (c *conflicts) add(why string, rules ...string) {
	c.found = append(c.found, Conflict{Rules: rules, Why: why})
}

// oneHome: a resource may be in one node affinity rule only.
func (c *conflicts) oneHome() {
	home := map[string]string{}
	for _, r := range c.placed {
		for _, sid := range r.Resources {
			if other, taken := home[sid]; taken {
				c.add(fmt.Sprintf("%s is in both rules, but a resource can be in only one node affinity rule", sid), other, r.ID)
				continue
			}
			home[sid] = r.ID
		}
	}
}

// negatives: a negative node affinity leaves a node, and has no priorities. Proxmox VE only counts the names.
func (c *conflicts) negatives() {
	for _, r := range c.placed {
		if !r.Avoids() {
			continue
		}
		if len(r.Nodes) >= len(c.nodes) {
			c.add(fmt.Sprintf("the rule excludes %d nodes, and the cluster has only %d", len(r.Nodes), len(c.nodes)), r.ID)
		}
		if r.Nodes.Prioritized() {
			c.add("a negative node affinity cannot have priorities", r.ID)
		}
	}
}

// sizes: two resources at least, and for each that must be alone a node.
func (c *conflicts) sizes() {
	for _, r := range slices.Concat(c.together, c.apart) {
		if len(r.Resources) < 2 {
			c.add("the rule has fewer than two resources, so it has no effect", r.ID)
		}
	}
	for _, r := range c.apart {
		if len(r.Resources) > len(c.nodes) {
			c.add(fmt.Sprintf("%d resources must run on separate nodes, but the cluster has only %d nodes", len(r.Resources), len(c.nodes)), r.ID)
		}
	}
}

// bundle is a set of positive resource affinities that share resources, and act as one rule.
type bundle struct{ rules, resources []string }

// bundles merges as Rules/Helpers.pm does: in the order of their first resources, each rule joins the first bundle that it overlaps.
func (c *conflicts) bundles() []bundle {
	rules := slices.DeleteFunc(slices.Clone(c.together), func(r Rule) bool { return len(r.Resources) == 0 })
	slices.SortFunc(rules, func(a, b Rule) int {
		return cmp.Or(cmp.Compare(slices.Min(a.Resources), slices.Min(b.Resources)), cmp.Compare(a.ID, b.ID))
	})
	var out []bundle
	for _, r := range rules {
		i := slices.IndexFunc(out, func(b bundle) bool { return lists.Overlap(r.Resources, b.resources) })
		if i < 0 {
			i, out = len(out), append(out, bundle{})
		}
		out[i].rules, out[i].resources = append(out[i].rules, r.ID), append(out[i].resources, r.Resources...)
	}
	return out
}

// homes returns the node affinities of some resources, and their ids.
func (c *conflicts) homes(resources []string) (rules []Rule, ids []string) {
	for _, p := range c.placed {
		if lists.Overlap(resources, p.Resources) {
			rules, ids = append(rules, p), append(ids, p.ID)
		}
	}
	return rules, ids
}

// opposites: what must be together cannot be apart.
func (c *conflicts) opposites() {
	for _, b := range c.bundles() {
		for _, n := range c.apart {
			if both := lists.Common(n.Resources, b.resources); len(both) > 1 {
				c.add(strings.Join(both, " and ")+" are kept together by one rule and kept apart by the other", slices.Concat(b.rules, []string{n.ID})...)
			}
		}
	}
}

// mixtures: node affinity of resources that depend on each other has limits in Proxmox VE, which then drops all their node affinities.
func (c *conflicts) mixtures() {
	for _, r := range slices.Concat(c.together, c.apart) {
		homes, ids := c.homes(r.Resources)
		if i := slices.IndexFunc(homes, func(p Rule) bool { return p.Nodes.priorities() > 1 }); i >= 0 {
			sid := lists.Common(r.Resources, homes[i].Resources)[0]
			c.add(sid+" is in a resource affinity rule, so it cannot be in a node affinity rule with several priorities", slices.Insert(ids, 0, r.ID)...)
		}
	}
	for _, b := range c.bundles() {
		if _, ids := c.homes(b.resources); len(ids) > 1 {
			c.add("resources that must be together are in several node affinity rules", slices.Concat(b.rules, ids)...)
		}
	}
}

// nowhere: resources that must be apart need a node each. Proxmox VE compares the number of those that have a node affinity, strict or not,
// with the number of nodes in these affinities. Strict rules can pass that test and still leave a resource no node.
func (c *conflicts) nowhere() {
	for _, r := range c.apart {
		homes, ids := c.homes(r.Resources)
		ids = slices.Insert(ids, 0, r.ID)
		bound, named := map[string]bool{}, Nodes{}
		allowed := slices.Repeat([][]string{c.nodes}, len(r.Resources))
		for _, p := range homes {
			preferred := p.Preferred(c.nodes)
			maps.Copy(named, preferred)
			for _, sid := range lists.Common(r.Resources, p.Resources) {
				bound[sid] = true
				if p.Strict {
					allowed[slices.Index(r.Resources, sid)] = lists.Common(preferred.Names(), c.nodes)
				}
			}
		}
		if len(named) < len(bound) {
			c.add(fmt.Sprintf("%s must run on separate nodes, but their node affinity (%s) allows too few nodes", strings.Join(sortedKeys(bound), ", "),
				strings.Join(named.Names(), ", ")), ids...)
		} else if left := unplaced(allowed); left >= 0 && len(r.Resources) <= len(c.nodes) {
			why := fmt.Sprintf("no node is available for %s: %s must run on separate nodes, but strict rules allow too few nodes", r.Resources[left],
				strings.Join(r.Resources, ", "))
			c.found = append(c.found, Conflict{Rules: ids, Why: why, Kept: true})
		}
	}
}

// unplaced gives each item a place of its own among those that it may have. It returns the first item for which there is
// none, -1 if all have one.
func unplaced(allowed [][]string) int {
	holder := map[string]int{}
	var place func(i int, seen map[string]bool) bool
	place = func(i int, seen map[string]bool) bool {
		for _, name := range allowed[i] {
			if seen[name] {
				continue
			}
			seen[name] = true
			other, taken := holder[name]
			if !taken || place(other, seen) {
				holder[name] = i
				return true
			}
		}
		return false
	}
	for i := range allowed {
		if !place(i, map[string]bool{}) {
			return i
		}
	}
	return -1
}
