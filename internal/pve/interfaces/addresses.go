package interfaces

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// ofFamily returns the indexes of an interface's addresses or gateways of one family, whatever their stanza is called.
func (f *File) ofFamily(name, key, family string) []int {
	return slices.DeleteFunc(f.find(name, key), func(at int) bool {
		return strings.Contains(f.lines[at].value(), ":") != (family == "inet6")
	})
}

// stanzaFor returns the stanza that takes lines of a family, and adds it if there is none.
func (f *File) stanzaFor(name, family string) stanza {
	all := f.stanzas(name)
	for _, wanted := range []string{family, ""} {
		if found, ok := lists.Find(all, func(s stanza) bool { return s.family == wanted }); ok {
			return found
		}
	}
	last := all[len(all)-1]
	at := last.cut
	for i := at; i < last.end; i++ {
		if f.lines[i].key() != "" {
			at = i + 1
		}
	}
	texts := []string{"", "iface " + name + " " + family + " manual"}
	if at < len(f.lines) && !f.lines[at].empty() {
		texts = append(texts, "")
	}
	f.insert(at, texts...)
	return f.stanzaFor(name, family)
}

func (f *File) setFamily(name, family string, want Family) {
	switch {
	case want.Address == nil:
	case want.Address.IsValid():
		f.setAddress(name, family, *want.Address)
	default:
		f.remove(f.ofFamily(name, "address", family)...)
		f.setMethod(name, family, "manual", "static", "dhcp", "auto")
		f.dropMasks(name)
		want.Gateway = &netip.Addr{}
	}
	if want.Gateway == nil {
		return
	}
	found := f.ofFamily(name, "gateway", family)
	switch {
	case !want.Gateway.IsValid():
		f.remove(found...)
	case len(found) == 0:
		f.add(f.stanzaFor(name, family), "gateway", want.Gateway.String())
	default:
		if have, _ := netip.ParseAddr(f.lines[found[0]].value()); have != *want.Gateway {
			f.rewrite(found[0], "gateway", want.Gateway.String())
		}
		f.remove(found[1:]...)
	}
}

// setAddress replaces the address of the same network, or else the first one. Further addresses stay.
func (f *File) setAddress(name, family string, want netip.Prefix) {
	found := f.ofFamily(name, "address", family)
	index := func(is func(netip.Prefix) bool) int {
		return slices.IndexFunc(found, func(at int) bool { return is(f.prefixAt(at)) })
	}
	f.setMethod(name, family, "static", "dhcp")
	switch {
	case index(func(p netip.Prefix) bool { return p == want }) >= 0:
		return
	case len(found) == 0:
		f.add(f.stanzaFor(name, family), "address", want.String())
	default:
		i := index(func(p netip.Prefix) bool { return p.Addr() == want.Addr() })
		if i < 0 {
			i = max(0, index(want.Overlaps))
		}
		f.rewrite(found[i], "address", want.String())
	}
	f.setMethod(name, family, "static", "manual")
	f.dropMasks(name)
}

// setMethod changes the method of a family's stanzas, where it is one of from.
func (f *File) setMethod(name, family, to string, from ...string) {
	for _, s := range f.stanzas(name) {
		if s.family == family && slices.Contains(from, s.method) {
			f.rewrite(s.head, "iface", name, family, to)
		}
	}
}

// dropMasks removes the netmask and broadcast lines of stanzas in which no address needs them any more.
func (f *File) dropMasks(name string) {
	for _, s := range slices.Backward(f.stanzas(name)) {
		var masks []int
		needed := false
		for at := s.head + 1; at < s.end; at++ {
			switch l := f.lines[at]; l.key() {
			case "netmask", "broadcast":
				masks = append(masks, at)
			case "address":
				needed = needed || !strings.Contains(l.value(), "/")
			}
		}
		if !needed {
			f.remove(masks...)
		}
	}
}

// MoveHost returns /etc/hosts with another address in the lines of one.
func MoveHost(hosts string, from, to netip.Addr) string {
	var b strings.Builder
	for text := range strings.Lines(hosts) {
		if words := strings.Fields(text); len(words) > 0 {
			if a, err := netip.ParseAddr(words[0]); err == nil && a == from {
				text = strings.Replace(text, words[0], to.String(), 1)
			}
		}
		b.WriteString(text)
	}
	return b.String()
}
