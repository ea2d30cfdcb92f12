package hardware

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
)

// mac is an interface's MAC address: the one that was set, that of its bond, or that of the first device below it.
func (w wiring) mac(name string) string {
	for range len(w.config) + 1 {
		one, master := w.of(name), w.master(name)
		switch slot := slices.Index(w.cards, name); {
		case master.kind == kindBond && master.mac != "":
			return master.mac
		case master.kind == kindBond && master.lower[0] != name:
			name = master.lower[0]
		case one.mac != "":
			return one.mac
		case slot >= 0:
			return cardMAC(w.s.m, slot)
		case len(one.lower) > 0:
			name = one.lower[0]
		}
	}
	return ""
}

// plugGuests does what Proxmox VE has done at the start of each guest with a tag. Unless the bridge is VLAN-aware, the
// guest gets a bridge for the tag, whose uplinks are VLANs of the bridge's ports of that moment.
func (s *Startup) plugGuests() {
	for _, tap := range s.around.Taps() {
		if _, done := s.plugged.Load(tap); done || tap.Tag == "" {
			continue
		}
		s.applying.Lock()
		w, bridge := s.wiring(), tap.Bridge
		if base := w.of(bridge); base.kind == kindBridge && !base.aware {
			bridge += "v" + tap.Tag
			tag, _ := strconv.Atoi(tap.Tag)
			w.config = slices.Clone(w.config)
			w.ensure(stanza{name: bridge, kind: kindBridge, mtu: w.linkMTU(base.name), origin: byGuest})
			for _, port := range base.lower {
				uplink := stanza{name: port + "." + tap.Tag, kind: kindVLAN, lower: []string{port}, tag: tag, origin: byGuest}
				uplink.mtu = w.linkMTU(port)
				w.ensure(uplink)
				w.enslave(uplink.name, bridge)
			}
			s.mu.Lock()
			s.running = w.config
			s.mu.Unlock()
		}
		s.plugged.Store(tap, bridge)
		s.applying.Unlock()
	}
}

// ensure adds a device unless one has its name, and returns the one that has.
func (c *config) ensure(one stanza) *stanza {
	at := slices.IndexFunc(*c, func(s stanza) bool { return s.name == one.name })
	if at < 0 {
		at, *c = len(*c), append(*c, one)
	}
	return &(*c)[at]
}

// enslave takes a device out of its bridge or bond, and puts it into another unless that is "".
func (c *config) enslave(name, master string) {
	if was := c.master(name); was.name != "" {
		c.ensure(was).lower = slices.DeleteFunc(slices.Clone(was.lower), func(l string) bool { return l == name })
	}
	if one := c.of(master); one.name != "" {
		one.lower = append(slices.Clone(one.lower), name)
		*c = append(slices.DeleteFunc(*c, func(s stanza) bool { return s.name == master }), one) // after its ports
	}
}

// remove deletes a device with its VLANs.
func (c *config) remove(name string) {
	c.enslave(name, "")
	*c = slices.DeleteFunc(*c, func(s stanza) bool { return s.name == name })
	for _, one := range slices.Clone(*c) {
		if one.kind == kindVLAN && one.lower[0] == name {
			c.remove(one.name)
		}
	}
}

// ifdown deletes a bridge, a bond or a VLAN.
func (s *Startup) ifdown(_ context.Context, p *machine.Proc) int {
	if len(p.Args()) != 1 || s.wiring().of(p.Args()[0]).kind == "" {
		return p.Fail(1, "not simulated: anything but one bridge, bond or VLAN")
	}
	return exit(p, s.ip("link", "del", p.Args()))
}

// words are the arguments of ip after its verb.
type words []string

func (w words) after(key string) string {
	if at := slices.Index(w, key); at >= 0 && at+1 < len(w) {
		return w[at+1]
	}
	return ""
}

// ip changes a link, an address or a route.
func (s *Startup) ip(object, verb string, list []string) error {
	s.applying.Lock()
	defer s.applying.Unlock()
	old, all, args := s.wiring(), s.m.Interfaces(), words(list)
	next, name := old, cmp.Or(args.after("dev"), args.after("name"), cmp.Or(args...))
	next.config = slices.Clone(old.config)
	isLink := strings.HasPrefix("link", object)
	at := slices.IndexFunc(all, func(i machine.Interface) bool { return i.Name == name })
	switch known := old.of(name).name != ""; {
	case at >= 0:
	case isLink && verb == "add" && !known:
		made := stanza{name: name, kind: args.after("type"), origin: byHand}
		if made.tag, _ = strconv.Atoi(args.after("id")); made.kind == kindVLAN {
			made.lower = []string{args.after("link")}
		}
		next.ensure(made)
		fallthrough
	case known || slices.Contains(old.cards, name):
		at, all = len(all), append(all, machine.Interface{Name: name, MTU: next.linkMTU(name), Down: !known})
	default:
		return fmt.Errorf("ip: cannot find device %q", name)
	}
	if slices.Contains(old.cards, name) {
		next.ensure(stanza{name: name, origin: byHand})
	}
	var err error
	switch {
	case isLink && verb == "del":
		next.remove(name)
	case isLink:
		next.setLink(&all[at], args)
	case strings.HasPrefix("route", object):
		err = next.ensure(stanza{name: name, origin: byHand}).setRoute(verb != "del", args)
	default:
		err = next.setAddress(&all[at], verb == "add", args)
	}
	if err != nil {
		return err
	}
	return s.commit(old, next, all, !s.AsInstalled() || isLink && verb != "set" || args.after("master") != "")
}

func (c *config) setLink(i *machine.Interface, args words) {
	one := &stanza{} // for an interface that a fault has made
	if c.of(i.Name).name != "" {
		one = c.ensure(c.of(i.Name))
	}
	if mtu, err := strconv.Atoi(args.after("mtu")); err == nil {
		i.MTU, one.mtu = mtu, mtu
	}
	one.mac = cmp.Or(args.after("address"), one.mac)
	i.Down = slices.Contains(args, "down") || i.Down && !slices.Contains(args, "up")
	if master := args.after("master"); master != "" || slices.Contains(args, "nomaster") {
		c.enslave(i.Name, master)
	}
}

func (c *config) setAddress(i *machine.Interface, add bool, args words) error {
	a, err := netip.ParsePrefix(cmp.Or(args...))
	if err != nil {
		return errors.New("ip: not simulated: an address that is not the first word")
	}
	i.Addrs = with(i.Addrs, a, add)
	if one := c.of(i.Name); one.name != "" && len(i.Addrs) == 0 {
		one.gateways, one.routes = nil, nil
		*c.ensure(one) = one
	}
	return nil
}

func (s *stanza) setRoute(add bool, args words) error {
	via, err := netip.ParseAddr(args.after("via"))
	if err != nil {
		return errors.New("ip: not simulated: a route without a gateway")
	}
	to, err := netip.ParsePrefix(args[0])
	if err != nil { // the default route
		s.gateways = with(s.gateways, via, add)
	} else {
		s.routes = with(s.routes, machine.Route{To: to, Via: via}, add)
	}
	return nil
}

// with is a copy of a list that has an element at its end, or lacks it.
func with[T comparable](list []T, element T, has bool) []T {
	list = slices.DeleteFunc(slices.Clone(list), func(e T) bool { return e == element })
	if has {
		list = append(list, element)
	}
	return list
}
