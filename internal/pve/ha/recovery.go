package ha

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Recovery predicts where the HA manager puts a guest: after the failure of its node, during maintenance, and to satisfy a rule. The
// manager considers only groups and rules, never disks or devices (pve-ha-manager 5.2.0, Manager.pm, select_service_node).
type Recovery struct {
	// Ignored are the conflicts because of which the manager ignores rules.
	Ignored []Conflict

	state *State
	nodes []string
	// The rules in effect, by guest.
	home     map[string]Rule
	apart    map[string][]separation
	together map[string][]string
	// disabled are the IDs of the rules in apart that Choose leaves out.
	disabled []string
}

// separation is a guest whose node must be avoided, and the ID of the rule that says so.
type separation struct{ guest, rule string }

// Recovery prepares the prediction for a cluster of these nodes.
func (s *State) Recovery(nodes []string) Recovery {
	r := Recovery{state: s, nodes: nodes, home: map[string]Rule{}, apart: map[string][]separation{}, together: map[string][]string{}}
	rules := slices.SortedFunc(slices.Values(s.Rules), func(a, b Rule) int { return cmp.Compare(a.ID, b.ID) })
	r.Ignored = lists.Filter(Conflicts(rules, nodes), func(c Conflict) bool { return !c.Kept })
	for _, c := range r.Ignored {
		rules = slices.DeleteFunc(rules, func(rule Rule) bool { return slices.Contains(c.Rules, rule.ID) })
	}
	for _, resource := range s.Resources {
		if g, there := s.Group(resource.Group); there {
			r.home[resource.SID] = Rule{ID: g.Name, Nodes: g.Nodes, Strict: g.Restricted}
		}
	}
	inEffect := classify(rules, nodes)
	for _, rule := range inEffect.placed {
		for _, sid := range rule.Resources {
			r.home[sid] = rule
		}
	}
	for _, b := range inEffect.bundles() {
		r.joinPartners(b.resources)
	}
	for _, rule := range inEffect.apart {
		r.separate(rule)
	}
	return r
}

// joinPartners records guests that must run together. The node affinity of one applies to all.
func (r Recovery) joinPartners(guests []string) {
	shared := lists.First(guests, r.hasHome)
	for _, sid := range guests {
		r.together[sid] = lists.AppendNew(r.together[sid], guests...)
		if !r.hasHome(sid) {
			r.home[sid] = r.home[shared]
		}
	}
}

// separate keeps each guest of a rule apart from the others and from their partners. The manager does not infer that the partners of
// two such guests avoid each other (Rules/ResourceAffinity.pm, create_implicit_negative_resource_affinity_rules).
func (r Recovery) separate(rule Rule) {
	for _, sid := range rule.Resources {
		for _, other := range lists.Without(rule.Resources, sid) {
			r.apart[sid] = append(r.apart[sid], separation{other, rule.ID})
			for _, partner := range lists.Without(r.together[other], other) {
				r.apart[sid] = append(r.apart[sid], separation{partner, rule.ID})
				r.apart[partner] = append(r.apart[partner], separation{sid, rule.ID})
			}
		}
	}
}

// Partners returns the guests that must run on one node with a guest, including that guest.
func (r Recovery) Partners(sid string) []string { return r.together[sid] }

// Home returns the node affinity or the group that applies to a guest.
func (r Recovery) Home(sid string) (Rule, bool) { return r.home[sid], r.hasHome(sid) }

// Separated returns the guests that must not run on the node of a guest.
func (r Recovery) Separated(sid string) (others []string) {
	for _, s := range r.apart[sid] {
		others = lists.AppendNew(others, s.guest)
	}
	return others
}

// Separating returns the IDs of the rules that keep a guest apart from others.
func (r Recovery) Separating(sid string) (rules []string) {
	for _, s := range r.apart[sid] {
		rules = lists.AppendNew(rules, s.rule)
	}
	return lists.Without(rules, r.disabled...)
}

// Without predicts the choices after some rules that keep guests apart have been disabled.
func (r Recovery) Without(rules ...string) Recovery {
	r.disabled = slices.Concat(r.disabled, rules)
	return r
}

// HasRules reports whether a rule or group says where a guest runs.
func (r Recovery) HasRules(sid string) bool {
	return r.hasHome(sid) || r.together[sid] != nil || r.apart[sid] != nil
}

func (r Recovery) hasHome(sid string) bool { return r.home[sid].Nodes != nil }

// Choice is what the rules leave of the online nodes for a guest.
type Choice struct {
	// Nodes are those among which the scheduler chooses.
	Nodes []string
	// Why says why there is no node, or which affinity has selected the nodes. It may be empty if there are nodes.
	Why string
	// JoinsPartners says that the only node is the one with most of the guest's partners.
	JoinsPartners bool

	allowed, taken []string
	partners       map[string]int // by node
}

// Tolerates reports whether a guest without failback stays on a node, even if the rules prefer another node.
func (c Choice) Tolerates(node string) bool {
	return slices.Contains(c.allowed, node) && (c.partners[node] > 0 || !slices.Contains(c.taken, node))
}

// Choose applies the rules to a guest. online is sorted by name. locate returns the node that runs another HA guest or is about to,
// and the node that this guest is leaving; "" stands for none.
func (r Recovery) Choose(sid string, online []string, locate func(sid string) (node, source string)) Choice {
	c := r.applyNodeAffinity(r.home[sid], online)
	if len(c.Nodes) == 0 || !r.HasRules(sid) {
		return c
	}
	c.partners = map[string]int{}
	for _, partner := range lists.Without(r.together[sid], sid) {
		node, _ := locate(partner)
		c.partners[node]++
	}
	for _, s := range r.apart[sid] {
		if !slices.Contains(r.disabled, s.rule) {
			node, source := locate(s.guest)
			c.taken = append(c.taken, node, source)
		}
	}
	c.Nodes = lists.Without(c.Nodes, c.taken...)
	if len(c.Nodes) == 0 {
		c.Why = "every other allowed node runs a guest that must be kept separate because of HA rule " + strings.Join(r.Separating(sid), " and ")
		return c
	}
	most := slices.MaxFunc(c.Nodes, func(a, b string) int { return c.partners[a] - c.partners[b] })
	if c.partners[most] > 0 {
		c.Nodes = []string{most}
		c.Why = "kept with other guests by a positive affinity rule"
		c.JoinsPartners = true
	}
	return c
}

// applyNodeAffinity keeps the nodes of the highest priority. The manager never falls back to a lower one for the sake of other rules.
func (r Recovery) applyNodeAffinity(home Rule, online []string) Choice {
	c := Choice{Nodes: online, allowed: online}
	preferred := home.Preferred(r.nodes)
	listed := lists.Common(online, preferred.Names())
	if home.Strict {
		c.allowed = listed
	}
	switch {
	case len(listed) > 0:
		best := slices.Max(lists.Map(listed, func(node string) int { return preferred[node] }))
		c.Nodes = lists.Filter(listed, func(node string) bool { return preferred[node] == best })
		c.Why = fmt.Sprintf("among the nodes in its affinity rule with priority %d", best)
	case home.Strict:
		return Choice{Why: r.describeRestriction(home)}
	case len(online) == 0:
		c.Why = "the HA manager sees no other node online"
	case home.Nodes != nil:
		c.Why = "no node in its affinity rule is available, and the rule is not strict"
	}
	return c
}

// describeRestriction says why a strict rule or a restricted group leaves no node.
func (r Recovery) describeRestriction(home Rule) string {
	name := "HA rule " + home.ID
	if home.Type == "" {
		name = "HA group " + home.ID
	}
	switch members := r.membersOf(home); len(members) {
	case 0:
		return name + " allows no node of the cluster"
	case 1:
		return fmt.Sprintf("%s restricts its guests to one node, %s", name, members[0])
	}
	return name + " allows none of the remaining nodes"
}

// membersOf returns the nodes of a node affinity that are still in the cluster.
func (r Recovery) membersOf(home Rule) []string {
	return lists.Common(r.nodes, home.Preferred(r.nodes).Names())
}

// Targets returns the nodes among which the manager chooses after the failure of a guest's node, from, or why there is none.
func (r Recovery) Targets(sid, from string) (targets []string, why string) {
	home := r.home[sid]
	if members := r.membersOf(home); home.Strict && len(members) == 1 {
		from = members[0] // the manager moves the guest there
	}
	return r.TargetsAmong(sid, lists.Without(r.nodes, from), r.RunsOn)
}

// RunsOn returns the node of an HA guest that is meant to run, or "".
func (r Recovery) RunsOn(sid string) string {
	if resource, _ := r.state.Resource(sid); resource.State != "started" {
		return ""
	}
	g, _ := r.state.Guest(sid)
	return g.Node
}

// TargetsAmong is Targets when only some nodes are online. Unlike a drain, it asks about a failure at any later time: by then the
// guest's partners have joined it and fail with it, so their present nodes say nothing.
// nodeOf returns the node that runs an HA guest, or "".
func (r Recovery) TargetsAmong(sid string, online []string, nodeOf func(sid string) string) (targets []string, why string) {
	c := r.Choose(sid, online, func(other string) (node, source string) {
		if slices.Contains(r.together[sid], other) {
			return "", ""
		}
		return nodeOf(other), ""
	})
	if len(c.Nodes) == 0 {
		return nil, c.Why
	}
	return c.Nodes, ""
}
