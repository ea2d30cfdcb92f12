package ha

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Recovery predicts where the HA manager restarts a guest whose node has failed. The
// manager considers only groups and rules, never disks or devices (pve-ha-manager 5.2.0, Manager.pm, select_service_node).
type Recovery struct {
	state *State
	nodes []string
	// The rules in effect, by guest.
	home     map[string]Rule
	apart    map[string][]Rule
	together map[string][]string
}

// Recovery prepares the prediction for a cluster of these nodes.
func (s *State) Recovery(nodes []string) Recovery {
	r := Recovery{state: s, nodes: nodes, home: map[string]Rule{}, apart: map[string][]Rule{}, together: map[string][]string{}}
	for _, resource := range s.Resources {
		if g, there := s.Group(resource.Group); there {
			r.home[resource.SID] = Rule{ID: g.Name, Nodes: g.Nodes, Strict: g.Restricted}
		}
	}
	found := Conflicts(s.Rules, nodes)
	for _, rule := range s.Rules {
		ignored := slices.ContainsFunc(found, func(c Conflict) bool { return !c.Kept && slices.Contains(c.Rules, rule.ID) })
		switch {
		case ignored, rule.Disabled, rule.Unknown() != "":
		case rule.Type == NodeAffinity:
			for _, sid := range rule.Resources {
				r.home[sid] = rule
			}
		case rule.Affinity == Negative:
			for _, sid := range rule.Resources {
				r.apart[sid] = append(r.apart[sid], rule)
			}
		default:
			r.joinPartners(rule.Resources)
		}
	}
	for sid, partners := range r.together {
		if sid == partners[0] {
			r.shareRules(partners)
		}
	}
	return r
}

// joinPartners makes one set of some guests and their partners.
func (r Recovery) joinPartners(guests []string) {
	var all []string
	for _, sid := range guests {
		all = lists.AppendNew(all, sid)
		all = lists.AppendNew(all, r.together[sid]...)
	}
	for _, sid := range all {
		r.together[sid] = all
	}
}

// shareRules applies the rules of each guest to all guests that must run together with it.
func (r Recovery) shareRules(together []string) {
	var home Rule
	var apart []Rule
	for _, sid := range together {
		if own, there := r.home[sid]; there {
			home = own
		}
		apart = append(apart, r.apart[sid]...)
	}
	for _, sid := range together {
		r.home[sid] = home
		r.apart[sid] = apart
	}
}

// Targets returns the nodes among which the manager chooses for a guest on the node from, or why there is none.
func (r Recovery) Targets(sid, from string) (targets []string, why string) {
	if home := r.home[sid]; home.Strict {
		if allowed := common(r.nodes, home.Preferred(r.nodes).Names()); len(allowed) == 1 {
			from = allowed[0] // the manager moves the guest there
		}
	}
	others := lists.Without(r.nodes, from)
	return r.TargetsAmong(sid, others, r.RunsOn)
}

// RunsOn returns the node of an HA guest that is meant to run, or "".
func (r Recovery) RunsOn(sid string) string {
	if resource, _ := r.state.Resource(sid); resource.State != "started" {
		return ""
	}
	g, _ := r.state.Guest(sid)
	return g.Node
}

// Partners returns the guests that must run on one node with a guest, including that guest.
func (r Recovery) Partners(sid string) []string { return r.together[sid] }

// Home returns the node affinity or the group that applies to a guest.
func (r Recovery) Home(sid string) (Rule, bool) { return r.home[sid], r.home[sid].Nodes != nil }

// Separated returns the guests that must not run on the node of a guest.
func (r Recovery) Separated(sid string) (others []string) {
	for _, rule := range r.apart[sid] {
		for _, other := range rule.Resources {
			if other != sid && !slices.Contains(r.together[sid], other) {
				others = lists.AppendNew(others, other)
				others = lists.AppendNew(others, r.together[other]...)
			}
		}
	}
	return others
}

// TargetsAmong is Targets when only some nodes are online. nodeOf returns the node that runs an HA guest, or "".
func (r Recovery) TargetsAmong(sid string, online []string, nodeOf func(sid string) string) (targets []string, why string) {
	home := r.home[sid]
	preferred := home.Preferred(r.nodes)
	allowed := online
	if home.Strict {
		allowed = common(r.nodes, preferred.Names())
		name := "HA rule " + home.ID
		if home.Type == "" {
			name = "HA group " + home.ID
		}
		remaining := common(allowed, online)
		switch {
		case len(remaining) > 0:
			allowed = remaining
		case len(allowed) == 0:
			return nil, name + " allows no node of the cluster"
		case len(allowed) == 1:
			return nil, fmt.Sprintf("%s restricts its guests to one node, %s", name, allowed[0])
		default:
			return nil, name + " allows none of the remaining nodes"
		}
	}
	if listed := common(allowed, preferred.Names()); len(listed) > 0 { // the manager never falls back to a lower priority
		best := slices.Max(lists.Map(listed, func(node string) int { return preferred[node] }))
		allowed = lists.Filter(listed, func(node string) bool { return preferred[node] == best })
	}
	taken, rules := r.taken(sid, nodeOf)
	free := lists.Filter(allowed, func(node string) bool { return !taken[node] })
	if len(free) == 0 {
		return nil, "every other allowed node runs a guest that must be kept separate because of HA rule " + strings.Join(rules, " and ")
	}
	return free, ""
}

// taken returns the nodes that run a guest from which sid must stay apart, and the rules that say so.
func (r Recovery) taken(sid string, nodeOf func(string) string) (nodes map[string]bool, rules []string) {
	nodes = map[string]bool{}
	for _, rule := range r.apart[sid] {
		rules = lists.AppendNew(rules, rule.ID)
	}
	for _, other := range r.Separated(sid) {
		nodes[nodeOf(other)] = true
	}
	return nodes, rules
}
