package firewall

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
)

// rule is one line of a file, or one of the default rules. What is empty matches everything.
type rule struct {
	direction, action string // in, out, forward or group; a verdict or the group's name
	iface             string
	source, dest      string
	services          []service
	sport             spans
	matches           string // as iptables gets them
}

// service is a protocol with its destination ports.
type service struct {
	protocol string
	ports    spans
}

type spans [][2]int

func (s spans) hold(port int) bool {
	return len(s) == 0 || slices.ContainsFunc(s, func(r [2]int) bool { return r[0] <= port && port <= r[1] })
}

func (s service) matches(p machine.Packet) bool {
	protocol := p.Protocol
	if protocol == "icmp" && p.To.Is6() {
		protocol = "icmpv6"
	}
	return s.protocol == protocol && s.ports.hold(p.Port)
}

var verdicts = map[string]machine.Verdict{"ACCEPT": machine.Accept, "DROP": machine.Drop, "REJECT": machine.Reject}

// macros are those that concern the lab's packets, or are common.
var macros = map[string]string{
	"ssh": "tcp/22", "ceph": "tcp/6789,3300,6800:7300", "ping": "icmp/echo-request icmpv6/echo-request", "pmg": "tcp/8006",
	"trcrt": "udp/33434:33524 icmp/echo-request icmpv6/echo-request", "spiceproxy": "tcp/3128", "squid": "tcp/3128",
	"vnc": "tcp/5900:5999", "http": "tcp/80", "https": "tcp/443", "web": "tcp/80,443", "dns": "udp/53 tcp/53", "ntp": "udp/123",
	"smtp": "tcp/25", "mail": "tcp/25,465,587", "mysql": "tcp/3306", "postgresql": "tcp/5432", "rsync": "tcp/873",
}

// otherMacros are valid, and match none of the lab's packets.
var otherMacros = strings.Fields(`amanda auth bgp bittorrent bittorrent32 citrix cvs daap dcc dhcpfwd dhcpv6 distcc finger ftp
	git gnunet gre hkp icpv2 icq imap imaps ipip ipsec ipsecah ipsecnat irc jetdirect l2tp ldap ldaps mdns msnp mssql munin
	neighbordiscovery nntp nntps openvpn ospf pca pop3 pop3s pptp printer razor rdate rdp rip rndc sane sixxs smb smbswat smtps
	snmp spamd submission svn syslog telnet telnets tftp time vncl webcache webmin whois`)

// portNames are the common part of /etc/services.
var portNames = map[string]int{
	"ftp": 21, "ssh": 22, "telnet": 23, "smtp": 25, "domain": 53, "bootps": 67, "bootpc": 68, "http": 80, "www": 80,
	"sunrpc": 111, "ntp": 123, "snmp": 161, "ldap": 389, "https": 443, "syslog": 514, "submission": 587, "ldaps": 636,
	"rsync": 873, "imaps": 993, "nfs": 2049, "iscsi-target": 3260, "mysql": 3306, "postgresql": 5432,
}

var protocols = map[string]string{
	"tcp": "tcp", "6": "tcp", "udp": "udp", "17": "udp", "icmp": "icmp", "1": "icmp", "icmpv6": "icmpv6", "ipv6-icmp": "icmpv6",
	"58": "icmpv6", "igmp": "igmp", "gre": "gre", "esp": "esp", "ah": "ah", "ospf": "ospf", "vrrp": "vrrp", "sctp": "sctp",
	"udplite": "udplite", "dccp": "dccp",
}

var (
	ruleHead   = regexp.MustCompile(`^(\S+)\s+(?:(\S+)\((ACCEPT|DROP|REJECT)\)|(\S+))\s*`)
	ruleOption = regexp.MustCompile(`^(?:-(i|p)|--?(proto|dport|sport|source|dest|log|icmp-type)) (\S+)\s*`)
	aliasName  = regexp.MustCompile(`^(?:dc/|guest/)?([A-Za-z][A-Za-z0-9_-]+)$`)
	logLevels  = strings.Fields("emerg alert crit err warning notice info debug nolog")
)

// splitRule takes a line without its comment apart.
func splitRule(line string) (r rule, options map[string]string, err error) {
	head := ruleHead.FindStringSubmatch(line)
	if head == nil {
		return r, nil, fmt.Errorf("unable to parse rule: %s", line)
	}
	r = rule{direction: strings.ToLower(head[1]), action: head[3] + head[4]}
	options = map[string]string{"macro": head[2]}
	for rest := line[len(head[0]):]; rest != ""; {
		o := ruleOption.FindStringSubmatch(rest)
		if o == nil || r.direction == "group" && o[1] != "i" || o[2] == "log" && !slices.Contains(logLevels, o[3]) {
			return r, nil, fmt.Errorf("unable to parse rule parameters: %s", rest)
		}
		options[o[1]+o[2]], rest = o[3], rest[len(o[0]):]
	}
	r.iface, r.source, r.dest = options["i"], options["source"], options["dest"]
	r.matches = matches(options)
	return r, options, nil
}

// verify completes a rule, and names its first faulty parameter. Aliases and IP sets count only once they were read.
func (c *config) verify(r *rule, options map[string]string, inGroup bool) error {
	_, known := verdicts[r.action]
	switch {
	case r.direction == "group" && inGroup:
		return errors.New("type: security groups not allowed")
	case r.direction == "group":
		return nil
	case !slices.Contains([]string{"in", "out", "forward"}, r.direction):
		return fmt.Errorf("type: unknown rule type '%s'", r.direction)
	case !known:
		return fmt.Errorf("action: unknown action '%s'", r.action)
	case inGroup && r.iface != "":
		return errors.New("type: parameter -i not allowed for this rule type")
	}
	if err := c.verifyAddresses(r.source); err != nil {
		return fmt.Errorf("source: %w", err)
	}
	if err := c.verifyAddresses(r.dest); err != nil {
		return fmt.Errorf("dest: %w", err)
	}
	var err error
	if r.sport, err = parsePorts("", options["sport"]); err != nil {
		return fmt.Errorf("sport: %w", err)
	}
	r.services, err = servicesOf(options)
	return err
}

func servicesOf(options map[string]string) ([]service, error) {
	given := cmp.Or(options["p"], options["proto"])
	for _, name := range []string{"dport", "sport", "icmp-type"} {
		if options[name] != "" && given == "" {
			return nil, fmt.Errorf("proto: missing property - '%s' requires this property", name)
		}
	}
	if macro := options["macro"]; macro != "" {
		text, known := macros[strings.ToLower(macro)]
		if !known && !slices.Contains(otherMacros, strings.ToLower(macro)) {
			return nil, fmt.Errorf("macro: unknown macro '%s'", macro)
		}
		for one := range strings.FieldsSeq(text) {
			protocol, ports, _ := strings.Cut(one, "/")
			if given != "" && given != protocol {
				return nil, fmt.Errorf("proto: parameter 'proto' already define in macro (value = '%s')", protocol)
			}
			if options["dport"] != "" && options["dport"] != ports {
				return nil, fmt.Errorf("dport: parameter 'dport' already define in macro (value = '%s')", ports)
			}
		}
		return services(cmp.Or(text, "other/")), nil
	}
	if given == "" {
		return nil, nil
	}
	if _, err := strconv.Atoi(given); err != nil && protocols[given] == "" {
		return nil, fmt.Errorf("proto: unknown protocol '%s'", given)
	}
	ports, err := parsePorts(protocols[given], cmp.Or(options["dport"], options["icmp-type"]))
	if err != nil {
		return nil, fmt.Errorf("dport: %w", err)
	}
	return []service{{protocols[given], ports}}, nil
}

// services reads a list of this package, such as "tcp/22 udp/5404:5405".
func services(text string) (list []service) {
	for one := range strings.FieldsSeq(text) {
		protocol, ports, _ := strings.Cut(one, "/")
		parsed, _ := parsePorts(protocol, ports) // constants
		list = append(list, service{protocol, parsed})
	}
	return list
}

// parsePorts reads a list of ports. Of ICMP's types, only the echo request matters: it has the port 0.
func parsePorts(protocol, text string) (list spans, err error) {
	switch icmp := strings.HasPrefix(protocol, "icmp"); {
	case text == "", icmp && slices.Contains([]string{"echo-request", "any", "8", "128"}, text):
		return nil, nil
	case icmp:
		return spans{{1, 1}}, nil
	}
	for item := range strings.SplitSeq(text, ",") {
		if port, named := portNames[item]; named {
			item = strconv.Itoa(port)
		}
		first, last, _ := strings.Cut(item, ":")
		low, errLow := strconv.ParseUint(first, 10, 16)
		high, errHigh := strconv.ParseUint(cmp.Or(last, first), 10, 16)
		if errLow != nil || errHigh != nil {
			return nil, fmt.Errorf("invalid port '%s'", item)
		}
		if low > high {
			return nil, fmt.Errorf("backwards range '%s' not allowed, did you mean '%d:%d'?", item, high, low)
		}
		list = append(list, [2]int{int(low), int(high)})
	}
	if len(list)+strings.Count(text, ":") > 15 {
		return nil, errors.New("too many entries in port list (> 15 numbers)")
	}
	return list, nil
}

func setName(text string) string { return text[strings.LastIndexAny(text, "+/")+1:] }

func (c *config) verifyAddresses(text string) error {
	switch alias := aliasName.FindStringSubmatch(text); {
	case text == "":
	case text[0] == '+':
		if _, known := c.sets[setName(text)]; !known {
			return fmt.Errorf("no such ipset '%s'", setName(text))
		}
	case alias != nil:
		if !c.aliases[strings.ToLower(alias[1])].IsValid() {
			return fmt.Errorf("no such alias '%s'", text)
		}
	default:
		for _, item := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == '-' }) {
			if network, ok := parseNetwork(item); !ok || network != network.Masked() {
				return fmt.Errorf("invalid IP address: Invalid IP address %s", item)
			}
		}
	}
	return nil
}

// holds reports whether the source or destination of a rule includes an address.
func (c *config) holds(text string, a netip.Addr) bool {
	if text == "" {
		return true
	}
	if text[0] == '+' {
		held, bits := false, 0 // the narrowest entry decides
		for _, e := range c.sets[setName(text)] {
			if network, _ := c.network(e.text); network.Contains(a) && network.Bits() >= bits {
				held, bits = !e.except, network.Bits()
			}
		}
		return held
	}
	if first, last, ranged := strings.Cut(text, "-"); ranged && !aliasName.MatchString(text) {
		low, _ := parseNetwork(first)
		high, _ := parseNetwork(last)
		return low.Addr().Compare(a) <= 0 && a.Compare(high.Addr()) <= 0
	}
	return slices.ContainsFunc(strings.Split(text, ","), func(item string) bool {
		network, _ := c.network(item)
		return network.Contains(a)
	})
}

// network reads an alias, a network or an address.
func (c *config) network(text string) (netip.Prefix, bool) {
	if alias := aliasName.FindStringSubmatch(text); alias != nil {
		network, known := c.aliases[strings.ToLower(alias[1])]
		return network, known
	}
	return parseNetwork(text)
}

func parseNetwork(text string) (netip.Prefix, bool) {
	if a, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(a, a.BitLen()), true
	}
	network, err := netip.ParsePrefix(text)
	return network, err == nil
}
