package guestconf

import (
	"maps"
	"net/netip"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// Claim says which keys and properties a task manages.
func (w Want) Claim(o claim.Object) {
	c := &comparison{have: Config{Kind: w.Kind}}
	for key, lines := range w.raw {
		o.Set(key, string(config.Repeat(lines...)))
	}
	for key, wish := range w.wishes {
		f := formatOf(w.Kind, key)
		if wish.gone() || wish.whole || !f.props {
			o.Same = func(_, a, b string) bool { return c.same(key, "", a, b) }
			o.Set(key, map[bool]string{false: f.print(wish.props)}[wish.gone()])
			continue
		}
		for name, value := range wish.props {
			o.Same = func(_, a, b string) bool { return c.same(key, name, a, b) }
			o.Property(key, name, value, f.parse)
		}
	}
}

// Without returns the Want that leaves a plain key alone, and the value that was declared.
func (w Want) Without(key string) (Want, string) {
	declared := w.wishes[key].props[""]
	w.wishes = maps.Clone(w.wishes)
	delete(w.wishes, key)
	return w, declared
}

// NaturalKeys are the name, MACs, static addresses and UUID of a guest. A template never runs, so only its name counts.
func (c Config) NaturalKeys(template bool) (keys []claim.Key) {
	add := func(what, value string) {
		if value != "" {
			keys = append(keys, claim.Key{What: what, Value: strings.ToLower(value)})
		}
	}
	add("name", c.Name())
	for _, key := range sorted(c.Next) {
		if f := family(key); !template && (f == "net" || f == "ipconfig" || key == "smbios1") {
			p := formatOf(c.Kind, key).parse(c.Next[key])
			add("MAC address "+strings.ToUpper(p["macaddr"]), p["macaddr"])
			add("UUID", p["uuid"])
			keys = append(append(keys, AddressKey(p["ip"])...), AddressKey(p["ip6"])...)
		}
	}
	return keys
}

// AddressKey is the key of an IP address, with or without a prefix length. A word such as dhcp has none.
func AddressKey(text string) []claim.Key {
	text, _, _ = strings.Cut(text, "/")
	if addr, err := netip.ParseAddr(text); err == nil {
		return []claim.Key{{What: "address " + addr.String()}}
	}
	return nil
}
