package interfaces

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Change is a node's way from one configuration to another.
type Change struct {
	Old, New Config
	// Links are what runs before it.
	Links Links
}

// Problems finds what the change breaks. What was wrong before, and is not touched, does not stand in its way.
func (c Change) Problems() []module.Diagnosis {
	nics := slices.DeleteFunc(slices.Clone(c.Links), func(l Link) bool {
		i, ok := c.Old.Get(l.Name)
		return ok && i.Kind != NIC && i.Kind != Other
	})
	before := c.Old.Problems(nics)
	problems := lists.Without(c.New.Problems(nics), before...)
	for _, old := range c.Old {
		if p, bad := c.guestProblem(old); bad {
			problems = append(problems, p)
		}
	}
	return append(problems, c.tagProblems(problems)...)
}

// Names are those of all interfaces that either configuration has or stands on.
func (c Change) Names() (names []string) {
	for _, i := range slices.Concat(c.Old, c.New) {
		names = append(append(names, i.Name), i.lower()...)
	}
	return lists.SortedSet(names)
}

// Interrupts reports whether the change may disturb traffic. Comments, new interfaces without a route or hook, and
// bridges that carry no address, no guest and no traffic between ports do not.
func (c Change) Interrupts() bool {
	return len(c.Lost()) > 0 || slices.ContainsFunc(c.Names(), func(name string) bool {
		old, existed := c.Old.Get(name)
		now, _ := c.New.Get(name)
		old.Comments = now.Comments
		hasAddress := slices.ContainsFunc(c.Old, func(i Interface) bool {
			return (len(i.Addresses) > 0 || i.Dynamic4 || i.Dynamic6) && c.leadsTo(i.Name, name)
		})
		idle := !existed || (old.Kind == Bridge && len(old.Ports) < 2 && !hasAddress && c.guestsOn(name) == nil)
		return !reflect.DeepEqual(old, now) && (!idle || len(now.Gateways)+len(now.Hooks) > 0)
	})
}

// Resized are the interfaces from which the change alters how large a packet may be on its way to the cable, or leads
// packets of an unusual size along another way.
func (c Change) Resized() Config {
	was, up := c.Old.up(), c.New.up()
	return slices.DeleteFunc(slices.Clone(up), func(i Interface) bool {
		before, after := map[string]int{}, map[string]int{}
		was.sizes(i.Name, before)
		up.sizes(i.Name, after)
		all := slices.AppendSeq(slices.Collect(maps.Values(before)), maps.Values(after))
		return maps.Equal(before, after) && slices.Equal(was.describe(i.Name).Addresses, i.Addresses) ||
			slices.Min(all) == defaultMTU && slices.Max(all) == defaultMTU
	})
}

// sizes collects the MTUs that are set for an interface and for all below it.
func (c Config) sizes(name string, into map[string]int) {
	if _, seen := into[name]; seen {
		return
	}
	i := c.describe(name)
	into[name] = cmp.Or(i.MTU, defaultMTU)
	for _, lower := range i.lower() {
		c.sizes(lower, into)
	}
}

var guestPort = lazy.Compile(`^(?:tap|veth|fwpr|fwln)(\d+)[ip]\d+$`)

func isGuestPort(name string) bool { return guestPort.MatchString(name) }

// guestsOn lists the guests that are plugged into a bridge, or into one that stands on it.
func (c Change) guestsOn(bridge string) (ids []string) {
	leads := map[string]bool{}
	for _, l := range c.Links {
		m := guestPort.FindStringSubmatch(l.Name)
		if _, known := leads[l.Master]; m != nil && !known && !strings.HasPrefix(l.Master, "fwbr") {
			leads[l.Master] = c.leadsTo(l.Master, bridge)
		}
		if m != nil && leads[l.Master] {
			ids = lists.AppendNew(ids, m[1])
		}
	}
	return ids
}

// Joined lists the guests that have since been plugged into a bridge whose MTU or ports the change sets. A guest takes both
// at its start, and no revert reaches them.
func (c Change) Joined(now Links) (ids []string) {
	later := Change{Old: c.Old, New: c.New, Links: now}
	for _, i := range c.New {
		if old, _ := c.Old.Get(i.Name); i.Kind == Bridge && (old.MTU != i.MTU || !slices.Equal(old.Ports, i.Ports)) {
			known, all := slices.Concat(ids, c.guestsOn(i.Name)), later.guestsOn(i.Name)
			ids = append(ids, lists.Without(all, known...)...)
		}
	}
	return ids
}

// leadsTo reports whether a guests' bridge is an interface, or reaches the cable through it. Proxmox VE makes vmbr0v10 for
// a tag of vmbr0, and SDN joins a VNet to that with the veth pair ln_VNET and pr_VNET.
func (c Change) leadsTo(bridge, lower string) bool {
	if peer, ok := c.Links.Get("pr_" + bridge); ok && peer.Master != "" && bridge != lower {
		bridge = peer.Master
	}
	below := map[string]int{}
	c.Old.sizes(bridge, below)
	return below[lower] != 0 || taggedOf(bridge) == lower
}

func (c Change) guestProblem(old Interface) (module.Diagnosis, bool) {
	if old.Kind != Bridge && old.Kind != Other {
		return module.Diagnosis{}, false
	}
	guests := c.guestsOn(old.Name)
	if len(guests) == 0 {
		return module.Diagnosis{}, false
	}
	p := module.Diagnosis{Want: "running guests keep their network", Fix: "migrate or stop the guests first", Allow: "guests:" + old.Name}
	now, stays := c.New.Get(old.Name)
	lost := cmp.Or(lostTag(old.vids(), now.vids()), lostTag(c.Old.trunk(old), c.New.trunk(now)))
	move, moves := c.guestsMove(old)
	switch {
	case !stays:
		p.Saw, p.Allow = "would be removed", ""
	case len(now.Ports) == 0 && len(old.Ports) > 0:
		p.Saw = "would lose its last port"
	case (now.Options["bridge-vlan-aware"] == "yes") != (old.Options["bridge-vlan-aware"] == "yes"):
		p.Saw = "would change vlan_aware, but guests with a VLAN tag get this change only at their next start"
	case lost != 0:
		p.Saw = fmt.Sprintf("would no longer carry the VLAN %d", lost)
		p.Fix = "make sure that the guests do not use a removed VLAN, or " + p.Fix
	case c.New.inheritedMTU(now) < c.Old.inheritedMTU(old):
		p.Saw = "would get a lower MTU, which drops larger packets, and keeps a guest with a larger mtu option from starting"
		p.Fix = "lower the MTU in the guests and use the override, or " + p.Fix
	case moves:
		p.Saw = move.String()
		p.Fix += "; if the VLAN change is intended, check that the switch carries the guests' network in the new VLAN, and use the override"
	default:
		return module.Diagnosis{}, false
	}
	p.Saw = fmt.Sprintf("%s %s; running guests use it: %s", old.Name, p.Saw, strings.Join(guests, ", "))
	return p, true
}

// trunk lists the VLANs that the ports of a bridge carry. A port's own stanza overrules the bridge's.
func (c Config) trunk(bridge Interface) (list []VLANRange) {
	for _, name := range bridge.Ports {
		own := c.describe(name).Options
		list = append(list, parseVLANs(cmp.Or(own["bridge-access"], own["bridge-vids"], bridge.Options["bridge-vids"]))...)
	}
	return list
}

// lostTag is the lowest VLAN that is carried before a change and not after it; 0 if there is none.
func lostTag(before, after []VLANRange) int {
	for tag := 2; tag <= 4094; tag++ {
		if rangeOf(before, tag) >= 0 && rangeOf(after, tag) < 0 {
			return tag
		}
	}
	return 0
}

func (i Interface) vids() []VLANRange { return parseVLANs(i.Options["bridge-vids"]) }

func parseVLANs(text string) (list []VLANRange) {
	for word := range strings.FieldsSeq(text) {
		first, last, _ := strings.Cut(word, "-")
		from, _ := strconv.Atoi(first) // what is no number carries nothing
		to, _ := strconv.Atoi(last)
		list = append(list, VLANRange{First: from, Last: to})
	}
	return list
}

// Lost are the addresses that the node has and the reload removes. That includes those which were added by hand.
func (c Change) Lost() (lost []netip.Addr) {
	kept := c.New.Addresses()
	for _, l := range c.After() {
		for _, a := range l.Addrs {
			kept = append(kept, a.Local)
		}
	}
	for _, l := range c.Links {
		for _, a := range l.Addrs {
			if a.Local.IsValid() && !slices.Contains(kept, a.Local) && !a.Local.IsLinkLocalUnicast() {
				lost = append(lost, a.Local)
			}
		}
	}
	return lost
}

// Gained are the addresses that the change configures and the node does not have yet. Those of a bridge without ports are
// left out: no other node sees them.
func (c Change) Gained() (gained []netip.Addr) {
	had := c.Old.Addresses()
	for _, i := range c.New.up() {
		for _, p := range i.Addresses {
			if !slices.Contains(had, p.Addr()) && (i.Kind != Bridge || len(i.Ports) > 0) {
				gained, had = append(gained, p.Addr()), append(had, p.Addr())
			}
		}
	}
	return gained
}

// Successor is the address that takes the place of a lost one on its interface.
func (c Change) Successor(lost netip.Addr) (netip.Addr, bool) {
	for _, l := range c.Links {
		if !slices.ContainsFunc(l.Addrs, func(a Address) bool { return a.Local == lost }) {
			continue
		}
		for _, p := range c.New.of(l).Addresses {
			if p.Addr().Is4() == lost.Is4() && !slices.Contains(c.Old.Addresses(), p.Addr()) {
				return p.Addr(), true
			}
		}
	}
	return netip.Addr{}, false
}

// of finds the stanza of a link; it has no name if there is none.
func (c Config) of(l Link) Interface {
	for _, name := range l.names() {
		if i, ok := c.Get(name); ok {
			return i
		}
	}
	return Interface{}
}

// After forecasts the links.
func (c Change) After() (links Links) {
	was, up := c.Old.up(), c.New.up()
	for _, l := range c.Links {
		old, now := was.of(l), up.of(l)
		switch {
		case now.Name == "" && old.Name != "" && old.Kind != NIC:
			continue
		case now.Kind != Other && (now.Name != "" || old.Name != ""):
			l.Addrs = slices.DeleteFunc(slices.Clone(l.Addrs), func(a Address) bool { return !now.keeps(old, a) })
		}
		if master, _ := was.Get(l.Master); slices.Contains(master.Ports, cmp.Or(old.Name, l.Name)) {
			l.Master = "" // set again below if it stays
		}
		links = append(links, l)
	}
	for _, i := range up {
		at := slices.IndexFunc(links, func(l Link) bool { return slices.Contains(l.names(), i.Name) })
		if at < 0 {
			at, links = len(links), append(links, Link{Name: i.Name, MTU: c.New.inheritedMTU(i)})
		}
		links[at] = configure(links[at], i, was)
	}
	for _, i := range up {
		for at, l := range links {
			if lists.Overlap(i.Ports, l.names()) {
				links[at].Master = i.Name
			}
		}
	}
	return links
}

func configure(l Link, i Interface, was Config) Link {
	l.MTU, l.Info.Data = cmp.Or(i.MTU, l.MTU), Details{}
	if was.of(l).Name == "" { // whether it has a cable is known only once it is up
		l.State = "UP"
	}
	for _, p := range i.Addresses {
		if !l.has(p) {
			l.Addrs = append(slices.Clip(l.Addrs), Address{Local: p.Addr(), Bits: p.Bits()})
		}
	}
	return l
}

func (c Config) inheritedMTU(i Interface) int {
	for range len(c) {
		if i.MTU != 0 || len(i.lower()) == 0 {
			break
		}
		i = c.describe(i.lower()[0])
	}
	return cmp.Or(i.MTU, defaultMTU)
}

// keeps reports whether an address outlasts the reload. One that is in no file may be the work of a hook, which runs again.
func (i Interface) keeps(old Interface, a Address) bool {
	switch {
	case slices.Contains(i.Addresses, a.Prefix()) || a.Local.IsLinkLocalUnicast():
		return true
	case slices.Contains(old.Addresses, a.Prefix()):
		return false
	case a.Dynamic:
		return i.Dynamic4 || a.Local.Is6() // router advertisements need no stanza
	}
	return i.dynamic(a.Local) || i.has("up", "post-up")
}

// Unproved lists how the links differ from what the change should have made of them. Differences that were there before
// count only for the declared interfaces.
func (c Change) Unproved(declared []string, now Links) (texts []string) {
	before := c.Old.Differences(c.Links)
	for _, d := range c.New.Differences(now) {
		if slices.Contains(declared, d.Name) || !slices.Contains(before, d) {
			texts = append(texts, d.Text)
		}
	}
	for _, old := range c.Old.up() {
		texts = append(texts, c.leftOf(old, now)...)
	}
	return texts
}

func (c Change) leftOf(old Interface, now Links) (texts []string) {
	l, there := now.Get(old.Name)
	i, stays := c.New.Get(old.Name)
	if there && !stays && (old.Kind == Bridge || old.Kind == Bond) {
		return []string{old.Name + " still exists"}
	}
	for _, p := range old.Addresses {
		if l.has(p) && !slices.Contains(i.Addresses, p) {
			texts = append(texts, fmt.Sprintf("%s still has the address %s", old.Name, p))
		}
	}
	for _, port := range old.Ports {
		if p, _ := now.Get(port); there && p.Master == l.Name && !slices.Contains(i.Ports, port) {
			texts = append(texts, fmt.Sprintf("%s still has the port %s", old.Name, port))
		}
	}
	if l.filters() && old.Options["bridge-vlan-aware"] == "yes" && i.Options["bridge-vlan-aware"] != "yes" {
		texts = append(texts, fmt.Sprintf("%s is still VLAN-aware (run `ip link set %[1]s type bridge vlan_filtering 0`, "+
			`and apply with "unapplied:%[1]s" in allow)`, old.Name))
	}
	// A bridge with guests stays up without a cable, and nothing else would notice.
	if len(i.Ports) > 0 && c.Links.anyCarrier(old.Ports) && !now.anyCarrier(i.Ports) {
		texts = append(texts, "no port of "+old.Name+" has a link any more")
	}
	return texts
}

func (ls Links) anyCarrier(names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { l, _ := ls.Get(name); return l.Carrier() })
}
