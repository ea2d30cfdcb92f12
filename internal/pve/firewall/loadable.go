package firewall

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/config"
)

// ErrUnloadable marks a fault that Proxmox VE passes on and iptables refuses (1.8, legacy). One such fault, in any
// scope, keeps all later changes of a node from taking effect.
var ErrUnloadable = errors.New("the node would be unable to load any firewall rules")

func unloadable(format string, args ...any) error {
	return fmt.Errorf("%s; %w", fmt.Sprintf(format, args...), ErrUnloadable)
}

// loadableRule checks a rule that Proxmox VE accepts, and names the argument of its fault.
func loadableRule(r Rule) (string, error) {
	const longestWord, longestInterface = 1023, 15
	for _, p := range []parameter{{"source", &r.Source}, {"dest", &r.Dest}} {
		if len(*p.value) > longestWord {
			return p.flag, unloadable("iptables accepts at most %d characters of addresses, so use an IP set", longestWord)
		}
	}
	if len(r.Interface) > longestInterface && !strings.HasPrefix(r.Interface, "en") { // else it may be an alternative name
		return "interface", unloadable("an interface name can have at most %d characters", longestInterface)
	}
	if err := loadablePorts(r.Protocol, r.DPort); err != nil {
		return "ports", err
	}
	return "source_ports", loadablePorts(r.Protocol, r.SPort)
}

// The names of services that /etc/services has only for UDP, and for both UDP and TCP. The others are TCP's.
var (
	udpServices  = strings.Fields("bootps bootpc tftp ntp")
	bothServices = strings.Fields("domain sunrpc snmp ldap https syslog ldaps openvpn nfs")
)

func loadablePorts(protocol, text string) error {
	if text == "" {
		return nil
	}
	is := func(name string) bool { return protocolNumber(protocol) == protocols[name] }
	list := strings.Contains(text, ",")
	if is("udplite") && !list {
		return unloadable("iptables accepts udplite ports only as a list of two or more")
	}
	for item := range strings.SplitSeq(text, ",") {
		first, last, _ := strings.Cut(item, ":")
		ofUDP := slices.Contains(udpServices, item)
		listed := is(tcp) && !ofUDP || is(udp) && (ofUDP || slices.Contains(bothServices, item))
		switch {
		case services[item] != "" && !listed && (list || is(tcp) || is("sctp")):
			return unloadable("iptables does not know the port %s for %s, so write %s", item, protocol, services[item])
		case len(first) > 1 && first[0] == '0', len(last) > 1 && last[0] == '0':
			return unloadable("iptables reads %s as octal, so remove the leading zero", item)
		case list && first == last:
			return unloadable("iptables does not accept a range of one port in a list (the range starts and ends at the same port), so write %s", first)
		}
	}
	return nil
}

func loadableOption(name, value string) error {
	const mostPackets, lastQueue = 1_000_000, 65535
	switch name {
	case "protection_synflood_rate", "protection_synflood_burst":
		if number(value) > mostPackets {
			return unloadable("iptables accepts a %s of at most %d", name, mostPackets)
		}
	case "ips_queues":
		first, last, ranged := strings.Cut(value, ":")
		if number(first) > lastQueue || ranged && (number(last) <= number(first) || number(last) >= lastQueue) {
			return unloadable("ips_queues must be a number or an ascending range below %d", lastQueue)
		}
	case "log_ratelimit":
		return loadableLimit(config.ParseProperties(strings.ToLower(value), "enable"))
	}
	return nil
}

// loadableLimit computes as the match "limit" does: in 32 bits, with 10,000 ticks a second.
func loadableLimit(parts map[string]string) error {
	const ticks, mostBurst, defaultBurst = 10_000, 10_000, 5
	count, unit, _ := strings.Cut(cmp.Or(parts["rate"], "1/second"), "/")
	seconds := map[string]uint64{"second": 1, "minute": 60, "hour": 3600, "day": 86400}[unit]
	pause, burst := ticks*seconds/max(number(count), 1), cmp.Or(number(parts["burst"]), defaultBurst)
	if parts["enable"] != "0" && (pause == 0 || burst > mostBurst || pause*burst%(1<<32) < pause) {
		return unloadable("iptables rejects the rate and burst values in log_ratelimit, so choose a rate closer to 1/second and a burst closer to 5")
	}
	return nil
}

// number is 0 for what is no number, and the largest one for what is too large.
func number(text string) uint64 {
	n, _ := strconv.ParseUint(text, 10, 32)
	return n
}
