package ceph

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

var (
	monHostLine = regexp.MustCompile(`^(\s*mon[_ ]host\s*=\s*)(.*)`)
	// monHost is one monitor of mon_host: a vector in brackets, or a word.
	monHost = regexp.MustCompile(`\[v[12]:(?:[^\[\]]|\[[^\]]*\])*\]|[^\s,;]+`)
	// monAddress is its first address, with or without protocol and port.
	monAddress = regexp.MustCompile(`^(?:\[?v[12]:)?(?:\[([0-9a-fA-F:]+)\]|(\d+\.[\d.]+)|([0-9a-fA-F:]+)$)`)
)

// ConfWithout is the text of ceph.conf without the sections of a node's daemons, and without its monitor in mon_host. mon is
// the monitor's address, if the caller knows it.
func ConfWithout(text, node string, mon netip.Addr) string {
	if written, err := netip.ParseAddr(ParseConf([]byte(text)).sections["mon."+node]["public_addr"]); err == nil && !mon.IsValid() {
		mon = written
	}
	isOwn := func(host string) bool {
		if parts := monAddress.FindStringSubmatch(host); parts != nil {
			if a, err := netip.ParseAddr(strings.Join(parts[1:], "")); err == nil {
				return a == mon
			}
		}
		name, _, _ := strings.Cut(host, ".")
		return name == node
	}
	var out strings.Builder
	skip := false
	for line := range strings.Lines(text) {
		if head := strings.TrimSpace(line); strings.HasPrefix(head, "[") {
			skip = head == "[mon."+node+"]" || head == "[mds."+node+"]" || head == "[mgr."+node+"]"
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
