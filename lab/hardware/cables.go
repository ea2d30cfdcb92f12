package hardware

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/machine"
)

// NIC is a network card and the switch port that it is cabled to.
type NIC struct {
	Name string `json:"name"`
	// Networks are those that the port carries, by VLAN tag; 0 is untagged. Besides, a port joins the NICs of all nodes that have
	// the same first network or, without one, the same name, with every tag.
	Networks map[int][]netip.Prefix `json:"networks,omitempty"`
}

// Surroundings are what a node's networking needs to know of the lab.
type Surroundings struct {
	// NICs are further cards. The first that carries the network of one of the installer's bridges becomes its port.
	NICs  []NIC
	Bonds *Bonds
	// Taps lists the ports of the running guests.
	Taps func() []Tap
	// Reloading is called before a reload changes anything, Changed after every change.
	Reloading, Changed func()
}

// Tap is the port of a running guest, which was put on a bridge at a time of the lab's clock.
type Tap struct {
	Name, Bridge string
	Since        time.Duration
	// Tag is its VLAN; "" if it has none.
	Tag string
}

// Cable connects the node's NICs. From then on ifreload works, and the configuration decides which addresses are reached.
func (s *Startup) Cable(around Surroundings) (err error) {
	s.around = around
	installed := s.m.Interfaces()
	for _, one := range installed {
		var networks []netip.Prefix
		for _, a := range one.Addrs {
			networks = append(networks, a.Masked())
		}
		s.cables = append(s.cables, map[int][]netip.Prefix{0: networks})
	}
	for _, nic := range around.NICs {
		err = errors.Join(err, s.addNIC(nic, len(installed)))
	}
	if len(around.NICs) > 0 {
		err = errors.Join(err, backdate(s.m, interfacesFile))
		s.adopt()
	}
	s.m.Register("/usr/sbin/ifreload", s.ifreload)
	s.m.Register("/usr/sbin/ifdown", s.ifdown)
	s.m.DescribeLinks(s.describe)
	s.m.EditLinks(s.ip)
	return err
}

// addNIC adds a card, or takes the place of one of the installer's. A card of the installer that is named gains only
// networks that no other has.
func (s *Startup) addNIC(nic NIC, installed int) error {
	holder := func(p netip.Prefix) int {
		return slices.IndexFunc(s.cables[:installed], func(c map[int][]netip.Prefix) bool { return slices.ContainsFunc(c[0], p.Overlaps) })
	}
	if slot := slices.Index(s.cards, nic.Name); slot >= 0 {
		for tag, networks := range nic.Networks {
			taken := func(p netip.Prefix) bool { return tag == 0 && holder(p) >= 0 && holder(p) != slot }
			s.cables[slot][tag] = append(s.cables[slot][tag], slices.DeleteFunc(slices.Clone(networks), taken)...)
		}
		return nil
	}
	cable, text := map[int][]netip.Prefix{}, s.read(interfacesFile)
	maps.Copy(cable, nic.Networks)
	for _, p := range cable[0] {
		slot := holder(p)
		old := fmt.Sprintf("nic%d", slot)
		if slot < 0 || s.cards[slot] != old || slices.ContainsFunc(s.around.NICs, func(n NIC) bool { return n.Name == old }) {
			continue
		}
		cable[0] = slices.Concat(cable[0], s.cables[slot][0])
		s.cables[slot] = cable
		text = strings.NewReplacer(" "+old+" ", " "+nic.Name+" ", " "+old+"\n", " "+nic.Name+"\n").Replace(text)
		return errors.Join(s.renameCard(slot, nic.Name), s.pinCard(slot), s.write(interfacesFile, text))
	}
	s.cards, s.cables = append(s.cards, nic.Name), append(s.cables, cable)
	text = strings.Replace(text, "\nsource ", "\niface "+nic.Name+" inet manual\n\nsource ", 1)
	return errors.Join(s.pinCard(len(s.cards)-1), s.write(interfacesFile, text))
}

// adopt takes the configuration for what runs already.
func (s *Startup) adopt() {
	c := s.configured()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = c
}

// Miscable moves the cable of a NIC to a port that leads nowhere, or back.
func (s *Startup) Miscable(name string, astray bool) error {
	cards := s.cardNames()
	slot := slices.Index(cards, name)
	if slot < 0 {
		return fmt.Errorf("%s has no NIC %q: use one of %s", s.m.Name(), name, strings.Join(cards, ", "))
	}
	s.astray.Store(slot, astray)
	s.changed()
	return nil
}

// changed tells the lab that a cable or its configuration has changed.
func (s *Startup) changed() {
	s.rewired.Store(true)
	if s.around.Changed != nil {
		s.around.Changed()
	}
}

// AsInstalled reports that neither the running configuration nor a cable has ever changed. It holds for nil, which is no node.
func (s *Startup) AsInstalled() bool { return s == nil || !s.rewired.Load() }

// Segment says where packets from an address of the node to a peer get: "" is the network that the address belongs in, which the
// lab's router joins with the others; anything else names a segment without a router. ok is false if they get nowhere.
func (s *Startup) Segment(own, peer netip.Addr) (segment string, ok bool) {
	if s.AsInstalled() {
		return "", true
	}
	w := s.wiring()
	for _, one := range s.m.Interfaces() {
		at := slices.IndexFunc(one.Addrs, func(p netip.Prefix) bool { return p.Addr() == own })
		if at < 0 || one.Down || w.master(one.Name).kind == kindBridge {
			continue
		}
		segments := w.segments(one.Name, 0, own)
		if slices.Contains(segments, "") && (one.Addrs[at].Contains(peer) || w.routes(peer)) {
			return "", true
		}
		if len(segments) > 0 && one.Addrs[at].Contains(peer) {
			segment, ok = segments[0], true
		}
	}
	return segment, ok
}

// wiring is a node's devices at one moment.
type wiring struct {
	config
	s     *Startup
	cards []string
}

func (s *Startup) wiring() wiring {
	s.mu.Lock()
	defer s.mu.Unlock()
	return wiring{s.running, s, slices.Clone(s.cards)}
}

// below are the devices through which frames leave an interface. A bond sends through one member that has a carrier.
func (w wiring) below(name string) []string {
	one := w.of(name)
	at := slices.IndexFunc(w.config, func(s stanza) bool { return s.name == name })
	lower := slices.DeleteFunc(slices.Clone(one.lower), func(l string) bool {
		return w.config[:at].of(l).name == "" || !w.carrier(l) // what comes later would make a loop
	})
	switch {
	case one.kind != kindBond || len(lower) == 0:
		return lower
	case slices.Contains(lower, one.primary):
		return []string{one.primary}
	}
	return lower[:1]
}

// carrier reports whether an interface leads to a cable that is plugged in.
func (w wiring) carrier(name string) bool {
	if slices.ContainsFunc(w.s.m.Interfaces(), func(i machine.Interface) bool { return i.Name == name && i.Down }) {
		return false
	}
	if slices.Contains(w.cards, name) {
		return !w.s.around.Bonds.unplugged(name)
	}
	return len(w.below(name)) > 0
}

// segments are those that the frames of an address reach from an interface, with a tag.
func (w wiring) segments(name string, tag int, own netip.Addr) (all []string) {
	one := w.of(name)
	switch slot := slices.Index(w.cards, name); {
	case slot >= 0:
		if astray, _ := w.s.astray.Load(slot); astray == true || slot >= len(w.s.cables) || !w.carrier(name) {
			return nil
		}
		cable := w.s.cables[slot]
		if slices.ContainsFunc(cable[tag], func(p netip.Prefix) bool { return p.Contains(own) }) {
			return []string{""}
		}
		if len(cable[0]) > 0 {
			name = cable[0][0].String()
		}
		return []string{fmt.Sprint(name, " ", tag)}
	case one.name == "": // made by a fault
		return []string{""}
	case one.kind == kindVLAN && tag != 0 || !one.passes(tag):
		return nil
	}
	for _, lower := range w.below(name) {
		all = append(all, w.segments(lower, cmp.Or(one.tag, tag), own)...)
	}
	return all
}

// routes reports whether the node has a gateway to a peer in a network that it reaches.
func (w wiring) routes(peer netip.Addr) bool {
	return slices.ContainsFunc(w.config, func(one stanza) bool {
		return slices.ContainsFunc(one.gateways, func(g netip.Addr) bool {
			return g.Is4() == peer.Is4() && slices.Contains(w.segments(one.name, 0, g), "")
		})
	})
}

// linkMTU is an interface's MTU: its own, that of its bond, or the smallest below it.
func (w wiring) linkMTU(name string) int {
	least := 0
	for _, lower := range w.below(name) {
		mtu := w.linkMTU(lower)
		least = min(cmp.Or(least, mtu), mtu)
	}
	if bond := w.master(name); bond.kind == kindBond && bond.mtu != 0 {
		return bond.mtu
	}
	return cmp.Or(w.of(name).mtu, least, defaultMTU)
}

// describe adds the layers to the machine's interfaces, and with ports the NICs and the guests' ports.
func (s *Startup) describe(list []machine.Interface, ports bool) []machine.Link {
	if ports {
		s.plugGuests()
	}
	w := s.wiring()
	has := func(name string) bool {
		return slices.ContainsFunc(list, func(i machine.Interface) bool { return i.Name == name })
	}
	ports = ports || !s.AsInstalled() || len(s.around.NICs) > 0
	for _, name := range w.cards {
		if ports && !has(name) {
			list = append(list, machine.Interface{Name: name, MTU: w.linkMTU(name), Down: w.of(name).name == ""})
		}
	}
	for _, one := range w.config {
		if ports && one.origin == byGuest && !has(one.name) {
			list = append(list, machine.Interface{Name: one.name, MTU: one.mtu})
		}
	}
	var out []machine.Link
	for _, i := range list {
		one, master := w.of(i.Name), w.master(i.Name)
		l := machine.Link{Interface: i, Kind: one.kind, Master: master.name, MasterKind: master.kind, Gateways: one.gateways}
		l.MAC, l.Routes = w.mac(i.Name), one.routes
		l.NoCarrier = !s.AsInstalled() && (len(one.lower) > 0 || slices.Contains(w.cards, i.Name)) && !w.carrier(i.Name)
		switch one.kind {
		case kindBridge:
			l.Data = map[string]any{"vlan_filtering": perl.Bool(one.aware)}
		case kindBond:
			l.Data = map[string]any{"mode": one.mode, "xmit_hash_policy": one.hashPolicy}
			if slices.Contains(one.lower, one.primary) {
				l.Data["primary"] = one.primary
			}
		case kindVLAN:
			l.Parent, l.Data = one.lower[0], map[string]any{"protocol": "802.1Q", "id": one.tag}
		}
		out = append(out, l)
	}
	if ports {
		out = append(out, s.taps(has)...)
	}
	return out
}

// taps are the guests' ports. One whose bridge was removed stays loose, also when the bridge is made again.
func (s *Startup) taps(exists func(string) bool) (out []machine.Link) {
	for _, tap := range s.around.Taps() {
		l := machine.Link{Interface: machine.Interface{Name: tap.Name}, Kind: "veth"}
		if strings.HasPrefix(tap.Name, "tap") {
			l.Kind = "tun"
		}
		if bridge, ok := s.plugged.Load(tap); ok {
			tap.Bridge, _ = bridge.(string)
		}
		stored, _ := s.removed.Load(tap.Bridge)
		if removed, ok := stored.(time.Duration); exists(tap.Bridge) && (!ok || removed < tap.Since) {
			l.Master, l.MasterKind = tap.Bridge, kindBridge
		}
		l.Down = l.Master == ""
		out = append(out, l)
	}
	return out
}
