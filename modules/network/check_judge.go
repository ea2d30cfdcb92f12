package network

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/reach"
)

// networkView is what the check sees, and judges without any I/O.
type networkView struct {
	wanted  pve.Wanted
	states  []pve.NodeState
	reports []report
	absent  []string // nodes that do not answer, and that --limit leaves out
}

func describeResult(r reach.Result) string {
	switch {
	case r.Answer == "":
		return r.Silence()
	case !r.Trips.Timed:
		return "answers " + r.Answer + ", not measured"
	}
	return fmt.Sprintf("%s (longest %s), %d of %d lost", r.Trips.Average, r.Trips.Max, r.Trips.Sent-r.Trips.Received, r.Trips.Sent)
}

// report is what one node measured.
type report struct {
	host     string
	links    []reach.Result
	bonds    []pve.Bond
	duplex   map[string]string
	corosync reach.Corosync
}

// problem is something that the check found.
type problem struct {
	host, saw, want, look, fix string
	override                   permit.Permission
	warn                       bool
}

// probes lists what each node measures: every way to every other node on the task's links.
func (v *networkView) probes(args networkCheckArgs) map[string][]reach.Probe {
	all := reach.LinkProbes(v.states, func(i int) []netip.Addr {
		node, _ := v.wanted.Node(v.states[i].Host)
		return node.Links
	})
	for host, probes := range all {
		for i, p := range probes {
			probes[i].Size = cmp.Or(args.MTU, p.Size)
		}
		all[host] = lists.Filter(probes, func(p reach.Probe) bool { return args.wants(p.Way.Link) })
	}
	return all
}

// parseReport reads what a node printed.
func parseReport(host string, probes []reach.Probe, out string) report {
	r := report{host: host, links: reach.Parse(probes, out), duplex: map[string]string{}, corosync: reach.ParseCorosync(out)}
	bonds := map[string]string{}
	for line := range strings.Lines(out) {
		kind, rest, _ := strings.Cut(strings.TrimRight(line, "\n"), " ")
		switch kind {
		case "bond":
			name, text, _ := strings.Cut(rest, " ")
			bonds[name] += text + "\n"
		case "card":
			name, duplex, _ := strings.Cut(rest, " ")
			r.duplex[name] = strings.TrimSpace(duplex)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(bonds)) {
		r.bonds = append(r.bonds, pve.ParseBond(name, []byte(bonds[name])))
	}
	return r
}

// judge says all that is wrong.
func (v *networkView) judge(args networkCheckArgs) []problem {
	var found []problem
	for _, r := range v.reports {
		add := func(p problem) {
			if p.host = r.host; !slices.Contains(found, p) {
				found = append(found, p)
			}
		}
		for _, p := range slices.Concat(r.judgeLinks(args), r.counters(v, args), r.judgeBonds(args)) {
			add(p)
		}
		for _, name := range slices.Sorted(maps.Keys(r.duplex)) {
			if r.duplex[name] == "half" {
				add(problem{
					saw: name + " runs in half duplex", want: "full duplex", look: "ethtool " + name,
					fix: "enable autonegotiation of speed and duplex on the card and the switch",
				})
			}
		}
	}
	return found
}

func (r report) judgeLinks(args networkCheckArgs) (found []problem) {
	overrides := map[string]permit.Permission{
		reach.Fragmented: permit.Attribute("mtu").After("a lower ").Then(" in the task"),
		reach.Lossy:      permit.Attribute("max_loss").After("a higher ").Then(" in the task"),
		reach.Slow:       permit.Attribute("max_rtt").After("a higher ").Then(" in the task"),
	}
	for _, f := range reach.LinkFindings(r.links, reach.LinkLimits{WarnRTT: args.WarnRTT, FailRTT: args.MaxRTT, MaxLoss: args.MaxLoss}) {
		found = append(found, problem{saw: f.Saw, want: f.Want, look: f.Look, fix: f.Remedy, override: overrides[f.Subject], warn: f.Severity != pve.Critical})
	}
	for _, l := range r.links {
		if l.Trips.Average < args.WarnRTT && l.Trips.Max >= 10*args.MaxRTT {
			found = append(found, problem{saw: fmt.Sprintf("a packet on %s took %s (average: %s)", l.Way, l.Trips.Max, l.Trips.Average), warn: true})
		}
	}
	return found
}

// counters compares corosync's own counters before and after.
func (r report) counters(v *networkView, args networkCheckArgs) []problem {
	var found []problem
	for _, key := range slices.Sorted(maps.Keys(r.corosync.After)) {
		parts := strings.Split(key, ".") // stats.knet.node2.link0.down_count
		if len(parts) != 5 {
			continue
		}
		node := v.nodeName(strings.TrimPrefix(parts[2], "node"))
		link := strings.TrimPrefix(parts[3], "link")
		if n, err := strconv.Atoi(link); err != nil || !args.wants(n) || slices.Contains(v.absent, node) {
			continue
		}
		before, now := r.corosync.Before[key], r.corosync.After[key]
		look := "corosync-cfgtool -n; corosync-cmapctl -m stats"
		switch {
		case parts[4] == "connected" && now == 0 && node != r.host:
			found = append(found, problem{saw: fmt.Sprintf("corosync is not connected to %s on link %s", node, link), want: "every link connected", look: look, fix: "check UDP 5405 to 5412 on this network"})
		case parts[4] == "down_count" && now > before:
			found = append(found, problem{
				saw:  fmt.Sprintf("corosync lost the connection to %s on link %s %d times during the test", node, link, now-before),
				want: "a link that stays up", look: look, fix: "check for a faulty cable or port, or an overloaded link",
			})
		case parts[4] == "tx_total_errors" && now > before:
			found = append(found, problem{
				saw:  fmt.Sprintf("corosync could not send %d packets to %s on link %s during the test", now-before, node, link),
				want: "no errors", look: look, fix: "check for a faulty cable or port, or an overloaded link",
			})
		}
	}
	return found
}

// nodeName is a node by its id, as the nodes themselves say.
func (v *networkView) nodeName(id string) string {
	number, err := strconv.Atoi(id)
	if err == nil {
		for _, s := range v.states {
			if s.Quorum != nil && s.Quorum.NodeID == number {
				return s.Host
			}
			for _, name := range v.absent {
				if n, listed := s.Conf.Node(name); listed && n.ID == number {
					return name
				}
			}
		}
	}
	return "node " + id
}

func (r report) judgeBonds(args networkCheckArgs) []problem {
	var found []problem
	named := map[string]bool{}
	for _, want := range args.Bonds {
		named[want.Name] = true
		i := slices.IndexFunc(r.bonds, func(b pve.Bond) bool { return b.Name == want.Name })
		if i < 0 {
			found = append(found, problem{saw: "there is no bond " + want.Name, want: "a bond with the mode " + want.Mode, look: "ls /proc/net/bonding", fix: "configure it in /etc/network/interfaces"})
			continue
		}
		found = append(found, want.judge(r.bonds[i], args.MinSpeed)...)
	}
	for _, b := range r.bonds {
		if named[b.Name] {
			continue
		}
		for _, p := range (bondArgs{Name: b.Name, Mode: b.Mode}).judge(b, args.MinSpeed) {
			p.warn = true // nobody has said how it shall be
			found = append(found, p)
		}
	}
	return found
}

func (want bondArgs) judge(b pve.Bond, minSpeed int) []problem {
	var found []problem
	look := "cat /proc/net/bonding/" + b.Name
	add := func(saw, wanted, fix string) {
		found = append(found, problem{saw: b.Name + ": " + saw, want: wanted, look: look, fix: fix})
	}
	if b.Mode != want.Mode {
		add("the mode is "+b.Mode, want.Mode, "change bond-mode in /etc/network/interfaces")
	}
	var names []string
	aggregators := map[int]bool{}
	for _, m := range b.Members {
		names = append(names, m.Name)
		if !m.Up {
			add(m.Name+" has no link", "every member up, for full redundancy", "check its cable and switch port")
			continue
		}
		aggregators[m.Aggregator] = true
		if !m.FullDuplex {
			add(m.Name+" runs in half duplex", "full duplex", "enable autonegotiation of speed and duplex on the card and the switch")
		}
		if m.Speed < minSpeed {
			add(fmt.Sprintf("%s has %d Mbit/s", m.Name, m.Speed), fmt.Sprintf("at least %d Mbit/s", minSpeed), "check its cable and switch port")
			found[len(found)-1].override = permit.Attribute("min_speed").After("a lower ").Then(" in the task")
		}
	}
	if b.Mode == "802.3ad" && len(aggregators) > 1 {
		add("its members are in different aggregators", "one aggregator: the switch must treat the ports as one LACP group", "configure LACP on the switch")
	}
	slices.Sort(names)
	members := slices.Sorted(slices.Values(want.Members))
	switch {
	case len(members) > 0 && !slices.Equal(members, names):
		add("the members are "+strings.Join(names, ", "), strings.Join(members, ", "), "change bond-slaves in /etc/network/interfaces")
	case len(members) == 0 && len(names) < 2:
		add(fmt.Sprintf("%d members", len(names)), "at least two members", "change bond-slaves in /etc/network/interfaces")
	}
	return found
}
