package ha

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	proxmox "github.com/pxrun/pxrun/internal/pve"
	guests "github.com/pxrun/pxrun/internal/pve/guest"
	predicted "github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// These tests compare pxrun's prediction with the lab's manager. Both read the same configuration files, and share no code.

// drawnCluster is a cluster as each side has read it.
type drawnCluster struct {
	nodes, sids []string
	online      map[string]bool
	services    map[string]*service
	placed      *placement
	state       *predicted.State
}

func drawSome(t *rapid.T, from []string, least, most int) []string {
	return rapid.SliceOfNDistinct(rapid.SampledFrom(from), least, min(most, len(from)), rapid.ID).Draw(t, "some")
}

// drawNodes returns the nodes of a group or a node affinity. One of them may have left the cluster.
func drawNodes(t *rapid.T, nodes []string) string {
	named := drawSome(t, append([]string{"gone"}, nodes...), 1, 5)
	if rapid.IntRange(0, 2).Draw(t, "priorities") == 0 {
		for i := range named {
			named[i] += fmt.Sprint(":", rapid.IntRange(0, 2).Draw(t, "priority"))
		}
	}
	return strings.Join(named, ",")
}

// drawRules returns rules.cfg. Some rules are disabled, and some contradict each other.
func drawRules(t *rapid.T, nodes, sids []string) (text string) {
	kinds := []string{positive, positive, negative, negative, "prefer", "prefer", "avoid"}
	for i, kind := range rapid.SliceOfN(rapid.SampledFrom(kinds), 1, 6).Draw(t, "rules") {
		if kind == positive || kind == negative {
			text += fmt.Sprintf("resource-affinity: r%d\n\taffinity %s\n\tresources %s\n", i, kind, strings.Join(drawSome(t, sids, 2, 3), ","))
		} else {
			text += fmt.Sprintf("node-affinity: r%d\n\tnodes %s\n\tresources %s\n\tstrict %d\n",
				i, drawNodes(t, nodes), strings.Join(drawSome(t, sids, 1, 2), ","), rapid.IntRange(0, 1).Draw(t, "strict"))
		}
		if kind == "avoid" {
			text += "\taffinity negative\n"
		}
		if rapid.IntRange(0, 9).Draw(t, "disabled") == 9 {
			text += "\tdisable 1\n"
		}
		text += "\n"
	}
	return text
}

// drawCluster draws services in the given states, with either groups or rules: Proxmox VE accepts no rule while there are groups.
func drawCluster(t *rapid.T, states ...string) drawnCluster {
	c := drawnCluster{online: map[string]bool{}, services: map[string]*service{}}
	c.nodes = []string{"pve1", "pve2", "pve3", "pve4", "pve5"}[:rapid.IntRange(2, 5).Draw(t, "nodes")]
	offline := drawSome(t, c.nodes, 0, 2)
	for _, node := range c.nodes {
		if !slices.Contains(offline, node) {
			c.online[node] = true
		}
	}
	hasGroups := rapid.IntRange(0, 5).Draw(t, "groups") == 5
	var resources, groups, rules string
	for i := range rapid.IntRange(2, 8).Draw(t, "services") {
		sid := fmt.Sprint("vm:", 100+i)
		s := &service{Node: rapid.SampledFrom(c.nodes).Draw(t, "node"), State: rapid.SampledFrom(states).Draw(t, "state")}
		if s.State == stateMigrate {
			s.Target = rapid.SampledFrom(c.nodes).Filter(func(node string) bool { return node != s.Node }).Draw(t, "target")
		}
		c.sids = append(c.sids, sid)
		c.services[sid] = s
		resources += fmt.Sprintf("vm: %d\n", 100+i)
		if hasGroups {
			groups += fmt.Sprintf("group: g%d\n\tnodes %s\n\trestricted %d\n\n", i, drawNodes(t, c.nodes), rapid.IntRange(0, 1).Draw(t, "restricted"))
			resources += fmt.Sprintf("\tgroup g%d\n", rapid.IntRange(0, 3).Draw(t, "group"))
		}
		resources += "\n"
	}
	if !hasGroups {
		rules = drawRules(t, c.nodes, c.sids)
	}
	t.Log(resources, groups, rules)
	all, _ := withGroups(parseRules(rules), parseGroups(groups), parseResources(resources, nil))
	c.placed, _ = compile(all, c.nodes)
	c.state = &predicted.State{
		Resources: predicted.ParseResources([]byte(resources)),
		Groups:    predicted.ParseGroups([]byte(groups)),
		Rules:     predicted.ParseRules([]byte(rules)),
	}
	return c
}

// candidates returns all nodes that the manager may choose. It returns a service to its node of maintenance only if that is one of them.
func (c drawnCluster) candidates(sid string) (nodes []string) {
	s := c.services[sid]
	for _, node := range c.nodes {
		s.Maintenance = node
		if c.placed.choose(sid, true, c.services, c.online, preferBest, scheduler{}) == node {
			nodes = append(nodes, node)
		}
	}
	s.Maintenance = ""
	return nodes
}

func (c drawnCluster) locate(sid string) (node, source string) {
	s := c.services[sid]
	switch {
	case s.State == stateStopped:
		return "", ""
	case c.online[s.Target]:
		return s.Target, s.Node
	}
	return s.Node, ""
}

func TestPxrunPredictsWhichNodesTheRulesLeave(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		for range 20 { // a cluster is cheap, and the rare ones matter
			c := drawCluster(t, stateStarted, stateStarted, stateStopped, stateMigrate)
			recovery := c.state.Recovery(c.nodes)
			for _, sid := range c.sids {
				choice := recovery.Choose(sid, slices.Sorted(maps.Keys(c.online)), c.locate)
				require.Equal(t, c.candidates(sid), choice.Nodes, sid)
				node := c.services[sid].Node
				stays := c.placed.choose(sid, false, c.services, c.online, preferCurrent, scheduler{}) == node
				require.Equal(t, stays, choice.Tolerates(node), "%s stays without failback", sid)
			}
		}
	})
}

func TestPxrunPredictsWhereServicesRecover(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		for range 20 {
			c := drawCluster(t, stateStarted, stateStarted, stateStopped)
			site := &guests.Site{HA: c.state, Members: &proxmox.Members{Cluster: &proxmox.MemberCluster{}}}
			for _, node := range c.nodes {
				site.Members.Nodes = append(site.Members.Nodes, proxmox.Member{Name: node, Online: true})
			}
			var lost []string
			for i, sid := range c.sids {
				s := c.services[sid]
				managed := guests.Managed{Known: true, State: s.State, Service: predicted.Service{Node: s.Node, State: s.State}}
				site.Guests = append(site.Guests, guests.Guest{ID: 100 + i, Kind: guests.VM, Node: s.Node, Managed: managed})
				if !c.online[s.Node] {
					lost = append(lost, sid)
				}
			}
			recovered := rolling.NewFailover(site).Recover(lost, slices.Sorted(maps.Keys(c.online)))
			for _, sid := range lost {
				target := c.placed.choose(sid, true, c.services, c.online, preferBest, scheduler{})
				require.Equal(t, target, recovered[sid].Target, sid)
				if target != "" {
					c.services[sid] = &service{Node: target, State: stateStarted}
				}
			}
		}
	})
}
