package ha

import (
	"cmp"
	"maps"
	"slices"
)

// Armed says why a node may reset itself when it loses quorum; "" if none would. The master and every agent that is
// not idle hold a watchdog, and keep it for some minutes after the last resource is removed.
func (s *State) Armed() string {
	if s == nil || len(s.Unread) > 0 {
		return "the HA state cannot be read"
	}
	if len(s.Resources) > 0 {
		return "HA manages " + slices.MinFunc(s.Resources, func(a, b Resource) int { return cmp.Compare(a.SID, b.SID) }).SID
	}
	if m := s.Manager; m != nil && s.Now.Sub(m.Time) < WritesWithin {
		return "the HA master on " + m.Master + " is still active"
	}
	for _, node := range slices.Sorted(maps.Keys(s.LRMs)) {
		if lrm := s.LRMs[node]; lrm.State != "wait_for_agent_lock" && s.Now.Sub(lrm.Time) < WritesWithin {
			return "the HA agent on " + node + " is still active"
		}
	}
	return ""
}

// Disarm is the remedy for what Armed reports on two nodes.
const Disarm = "set up a QDevice. Alternatively, remove all HA resources (ha-manager remove) and wait until ha-manager status " +
	"shows the master and both agents as idle"

// ArmedOn is Armed for one node. A disarmed stack, and a node without HA guests that is not the master, reset nothing.
func (s *State) ArmedOn(node string) string {
	lrm, m := s.LRMs[node], s.Manager
	switch {
	case len(s.Unread) > 0:
		return "the HA state cannot be read"
	case lrm.State != "wait_for_agent_lock" && s.Now.Sub(lrm.Time) < WritesWithin:
		return "the HA agent on " + node + " is active"
	case m != nil && m.Disarmed != "":
		return ""
	case m != nil && m.Master == node && s.Now.Sub(m.Time) < WritesWithin:
		return "the HA master on " + node + " is active"
	}
	for _, r := range s.Resources {
		if g, _ := s.Guest(r.SID); g.Node == node && r.State != "ignored" {
			return "HA manages " + r.SID + " on " + node
		}
	}
	return ""
}
