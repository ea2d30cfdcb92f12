package firewall

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
)

const (
	tcp = "tcp"
	udp = "udp"
)

// option has a pattern for its values, and the value that holds without it; "" if that is not certain.
type option struct{ values, preset string }

const logLevels = "emerg|alert|crit|err|warning|notice|info|debug|nolog"

var (
	on, off   = option{"0|1", "1"}, option{"0|1", "0"}
	level     = option{logLevels, "nolog"}
	count     = option{`\d+`, ""}
	policyIn  = option{"ACCEPT|DROP|REJECT", Drop}
	policyOut = option{"ACCEPT|DROP|REJECT", Accept}
)

var options = map[Scope]map[string]option{
	Cluster: {
		"enable": {`\d+`, "0"}, "ebtables": on, "policy_in": policyIn, "policy_out": policyOut,
		"policy_forward": {"ACCEPT|DROP", Accept},
		"log_ratelimit":  {`(((enable=)?[01]|burst=\d+|rate=[1-9]\d*/(second|minute|hour|day))(,|$))+`, ""},
	},
	Node: {
		"enable": on, "ndp": on, "nosmurfs": on, "tcpflags": off, "nftables": off, "log_nf_conntrack": off,
		"nf_conntrack_allow_invalid": off, "protection_synflood": off, "log_level_in": level, "log_level_out": level,
		"log_level_forward": level, "tcp_flags_log_level": level, "smurf_log_level": level, "nf_conntrack_max": count,
		"nf_conntrack_tcp_timeout_established": count, "nf_conntrack_tcp_timeout_syn_recv": count,
		"protection_synflood_rate": count, "protection_synflood_burst": count,
		"nf_conntrack_helpers": {`((amanda|ftp|irc|netbios-ns|pptp|sane|sip|snmp|tftp)(,|$))+`, ""},
	},
	Guest: {
		"enable": off, "dhcp": {"0|1", ""}, "ndp": {"0|1", ""}, "radv": off, "macfilter": on, "ipfilter": off, "ips": off,
		"log_level_in": level, "log_level_out": level, "policy_in": policyIn, "policy_out": policyOut,
		"ips_queues": {`\d+(:\d+)?`, ""}, "layer2_protocols": {`[\w,]+`, ""},
	},
}

func checkOption(scope Scope, name, value string) error {
	o, ok := options[scope][name]
	if !ok {
		names := slices.Sorted(maps.Keys(options[scope]))
		if similar := diag.Suggest(name, names); similar != "" {
			return fmt.Errorf("a %s has no option %q: did you mean %q?", scope, name, similar)
		}
		return fmt.Errorf("a %s has no option %q: valid options are %s", scope, name, strings.Join(names, ", "))
	}
	if !regexp.MustCompile(`^(?i:` + o.values + `)$`).MatchString(value) {
		return fmt.Errorf("option %s: %q does not match %s", name, value, o.values)
	}
	return nil
}

// macros say what each macro of Proxmox VE matches, as PROTOCOL[/PORTS[/SOURCE PORTS]] joined by "+".
var macros = table(`
	Amanda=udp/10080+tcp/10080 Auth=tcp/113 BGP=tcp/179 BitTorrent=tcp/6881:6889+udp/6881 BitTorrent32=tcp/6881:6999+udp/6881
	Ceph=tcp/3300,6789,6800:7300 Citrix=tcp/1494,2598+udp/1604 CVS=tcp/2401 DAAP=tcp/3689+udp/3689 DCC=tcp/6277
	DHCPfwd=udp/67:68/67:68 DHCPv6=udp/546:547/546:547 Distcc=tcp/3632 DNS=tcp/53+udp/53 Finger=tcp/79 FTP=tcp/21 Git=tcp/9418
	GNUnet=tcp/1080,2086+udp/1080,2086 GRE=47 HKP=tcp/11371 HTTP=tcp/80 HTTPS=tcp/443 ICPV2=udp/3130 ICQ=tcp/5190
	IMAP=tcp/143 IMAPS=tcp/993 IPIP=94 IPsec=udp/500/500+50 IPsecah=udp/500/500+51 IPsecnat=udp/500,4500+50 IRC=tcp/6667
	Jetdirect=tcp/9100 L2TP=udp/1701 LDAP=tcp/389 LDAPS=tcp/636 Mail=tcp/25,465,587 MDNS=udp/5353 MSNP=tcp/1863
	MSSQL=tcp/1433 Munin=tcp/4949 MySQL=tcp/3306 NeighborDiscovery=icmpv6 NNTP=tcp/119 NNTPS=tcp/563 NTP=udp/123
	OpenVPN=udp/1194 OSPF=89 PCA=tcp/5631+udp/5632 Ping=icmp PMG=tcp/8006 POP3=tcp/110 POP3S=tcp/995 PostgreSQL=tcp/5432
	PPtP=47+tcp/1723 Printer=tcp/515 Razor=tcp/2703 Rdate=tcp/37 RDP=tcp/3389 RIP=udp/520 RNDC=tcp/953 Rsync=tcp/873
	SANE=tcp/6566 SixXS=tcp/3874+udp/3740,5072,8374+41 SMB=tcp/135,139,445+udp/135,137:139,445+udp/1024:65535/137
	SMBswat=tcp/901 SMTP=tcp/25 SMTPS=tcp/465 SNMP=tcp/161+udp/161:162 SPAMD=tcp/783 SPICEproxy=tcp/3128 Squid=tcp/3128
	SSH=tcp/22 Submission=tcp/587 SVN=tcp/3690 Syslog=tcp/514+udp/514 Telnet=tcp/23 Telnets=tcp/992 TFTP=udp/69 Time=tcp/37
	Trcrt=udp/33434:33524+icmp VNC=tcp/5900:5999 VNCL=tcp/5500 Web=tcp/80,443 Webcache=tcp/8080 Webmin=tcp/10000 Whois=tcp/43`)

// protocols and services are the common names of Debian's /etc/protocols and /etc/services.
var (
	protocols = table(`icmp=1 igmp=2 ipencap=4 tcp=6 udp=17 dccp=33 ipv6=41 gre=47 esp=50 ah=51 icmpv6=58 ipv6-icmp=58
		eigrp=88 ospf=89 ipip=94 pim=103 vrrp=112 l2tp=115 sctp=132 udplite=136`)
	services = table(`ftp=21 ssh=22 telnet=23 smtp=25 domain=53 bootps=67 bootpc=68 tftp=69 http=80 www=80 pop3=110
		sunrpc=111 ntp=123 imap2=143 snmp=161 bgp=179 ldap=389 https=443 microsoft-ds=445 submissions=465 syslog=514
		submission=587 ldaps=636 rsync=873 imaps=993 pop3s=995 openvpn=1194 nfs=2049 iscsi-target=3260 mysql=3306
		postgresql=5432 http-alt=8080 zabbix-agent=10050`)
)

const bothICMP = `destination-unreachable port-unreachable communication-prohibited echo-request echo-reply redirect
	router-advertisement router-solicitation time-exceeded ttl-zero-during-transit ttl-zero-during-reassembly parameter-problem `

// icmpTypes are by the number of the protocol.
var icmpTypes = map[string][]string{
	"1": strings.Fields(bothICMP + `any network-unreachable host-unreachable protocol-unreachable fragmentation-needed
		source-route-failed network-unknown host-unknown network-prohibited host-prohibited source-quench network-redirect
		host-redirect ip-header-bad timestamp-request timestamp-reply address-mask-request address-mask-reply`),
	"58": strings.Fields(bothICMP + `no-route beyond-scope address-unreachable failed-policy reject-route packet-too-big
		bad-header unknown-header-type unknown-option neighbor-solicitation neighbour-solicitation neighbor-advertisement
		neighbour-advertisement`),
}

func table(text string) map[string]string {
	values := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		values[name] = value
	}
	return values
}

// macroName is the usual spelling of a macro, or the name itself if there is no such macro.
func macroName(name string) string {
	for known := range macros {
		if strings.EqualFold(known, name) {
			return known
		}
	}
	return name
}

// expand returns the rules without a macro that a rule stands for; the rule itself if its macro is unknown.
func (r Rule) expand() (rules []Rule) {
	parts, ok := macros[macroName(r.Macro)]
	if !ok {
		return []Rule{r}
	}
	for part := range strings.SplitSeq(parts, "+") {
		words, one := strings.Split(part+"//", "/"), r
		one.Protocol, one.DPort = words[0], words[1]
		if words[2] != "" {
			one.SPort = words[2]
		}
		rules = append(rules, one)
	}
	return rules
}

// protocolNumber is "" for an unknown protocol.
func protocolNumber(name string) string {
	for known, number := range protocols {
		if name == known || name == number {
			return number
		}
	}
	return ""
}

// Ports is a range of ports, with both ends.
type Ports struct{ First, Last int }

func parsePorts(text string) (list []Ports, err error) {
	const most = 15 // of iptables' multiport
	numbers := 0
	for item := range strings.SplitSeq(text, ",") {
		if number, ok := services[item]; ok {
			item = number
		}
		first, last, isRange := strings.Cut(item, ":")
		if numbers++; isRange {
			numbers++
		} else {
			last = first
		}
		a, errFirst := strconv.ParseUint(first, 10, 16)
		b, errLast := strconv.ParseUint(last, 10, 16)
		if errFirst != nil || errLast != nil || a > b || b == 0 {
			return nil, fmt.Errorf("%q is not a port or a range of ports: write numbers, such as 443 or 8000:8010", item)
		}
		list = append(list, Ports{int(a), int(b)})
	}
	if numbers > most {
		return nil, fmt.Errorf("a rule takes at most %d ports, and a range counts as two: split the rule", most)
	}
	return list, nil
}

func unknown(what, name string, among []string) error {
	if near := diag.Suggest(name, among); near != "" {
		return fmt.Errorf("there is no %s %q: did you mean %q?", what, name, near)
	}
	return fmt.Errorf("there is no %s %q", what, name)
}
