package ceph

import (
	"net/netip"
	"slices"
	"strings"
	"syscall"

	"github.com/pxrun/pxrun/lab/internal/lists"
)

// Stretch is the state of stretch mode, which is enabled if it has a tie-breaker. Locations are buckets of the kind, by monitor.
type Stretch struct {
	Kind, Tiebreaker string
	Locations        map[string]string
}

func (c *Cluster) stretched() bool { return c.stretch.Tiebreaker != "" }

func (c *Cluster) stretchBucket() int {
	if !c.stretched() {
		return 0
	}
	return slices.Index(bucketKinds, c.stretch.Kind)
}

func (c *Cluster) locationOf(m *mon) string {
	if name := c.stretch.Locations[m.id]; name != "" {
		return "{" + c.stretch.Kind + "=" + name + "}"
	}
	return "{}"
}

func (c *Cluster) rooms() []*bucket {
	return lists.Filter(c.crush.buckets, func(b *bucket) bool { return b.kind == c.stretch.Kind })
}

// monSetLocation is `mon set_location NAME … KIND=BUCKET`.
func (k *call) monSetLocation() error {
	if k.c.mon(k.arg(0)) == nil {
		return refuse(syscall.ENOENT, "mon.%s does not exist", k.arg(0))
	}
	k.c.stretch.Kind, k.c.stretch.Locations[k.arg(0)], _ = strings.Cut(k.args[len(k.args)-1], "=")
	return nil
}

// monAdd is `mon add NAME ADDRESS:PORT KIND=BUCKET`.
func (k *call) monAdd() error {
	at, err := netip.ParseAddrPort(k.arg(1))
	if err != nil {
		return errInvalid
	}
	if k.c.mon(k.arg(0)) != nil {
		return k.say("mon.%s already exists", k.arg(0))
	}
	added := &mon{daemon: daemon{kind: "mon", id: k.arg(0)}, addr: at.Addr()}
	for _, waiting := range k.c.unlocated {
		if waiting.id == added.id {
			added = waiting
		}
	}
	k.c.addMon(added)
	return k.monSetLocation()
}

func (k *call) setTiebreaker() error {
	s := &k.c.stretch
	if k.c.mon(k.arg(0)) == nil || !k.c.stretched() || k.c.crush.find(s.Locations[k.arg(0)]) != nil {
		return errInvalid
	}
	s.Tiebreaker = k.arg(0)
	return nil
}

// enableStretch is `mon enable_stretch_mode TIEBREAKER RULE KIND`.
func (k *call) enableStretch() error {
	c, r := k.c, k.c.crush.rule(k.arg(1))
	unlocated := slices.ContainsFunc(c.mons, func(m *mon) bool { return c.stretch.Locations[m.id] == "" })
	unfit := slices.ContainsFunc(c.pools, func(p *pool) bool { return p.profile != "" || p.size != c.defaultSize && p.rule != r })
	if !c.connectivity || c.stretched() || unlocated || unfit || r == nil || c.stretch.Kind != k.arg(2) || len(c.rooms()) != 2 {
		return refuse(syscall.EINVAL, "the monitors, pools or buckets do not allow stretch mode")
	}
	c.stretch.Tiebreaker = k.arg(0)
	for _, p := range c.pools {
		p.rule, p.size, p.minSize = r, 4, 2
	}
	c.osdChanged(c.model.now())
	return nil
}

// judgeRooms enters and leaves degraded stretch mode, in which one replica is enough.
func (c *Cluster) judgeRooms() {
	lost := c.stretched() && slices.ContainsFunc(c.rooms(), func(b *bucket) bool {
		votes := slices.ContainsFunc(c.quorum, func(m *mon) bool { return c.stretch.Locations[m.id] == b.name })
		return !votes && !slices.ContainsFunc(b.all(), c.alive)
	})
	if lost == c.roomLost {
		return
	}
	c.roomLost = lost
	for _, p := range c.pools {
		p.minSize = 2
		if lost {
			p.minSize = 1
		}
	}
}
