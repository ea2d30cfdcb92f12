package ceph

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// fullest is how much of what is left may be used after OSDs are taken away: Ceph warns at 85 %.
const fullest = 0.85

// RuleOf is the CRUSH rule of a pool. One that is not known counts as spreading copies over hosts.
func (c *Cluster) RuleOf(p Pool) Rule {
	if rule, known := lists.Find(c.Rules, func(r Rule) bool { return r.ID == p.Rule }); known {
		return rule
	}
	return Rule{Domain: "host"}
}

// Lost says what would not work without some OSDs: pools that find fewer places than they keep copies, or too little space
// for the data. "" if nothing speaks against it. It counts places only; whether data has moved is for safe-to-destroy.
func (c *Cluster) Lost(ids []int) string {
	var why []string
	gone := func(o OSD) bool { return slices.Contains(ids, o.ID) }
	for _, p := range c.Map.Pools {
		rule := c.RuleOf(p)
		if places := c.Map.Places(rule, func(o OSD) bool { return !gone(o) }); places < p.Size {
			why = append(why, fmt.Sprintf("pool %s has %d replicas, but only %d could be placed (failure domain: %s)", p.Name, p.Size, places, rule.Over()))
		}
	}
	if w := c.space(gone); w != "" {
		why = append(why, w)
	}
	return strings.Join(why, "; ")
}

// LostByMoving says which pools would find fewer places than they keep copies if hosts hung in other buckets of a kind; "" if
// none. Pools that find too few already are not worse off.
func (c *Cluster) LostByMoving(to map[string]string, kind string) string {
	moved := &OSDMap{}
	for _, o := range c.Map.OSDs {
		if bucket := to[o.Host]; bucket != "" {
			o.Above = maps.Clone(o.Above)
			o.Above[kind] = bucket
		}
		moved.OSDs = append(moved.OSDs, o)
	}
	all := func(OSD) bool { return true }
	var why []string
	for _, p := range c.Map.Pools {
		i := slices.IndexFunc(c.Rules, func(r Rule) bool { return r.ID == p.Rule })
		if i < 0 {
			continue
		}
		if places := moved.Places(c.Rules[i], all); places < p.Size && c.Map.Places(c.Rules[i], all) >= p.Size {
			why = append(why, fmt.Sprintf("pool %s has %d replicas, but only %d could be placed (failure domain: %s)", p.Name, p.Size, places, c.Rules[i].Over()))
		}
	}
	return strings.Join(why, "; ")
}

func (c *Cluster) space(gone func(OSD) bool) string {
	var all, left float64
	for _, o := range c.Map.OSDs {
		if !o.In {
			continue
		}
		all += o.Weight
		if !gone(o) {
			left += o.Weight
		}
	}
	if all == 0 || c.Status.PGs.Bytes == 0 {
		return ""
	}
	rest := float64(c.Status.PGs.Bytes) * left / all
	if used := float64(c.Status.PGs.Used); used > fullest*rest {
		return fmt.Sprintf("%s are in use, and the remaining capacity would be %s", Bytes(c.Status.PGs.Used), Bytes(int64(rest)))
	}
	return ""
}

// MonitorsWithout counts the working monitors that are not lost, and those that a quorum needs.
func MonitorsWithout(all int, working, lost []string) (left, needed int) {
	rest := lists.Without(working, lost...)
	return len(rest), min(all/2+1, all)
}

// MonAdvice is what to know about a number of monitors; "" if it is a good one.
func MonAdvice(n int) string {
	switch {
	case n == 1:
		return "one monitor: all Ceph storage is unavailable while the monitor's node is down. Three monitors are recommended"
	case n == 2:
		return "two monitors: all Ceph storage is unavailable while either node is down, which is worse than one monitor. Use three monitors"
	case n > 0 && n%2 == 0:
		return fmt.Sprintf("%d monitors tolerate no more failures than %d: use an odd number of monitors", n, n-1)
	}
	return ""
}

// PoolAdvice is what to know about a pool's copies on a number of places, which a rule spreads them over.
func PoolAdvice(name string, size, minSize, places int, rule Rule) []string {
	domain := rule.Domain
	var out []string
	switch {
	case size == 1:
		out = append(out, fmt.Sprintf("pool %s has a single replica: any disk failure loses data", name))
	case size == 2:
		out = append(out, fmt.Sprintf("pool %s has two replicas: only one replica remains while a node reboots, and a failure at that time loses data. Use size 3", name))
	}
	if minSize == 1 && size > 1 {
		out = append(out, fmt.Sprintf("pool %s accepts writes with one replica (min_size 1): a failure at that time loses data; use min_size 2", name))
	}
	if size > 1 && minSize > size-max(1, rule.Per) {
		out = append(out, fmt.Sprintf("pool %s blocks I/O when a single %s is down: %d of its %d replicas must be available (min_size)", name, domain, minSize, size))
	}
	switch {
	case places >= size:
	case rule.Per > 0:
		out = append(out, fmt.Sprintf("pool %s needs %d replicas on %s, but only %d can be placed, so it never becomes clean", name, size, rule.Over(), places))
	default:
		out = append(out, fmt.Sprintf("pool %s needs %d replicas, each on a separate %s, but only %d can be placed, so it never becomes clean", name, size, domain, places))
	}
	return out
}

// OSDsOn lists the OSDs of a node.
func (c *Cluster) OSDsOn(node string) []OSD {
	return slices.DeleteFunc(slices.Clone(c.Map.OSDs), func(o OSD) bool { return o.Host != node && o.NodeName != node })
}

// IDs are the numbers of some OSDs.
func IDs(osds []OSD) (ids []int) {
	for _, o := range osds {
		ids = append(ids, o.ID)
	}
	return ids
}

// AtRisk says why some data may exist only on the OSDs of one node, or be left with a single replica; "" if none does.
func (c *Cluster) AtRisk(own []OSD) string {
	if len(own) == 0 || c.Status.Clean() == "" && !slices.ContainsFunc(own, func(o OSD) bool { return o.In }) {
		return ""
	}
	ids := IDs(own)
	for _, p := range c.Map.Pools {
		rule := c.RuleOf(p)
		places := func(mine bool) int {
			return c.Map.Places(rule, func(o OSD) bool {
				below := rule.Root == "" || slices.Contains(slices.Collect(maps.Values(o.Above)), rule.Root)
				return o.Up && below && slices.Contains(ids, o.ID) == mine
			})
		}
		left := min(places(false), p.Size)
		if rule.Domain == "osd" { // each OSD of the node may hold a replica of the same object
			left = min(left, max(p.Size-places(true), 0))
		}
		if need := max(2, p.MinSize); left < need {
			return fmt.Sprintf("pool %s would be left with %d of its %d replicas, but needs %d", p.Name, left, p.Size, need)
		}
	}
	return cmp.Or(c.Status.Unavailable(), c.Status.InState("inconsistent"))
}

// StopRemedy names the pools that forbid any stop of their OSDs even in a healthy cluster, and the fix; "" if there are none.
func (m *OSDMap) StopRemedy() string {
	if m == nil {
		return ""
	}
	var pools []string
	for _, p := range m.Pools {
		if p.Size <= p.MinSize {
			pools = append(pools, fmt.Sprintf("pool %s has no spare copy (size %d, min_size %d)", p.Name, p.Size, p.MinSize))
		}
	}
	if len(pools) == 0 {
		return ""
	}
	return strings.Join(pools, "; ") + ": increase the size, or move the data to a pool with more copies"
}

// Unavailable says why the OSDs that are up may not have all data; "" if they have.
func (s *Status) Unavailable() string {
	return cmp.Or(s.Serving(), s.InState("stale", "unfound"), s.Health.Checks["OBJECT_UNFOUND"].Summary.Message)
}

// Moving describes placement groups whose copies are still being made; "" if there are none.
func (s *Status) Moving() string { return s.InState("recover", "backfill") }

// InState describes the first placement groups whose state contains one of the words; "" if there are none.
func (s *Status) InState(words ...string) string {
	for _, state := range s.PGs.States {
		if slices.ContainsFunc(words, func(word string) bool { return strings.Contains(state.Name, word) }) {
			return fmt.Sprintf("%d placement groups are %s", state.Count, state.Name)
		}
	}
	return ""
}

// ReplaceCommand is the command that exchanges the disk of an OSD.
func ReplaceCommand(id int) string { return fmt.Sprint("pxrun apply replace_osd --arg osd=", id) }
