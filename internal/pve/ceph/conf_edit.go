package ceph

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

var (
	monHostLine = lazy.Compile(`^(\s*mon[_ ]host\s*=\s*)(.*)`)
	// monHost is one monitor of mon_host: a vector in brackets, or a word.
	monHost = lazy.Compile(`\[v[12]:(?:[^\[\]]|\[[^\]]*\])*\]|[^\s,;]+`)
	// monAddress is its first address, with or without protocol and port.
	monAddress = lazy.Compile(`^(?:\[?v[12]:)?(?:\[([0-9a-fA-F:]+)\]|(\d+\.[\d.]+)|([0-9a-fA-F:]+)$)`)
)

// DaemonsOn are the ids of a kind of daemon whose sections name a node, by their host or else by their id.
func (c *Conf) DaemonsOn(kind, node string) []string {
	return slices.DeleteFunc(c.Daemons(kind), func(id string) bool { return cmp.Or(c.sections[kind+"."+id]["host"], id) != node })
}

// ConfWithout is the text of ceph.conf without a node's monitors, also in mon_host, and without the sections of its daemons
// of some other kinds. mons are the monitors by id, each with its address if the caller knows it.
func ConfWithout(text, node string, mons map[string]netip.Addr, kinds ...string) string {
	conf := ParseConf([]byte(text))
	var heads []string
	var addresses []netip.Addr
	for id, known := range mons {
		written, _ := netip.ParseAddr(conf.sections["mon."+id]["public_addr"]) // it may have none
		heads, addresses = append(heads, "[mon."+id+"]"), append(addresses, cmp.Or(known, written))
	}
	for _, kind := range kinds {
		for _, id := range conf.DaemonsOn(kind, node) {
			heads = append(heads, "["+kind+"."+id+"]")
		}
	}
	isOwn := func(host string) bool {
		if parts := monAddress.FindStringSubmatch(host); parts != nil {
			if a, err := netip.ParseAddr(strings.Join(parts[1:], "")); err == nil {
				return slices.Contains(addresses, a)
			}
		}
		name, _, _ := strings.Cut(host, ".")
		return name == node && len(mons) > 0
	}
	var out strings.Builder
	skip := false
	for line := range strings.Lines(text) {
		if head := strings.TrimSpace(line); strings.HasPrefix(head, "[") {
			skip = slices.Contains(heads, head)
		}
		if parts := monHostLine.FindStringSubmatch(line); parts != nil {
			line = parts[1] + strings.Join(slices.DeleteFunc(monHost.FindAllString(parts[2], -1), isOwn), " ") + "\n"
		}
		if !skip {
			out.WriteString(line)
		}
	}
	return out.String()
}
