package ha

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/ha"
)

// savedGroup is an HA group with its members, as it is stored before Proxmox VE 9 converts it.
type savedGroup struct {
	Name       string   `json:"name"`
	Nodes      ha.Nodes `json:"nodes"`
	Restricted bool     `json:"restricted"`
	NoFailback bool     `json:"nofailback"`
	Comment    string   `json:"comment,omitempty"`
	Resources  []string `json:"resources,omitempty"`
}

// rule is the ID of the rule that the group becomes.
func (g savedGroup) rule() string { return migratedPrefix + g.Name }

// groupsOf lists the cluster's groups in a stable order.
func groupsOf(s *ha.State) []savedGroup {
	var out []savedGroup
	for _, g := range s.Groups {
		saved := savedGroup{Name: g.Name, Nodes: g.Nodes, Restricted: g.Restricted, NoFailback: g.NoFailback, Comment: strings.ToValidUTF8(g.Comment, "?")}
		for _, r := range s.Resources {
			if r.Group == g.Name {
				saved.Resources = append(saved.Resources, r.SID)
			}
		}
		slices.Sort(saved.Resources)
		out = append(out, saved)
	}
	slices.SortFunc(out, func(a, b savedGroup) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// conversionBegun reports whether groups.cfg and resources.cfg may no longer describe the groups. The HA manager writes the rules, then
// strips the resources, then deletes the groups (pve-ha-manager 5, Manager.pm, migrate_group_persistently).
func (w *world) conversionBegun() bool {
	return w.mode == ha.ByRules || w.mode == ha.Migrating && slices.ContainsFunc(w.Groups, func(g ha.Group) bool {
		_, there := w.Rule(migratedPrefix + g.Name)
		return there
	})
}

// conversionLoss says what the conversion makes final.
func conversionLoss(unused []string) string {
	text := "Proxmox VE replaces the HA groups with rules once all nodes run 9"
	if len(unused) > 0 {
		text += ", and deletes those that no resource uses: " + strings.Join(unused, ", ")
	}
	return text + "."
}

func unusedGroups(groups []savedGroup) (unused []string) {
	for _, g := range groups {
		if len(g.Resources) == 0 {
			unused = append(unused, g.Name)
		}
	}
	return unused
}

// differences lists how the rules place the group's members otherwise than the group did. Members that have left HA do not count.
func (g savedGroup) differences(s *ha.State) []string {
	var members []ha.Resource
	for _, sid := range g.Resources {
		if r, there := s.Resource(sid); there {
			members = append(members, r)
		}
	}
	if len(members) == 0 {
		return nil
	}
	rule, there := s.Rule(g.rule())
	switch {
	case !there:
		return []string{"is missing"}
	case rule.Type != ha.NodeAffinity || rule.Avoids():
		return []string{"is not a positive node affinity"}
	}
	var out []string
	if rule.Disabled {
		out = append(out, "is disabled")
	}
	if !maps.Equal(rule.Nodes, g.Nodes) {
		out = append(out, fmt.Sprintf("has the nodes %s instead of %s", rule.Nodes, g.Nodes))
	}
	if rule.Strict != g.Restricted {
		out = append(out, fmt.Sprintf("has strict = %t", rule.Strict))
	}
	for _, r := range members {
		switch {
		case !slices.Contains(rule.Resources, r.SID):
			out = append(out, "lacks "+r.SID)
		case r.Failback == g.NoFailback:
			out = append(out, fmt.Sprintf("has %s with failback = %t", r.SID, r.Failback))
		}
	}
	return out
}

// conversionDelays lists the nodes that the HA manager is waiting for.
func conversionDelays(s *ha.State) []string {
	if s.Manager == nil {
		return []string{"no HA manager has run yet"}
	}
	var out []string
	for _, node := range slices.Sorted(maps.Keys(s.Manager.Nodes)) {
		switch status, lrm := s.Manager.Nodes[node], s.LRMs[node]; {
		case status != "online":
			out = append(out, fmt.Sprintf("%s has the HA status %q", node, status))
		case lrm.Mode != "active":
			out = append(out, fmt.Sprintf("the LRM of %s is in mode %q", node, lrm.Mode))
		}
	}
	return out
}
