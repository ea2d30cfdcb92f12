package firewall

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
)

// ruleset is what a node's kernel is given: the first rule that matches decides.
type ruleset struct {
	names config // only aliases and IP sets
	rules []rule
	links []link
	// commands are the rules of the files, also those of guests, as iptables gets them.
	commands []string
}

// link is a node's way to another one on a link of corosync.
type link struct {
	own, peer netip.Addr
	port      int
}

// enabled reads the cluster's option: above 1 it is a time stamp, which lasts a minute.
func (c *config) enabled(now time.Time) bool {
	value, _ := strconv.ParseInt(c.cluster.options["enable"], 10, 64) // missing is 0
	return value == 1 || value > 1 && now.Unix()-value <= 60
}

// compile orders the rules of an enabled firewall: the blacklist, the host's, the cluster's, the defaults and the
// policies.
func (c *config) compile(local netip.Prefix, links []link) *ruleset {
	set := &ruleset{links: links}
	if c.host.options["enable"] == "0" {
		return set
	}
	c.aliases["local_network"] = cmp.Or(c.aliases["local_network"], local)
	c.sets["management"] = append(c.sets["management"], entry{text: "local_network"})
	set.names = config{aliases: c.aliases, sets: c.sets}
	if c.sets["blacklist"] != nil {
		set.rules = append(set.rules, rule{direction: "in", action: "DROP", source: "+blacklist"})
	}
	for _, r := range slices.Concat(c.host.rules, c.cluster.rules) {
		if r.direction != "group" {
			set.rules = append(set.rules, r)
			continue
		}
		members, known := c.groups[r.action]
		if !known {
			c.complaints = append(c.complaints, fmt.Sprintf("no such security group '%s'", r.action))
		}
		for _, member := range members {
			member.iface = r.iface
			set.rules = append(set.rules, member)
		}
	}
	for _, r := range set.rules {
		set.commands = append(set.commands, r.command("PVEFW-HOST"))
	}
	accept := func(direction, source, dest, what string) {
		set.rules = append(set.rules, rule{direction: direction, action: "ACCEPT", source: source, dest: dest, services: services(what)})
	}
	accept("in", "+management", "", "tcp/22,8006,3128,5900:5999,60000:60050")
	accept("out", "", "local_network", "tcp/22,8006,3128,5900:5999")
	for _, l := range links { // these ports are those of link 0, whatever the link
		accept("in", l.peer.String(), l.own.String(), "udp/5404:5405")
		accept("out", l.own.String(), l.peer.String(), "udp/5404:5405")
	}
	set.rules = append(set.rules,
		rule{direction: "in", action: cmp.Or(c.cluster.options["policy_in"], "DROP")},
		rule{direction: "out", action: cmp.Or(c.cluster.options["policy_out"], "ACCEPT")})
	return set
}

// judge decides on the first packet of a connection, which passes an interface.
func (s *ruleset) judge(direction, iface string, p machine.Packet) machine.Verdict {
	const ephemeral = 45000
	for _, r := range s.rules {
		if r.direction == direction && (r.iface == "" || r.iface == iface) && r.sport.hold(cmp.Or(p.SourcePort, ephemeral)) &&
			(r.services == nil || slices.ContainsFunc(r.services, func(one service) bool { return one.matches(p) })) &&
			s.names.holds(r.source, p.From) && s.names.holds(r.dest, p.To) {
			return verdicts[r.action]
		}
	}
	return machine.Accept
}
