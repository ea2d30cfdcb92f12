package ha

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/lab/internal/lists"
)

// conflicts are the reasons for which rules are ignored, by rule and then by the option that is to blame (reference §5.2).
type conflicts map[string]map[string][]string

func (c conflicts) add(id, option, text string) {
	if c[id] == nil {
		c[id] = map[string][]string{}
	}
	c[id][option] = append(c[id][option], text)
}

// resources blames the resources, as nearly all checks do.
func (c conflicts) resources(r *rule, text string) { c.add(r.ID, "resources", text) }

// infeasible checks a set of rules against the nodes that there are.
func infeasible(rules []*rule, nodes []string) conflicts {
	found := conflicts{}
	var byNode, byResource, together, apart []*rule
	for _, r := range rules {
		switch {
		case r.Disabled:
		case r.Type == nodeAffinity:
			byNode = append(byNode, r)
		default:
			byResource = append(byResource, r)
			if r.Affinity == positive {
				together = append(together, r)
			} else {
				apart = append(apart, r)
			}
		}
	}
	found.usedTwice(byNode)
	found.avoidances(byNode, len(nodes))
	found.counts(byResource, len(nodes))
	found.contradictions(together, apart)
	found.priorities(byResource, byNode)
	found.manyHomes(together, byNode)
	found.tooFewNodes(apart, byNode, nodes)
	return found
}

// usedTwice refuses resources in two node affinity rules.
func (c conflicts) usedTwice(byNode []*rule) {
	users := map[string]int{}
	for _, r := range byNode {
		for _, sid := range r.Resources {
			users[sid]++
		}
	}
	for _, r := range byNode {
		for _, sid := range r.Resources {
			if users[sid] > 1 {
				c.resources(r, fmt.Sprintf("resource '%s' is already used in another node affinity rule", sid))
			}
		}
	}
}

// avoidances refuses negative node affinity with all nodes, or with priorities.
func (c conflicts) avoidances(byNode []*rule, nodes int) {
	for _, r := range byNode {
		if r.Affinity != negative {
			continue
		}
		if len(r.Nodes) >= nodes {
			c.add(r.ID, "nodes", "negative node affinity rule must not specify all cluster nodes")
		}
		if slices.Max(slices.Collect(maps.Values(r.Nodes))) > 0 {
			c.add(r.ID, "nodes", "negative node affinity rule must not specify node priorities")
		}
	}
}

// counts refuses rules of one resource, and those that want more separate nodes than there are.
func (c conflicts) counts(byResource []*rule, nodes int) {
	for _, r := range byResource {
		if len(r.Resources) < 2 {
			c.resources(r, "rule is ineffective as there are less than two resources")
		}
	}
	for _, r := range byResource {
		if r.Affinity == negative && len(r.Resources) > nodes {
			c.resources(r, "rule defines more resources than available nodes")
		}
	}
}

// contradictions refuses rules that keep the same resources together and apart.
func (c conflicts) contradictions(together, apart []*rule) {
	for _, set := range connected(together) {
		for _, n := range apart {
			if len(common(set.resources, n.Resources)) >= 2 {
				for _, p := range set.rules {
					c.resources(p, "rule shares two or more resources with a negative resource affinity rule")
				}
				c.resources(n, "rule shares two or more resources with a positive resource affinity rule")
			}
		}
	}
}

// priorities refuses resource affinity together with node affinity of several priorities.
func (c conflicts) priorities(byResource, byNode []*rule) {
	for _, r := range byResource {
		paired := about(byNode, r.Resources)
		if !slices.ContainsFunc(paired, func(n *rule) bool { return severalPriorities(n.Nodes) }) {
			continue
		}
		c.resources(r, "resources are in node affinity rules with multiple priorities")
		for _, n := range paired {
			c.resources(n, "resources are in a resource affinity rule and cannot be in a node affinity rule with multiple priorities")
		}
	}
}

// manyHomes refuses resources that must stay together and have more than one node affinity rule.
func (c conflicts) manyHomes(together, byNode []*rule) {
	for _, set := range connected(together) {
		paired := about(byNode, set.resources)
		if len(paired) < 2 {
			continue
		}
		for _, r := range set.rules {
			c.resources(r, "resources are in multiple node affinity rules")
		}
		for _, n := range paired {
			c.resources(n, "at least one resource is in a positive resource affinity rule and there are other resources in at least one other node affinity rule already")
		}
	}
}

// tooFewNodes refuses resources that must be apart and are restricted to fewer nodes than that takes.
func (c conflicts) tooFewNodes(apart, byNode []*rule, nodes []string) {
	for _, r := range apart {
		paired := about(byNode, r.Resources)
		located, allowed := map[string]bool{}, map[string]bool{}
		for _, n := range paired {
			for _, sid := range common(r.Resources, n.Resources) {
				located[sid] = true
			}
			for node := range n.wanted(nodes) {
				allowed[node] = true
			}
		}
		if len(allowed) >= len(located) {
			continue
		}
		c.resources(r, "two or more resources are restricted to less nodes than available to the resources")
		for _, n := range paired {
			c.resources(n, "at least one resource is in a negative resource affinity rule and this rule would restrict these to less nodes than available to the resources")
		}
	}
}

// common are the elements of both lists.
func common(a, b []string) []string {
	return lists.Filter(a, func(one string) bool { return slices.Contains(b, one) })
}

// about are the rules that name any of some resources.
func about(rules []*rule, resources []string) []*rule {
	return lists.Filter(rules, func(r *rule) bool { return len(common(resources, r.Resources)) > 0 })
}

func severalPriorities(nodes map[string]int) bool {
	seen := map[int]bool{}
	for _, p := range nodes {
		seen[p] = true
	}
	return len(seen) > 1
}

// connection is a set of rules of which each shares a resource with another one.
type connection struct {
	rules     []*rule
	resources []string
}

// connected joins rules that share resources. In the order of their lowest resources, each rule joins only the first set that it
// touches, so two sets may overlap (pve-ha-manager 5.2.0, Rules/Helpers.pm, find_disjoint_rules_resource_sets).
func connected(rules []*rule) []connection {
	var sets []connection
	for _, r := range slices.SortedFunc(slices.Values(rules), byLowestResource) {
		at := slices.IndexFunc(sets, func(set connection) bool { return len(common(set.resources, r.Resources)) > 0 })
		if at < 0 {
			at = len(sets)
			sets = append(sets, connection{})
		}
		set := &sets[at]
		set.rules = append(set.rules, r)
		set.resources = slices.Compact(slices.Sorted(slices.Values(slices.Concat(set.resources, r.Resources))))
	}
	return sets
}

func byLowestResource(a, b *rule) int {
	return cmp.Or(cmp.Compare(slices.Min(a.Resources), slices.Min(b.Resources)), cmp.Compare(a.ID, b.ID))
}

// messages are the lines that the manager logs when it ignores rules.
func (c conflicts) messages() []string {
	var out []string
	for _, id := range slices.Sorted(maps.Keys(c)) {
		for _, option := range slices.Sorted(maps.Keys(c[id])) {
			for _, text := range c[id][option] {
				out = append(out, fmt.Sprintf("Drop rule '%s', because %s.", id, text))
			}
		}
	}
	return out
}
