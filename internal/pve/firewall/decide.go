package firewall

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Packet is the first packet of a connection, as one node sees it. An address that is not valid and an empty
// interface are unknown.
type Packet struct {
	Direction, Interface, Protocol string
	Source, Dest                   netip.Addr
	// SourcePort is 0 for one that the kernel chooses.
	SourcePort int
	// Ports are the destination ports, which must all be open; none if the protocol has no ports.
	Ports Ports
}

// Verdict is what happens to a packet. What cannot be decided is not Open, and not Certain.
type Verdict struct {
	Open, Certain bool
	// By names the rule or policy.
	By string
}

// What closes a flow whatever the rules say.
const (
	byBlacklist = `the IP set "blacklist", which is dropped before all rules`
	byNftables  = "the nftables back end"
)

// Blacklisted reports whether the IP set blacklist drops the packet.
func (v Verdict) Blacklisted() bool { return v.By == byBlacklist }

// OnNftables reports whether the node has the nftables back end, whose verdict is not known.
func (v Verdict) OnNftables() bool { return v.By == byNftables }

// answer is ordered so that min is "and", and max is "or".
type answer int

const (
	no answer = iota
	maybe
	yes
)

func known(b bool) answer {
	if b {
		return yes
	}
	return no
}

// Filter is the rules of one node in their order, with those that Proxmox VE adds.
type Filter struct {
	host    Host
	cluster File
	own     File
	steps   []step
	sets    map[string]func(netip.Addr) answer
	// local is the network that pve-firewall has found for the node.
	local netip.Prefix
}

// step is a rule without a macro or group.
type step struct {
	Rule
	by           string
	source, dest func(netip.Addr) answer
	ports, from  []Ports
	protocol     string
	// faulty rules are skipped by Proxmox VE, unless it knows a name that this package does not.
	faulty bool
}

// NewFilter compiles the files for a node. hosts are all nodes.
func NewFilter(cluster, own File, host Host, hosts []Host) *Filter {
	return (&Filter{host: host, cluster: cluster, own: own, local: host.network()}).compile(hosts)
}

func (f *Filter) compile(hosts []Host) *Filter {
	cluster, own := f.cluster, f.own
	f.sets = map[string]func(netip.Addr) answer{}
	f.addInputFilters()
	for _, file := range []File{own, cluster} {
		of := "the cluster"
		if file.Scope == Node {
			of = f.host.Name
		}
		for _, r := range file.Rules {
			by := fmt.Sprintf("the rule %q of %s", r, of)
			if r.Direction != Include {
				f.add(file, r, by, false)
			} else if g, _ := cluster.group(r.Action); !r.Disabled {
				for _, inner := range g.Rules {
					by := fmt.Sprintf("the rule %q of group %s", inner, g.Name)
					inner.Interface = r.Interface
					f.add(cluster, inner, by, file.doubts(r, cluster))
				}
			}
		}
	}
	f.addDefaults(hosts)
	return f
}

// addInputFilters adds what drops a first packet before all rules. The other early steps let it pass: the options
// tcpflags and protection_synflood, the drop of invalid packets, and the accepts of loopback, NDP and IGMP.
func (f *Filter) addInputFilters() {
	drop := func(by string, source func(netip.Addr) answer) {
		f.steps = append(f.steps, step{Rule: Rule{Direction: In, Action: Drop}, by: by, source: source, dest: f.addresses("")})
	}
	if f.cluster.defines(reference{mark: "+", name: "blacklist"}) {
		drop(byBlacklist, f.set("blacklist"))
	}
	if f.own.Option("nosmurfs") == "1" {
		drop("the option nosmurfs of "+f.host.Name+", since the source is a broadcast address there", func(a netip.Addr) answer {
			network := f.host.toward(a).Prefix
			return known(a.Is4() && network.IsValid() && network.Bits() < 31 && !network.Contains(a.Next()))
		})
	}
}

// doubts reports whether Proxmox VE may skip a rule.
func (f File) doubts(r Rule, cluster File) bool {
	_, err := (&checker{file: f, cluster: &cluster}).rule(r, false)
	return err != nil || f.disordered && (referenceText.MatchString(r.Source) || referenceText.MatchString(r.Dest))
}

func (f *Filter) add(file File, r Rule, by string, faulty bool) {
	if r.Disabled {
		return
	}
	faulty = faulty || file.doubts(r, f.cluster)
	for _, part := range r.expand() {
		s := step{Rule: part, by: by, faulty: faulty, source: f.addresses(r.Source), dest: f.addresses(r.Dest)}
		s.protocol = protocolNumber(part.Protocol)
		s.ports, _ = parsePorts(part.DPort) // without a list, any port may match
		s.from, _ = parsePorts(part.SPort)
		f.steps = append(f.steps, s)
	}
}

// addDefaults adds what is open unless a rule closes it. Of corosync's ports that is only the one of link 0.
func (f *Filter) addDefaults(hosts []Host) {
	const by = "a default rule"
	anywhere := f.addresses("")
	open := func(direction, protocol string, source, dest func(netip.Addr) answer, ports ...Ports) {
		f.steps = append(f.steps, step{
			Rule: Rule{Direction: direction, Action: Accept}, by: by, source: source, dest: dest, ports: ports, protocol: protocols[protocol],
		})
	}
	usual := []Ports{sshPort, spicePort, {5900, 5999}, apiPort}
	open(Out, tcp, anywhere, within(span{network: f.localNetwork()}), usual...)
	open(In, tcp, f.addresses("+management"), anywhere, append(slices.Clone(usual), migrationPorts)...)
	for _, peer := range hosts {
		for link, address := range peer.Links {
			if own := f.host.Links[link]; own.IsValid() && address.IsValid() {
				here, there := within(span{first: own, last: own}), within(span{first: address, last: address})
				open(In, udp, there, here, Ports{5404, 5405})
				open(Out, udp, here, there, Ports{5404, 5405})
			}
		}
	}
}

// localNetwork is the network of the node's own address, unless an alias replaces it.
func (f *Filter) localNetwork() netip.Prefix {
	return cmp.Or(f.cluster.alias("local_network"), f.local)
}

func (h Host) network() netip.Prefix {
	for _, a := range h.Addresses {
		if a.Prefix.Addr() == h.Address && !a.Prefix.IsSingleIP() {
			return a.Prefix.Masked()
		}
	}
	return netip.Prefix{}
}

func within(spans ...span) func(netip.Addr) answer {
	return func(a netip.Addr) answer {
		if !a.IsValid() {
			return maybe
		}
		return known(slices.ContainsFunc(spans, func(s span) bool { return s.contains(a) }))
	}
}

func (f *Filter) addresses(text string) func(netip.Addr) answer {
	ref, named := parseReference(text)
	spans, err := parseSpans(text)
	switch {
	case text == "":
		return func(netip.Addr) answer { return yes }
	case named && ref.mark == "":
		return within(span{network: f.cluster.alias(ref.name)})
	case named && !ref.ofSDN() && (ref.name == "management" || f.cluster.defines(ref)):
		return f.set(ref.name)
	case err == nil:
		return within(spans...)
	}
	return func(netip.Addr) answer { return maybe }
}

// set matches as ipset does: the longest prefix decides.
func (f *Filter) set(name string) func(netip.Addr) answer {
	if compiled, ok := f.sets[name]; ok {
		return compiled
	}
	member := map[netip.Prefix]bool{}
	if set, ok := lists.Find(f.cluster.Sets, func(s Set) bool { return s.Name == name }); ok {
		for _, e := range set.Entries {
			network, _ := parseNetwork(e.Value) // a faulty entry matches nothing
			if ref, ok := parseReference(e.Value); ok {
				network = f.cluster.alias(ref.name)
			}
			member[network.Masked()] = !e.Except
		}
	}
	if name == "management" {
		member[f.localNetwork()] = true
	}
	var lengths []int
	for network := range member {
		if network.Bits() > 0 {
			lengths = lists.AppendNew(lengths, network.Bits())
		}
	}
	slices.Sort(lengths)
	f.sets[name] = func(a netip.Addr) answer {
		if !a.IsValid() && len(member) > 0 {
			return maybe
		}
		for _, bits := range slices.Backward(lengths) {
			if is, ok := member[netip.PrefixFrom(a, bits).Masked()]; ok && bits <= a.BitLen() {
				return known(is)
			}
		}
		return no
	}
	return f.sets[name]
}

// Decide says what the node does to a packet. For a range of ports it tells of the first that is not open.
func (f *Filter) Decide(p Packet) Verdict {
	switch {
	case !f.cluster.Enabled() || !f.own.Enabled() || p.Interface == "lo":
		return Verdict{Open: true, Certain: true, By: "no filter"}
	case f.own.Option("nftables") == "1":
		return Verdict{By: byNftables}
	case f.own.Option("ndp") == "0" && (p.Source.Is6() || p.Dest.Is6()):
		return Verdict{By: "the option ndp = 0 of " + f.host.Name}
	}
	// A verdict can only change where a range of some rule begins or ends.
	edges := []int{p.Ports.First}
	for _, s := range f.steps {
		for _, r := range s.ports {
			for _, port := range []int{r.First, r.Last + 1} {
				if p.Ports.First < port && port <= p.Ports.Last {
					edges = append(edges, port)
				}
			}
		}
	}
	var v Verdict
	for _, port := range lists.SortedSet(edges) {
		if v = f.decide(p, port); !v.Open {
			break
		}
	}
	return v
}

func (f *Filter) decide(p Packet, port int) Verdict {
	certain := true
	for i := range f.steps {
		s := &f.steps[i]
		switch match := f.match(s, p, port); {
		case match == no:
		case s.Action != Accept:
			return Verdict{Certain: certain && match == yes, By: s.by}
		case match == yes:
			return Verdict{Open: true, Certain: true, By: s.by}
		default:
			certain = false
		}
	}
	name := "policy_" + strings.ToLower(p.Direction)
	policy := strings.ToUpper(f.cluster.Option(name))
	return Verdict{Open: policy == Accept, Certain: certain || policy == Accept, By: fmt.Sprintf("%s = %q", name, strings.ToLower(policy))}
}

func (f *Filter) match(s *step, p Packet, port int) answer {
	if s.Direction != p.Direction || s.protocol != "" && s.protocol != protocols[p.Protocol] {
		return no
	}
	from := Ports{32768, 60999}
	if p.SourcePort != 0 {
		from = Ports{p.SourcePort, p.SourcePort}
	}
	match := min(covers(s.ports, Ports{port, port}), covers(s.from, from), f.onInterface(s.Interface, p.Interface))
	if match != no {
		match = min(match, s.source(p.Source), s.dest(p.Dest))
	}
	if s.faulty {
		return min(match, maybe)
	}
	return match
}

func covers(list []Ports, p Ports) answer {
	match := known(list == nil)
	for _, r := range list {
		if r.First <= p.First && p.Last <= r.Last {
			return yes
		}
		if r.First <= p.Last && p.First <= r.Last {
			match = maybe
		}
	}
	return match
}

func (f *Filter) onInterface(rule, actual string) answer {
	physical := !strings.HasPrefix(actual, "vmbr") && !strings.HasPrefix(actual, "bond")
	switch {
	case rule == "" || rule == actual:
		return yes
	case actual == "", physical && strings.HasPrefix(rule, "en") && !slices.Contains(f.host.Interfaces, rule): // an alternative name
		return maybe
	}
	return no
}
