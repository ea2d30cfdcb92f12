package pve

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
)

// DeadLink is a corosync link that a node has lost. Nodes have their names in the inventory.
type DeadLink struct {
	Node  string
	Link  int
	Peers []string
	// Last says that no link is left to one of the peers.
	Last bool
}

func (d DeadLink) String() string {
	return fmt.Sprintf("link %d from %s to %s is down", d.Link, d.Node, strings.Join(d.Peers, ", "))
}

// LinkProblem is a node's dead link. Prefer DeadLinks, which finds the node.
func LinkProblem(node string, link int) checks.Problem {
	return checks.Problem{Check: "links", Node: node, Subject: strconv.Itoa(link)}
}

// MTUProblem is a link that does not carry packets of its interface's size.
func MTUProblem(node string, link int) checks.Problem {
	return checks.Problem{Check: "mtu", Node: node, Subject: strconv.Itoa(link)}
}

// LinkSetupProblem is a fault in the number or the addresses of a node's links.
func LinkSetupProblem(node, fault string) checks.Problem {
	return checks.Problem{Check: "link_setup", Node: node, Subject: fault}
}

// Problem is also accepted by the names of all the peers, since their faults would look the same.
func (d DeadLink) Problem() checks.Problem {
	p := LinkProblem(d.Node, d.Link)
	others := lists.Map(d.Peers, func(peer string) checks.Problem { return LinkProblem(peer, d.Link) })
	switch {
	case d.Last:
		p.Level = Worse
	case len(others) == 1:
		p.Causes = others
	default:
		p.Parts = others
	}
	return p
}

// DeadLinks explains the links that are down between the given nodes by as few nodes as it can. Links to other nodes,
// and to those that did not answer, are left out.
func DeadLinks(conf *CorosyncConf, states []NodeState) (all []DeadLink) {
	if conf == nil {
		return nil
	}
	states = lists.Filter(states, func(s NodeState) bool { return s.Err == nil })
	for _, link := range downLinkNumbers(states) {
		left := slices.Clone(states)
		// Of two ends that explain as much, the one whose interface is down comes first.
		slices.SortStableFunc(left, func(a, b NodeState) int { return cmp.Compare(a.carriers(link), b.carriers(link)) })
		for {
			candidates := lists.Map(left, func(s NodeState) DeadLink { return s.deadLink(conf, link, left) })
			worst := slices.MaxFunc(candidates, func(a, b DeadLink) int { return len(a.Peers) - len(b.Peers) })
			if len(worst.Peers) == 0 {
				break
			}
			all = append(all, worst)
			left = slices.DeleteFunc(left, func(s NodeState) bool { return s.Host == worst.Node })
		}
	}
	return all
}

func downLinkNumbers(states []NodeState) (numbers []int) {
	for _, s := range states {
		for _, l := range s.Links {
			if !l.Connected {
				numbers = lists.AppendNew(numbers, l.Link)
			}
		}
	}
	slices.Sort(numbers)
	return numbers
}

// carriers is 1 if the node has a link's address on an interface that is up, else 0.
func (s NodeState) carriers(link int) int {
	local := lists.First(s.Links, func(l PeerLink) bool { return l.Link == link }).Local
	address, _ := netip.ParseAddr(local) // what is no address is on no interface
	if iface, found := InterfaceOf(s.Interfaces, address); found && iface.Up {
		return 1
	}
	return 0
}

func (s NodeState) deadLink(conf *CorosyncConf, link int, peers []NodeState) DeadLink {
	d := DeadLink{Node: s.Host, Link: link}
	for _, peer := range peers {
		between := slices.Concat(s.linksTo(conf, peer), peer.linksTo(conf, s))
		down := slices.ContainsFunc(between, func(l PeerLink) bool { return l.Link == link && !l.Connected })
		if down && peer.Host != s.Host {
			d.Peers = append(d.Peers, peer.Host)
			d.Last = d.Last || !slices.ContainsFunc(between, func(l PeerLink) bool { return l.Link != link && l.Connected })
		}
	}
	return d
}

func (s NodeState) linksTo(conf *CorosyncConf, peer NodeState) []PeerLink {
	n, member := conf.Node(peer.Name())
	return lists.Filter(s.Links, func(l PeerLink) bool { return member && l.NodeID == n.ID })
}

// LinkPair is a link between two nodes, as From has measured it.
type LinkPair struct {
	From, To string
	Link     int
}

func (p LinkPair) String() string { return fmt.Sprintf("link %d from %s to %s", p.Link, p.From, p.To) }

func (p LinkPair) has(node string) bool { return p.From == node || p.To == node }

// Problem names a bad pair after the end that is in more of the pairs with the same fault.
func (p LinkPair) Problem(alike []LinkPair, name func(node string, link int) checks.Problem) checks.Problem {
	pairsOf := func(node string) int {
		return len(lists.Filter(alike, func(other LinkPair) bool { return other.Link == p.Link && other.has(node) }))
	}
	ends := []string{p.From, p.To}
	slices.SortFunc(ends, func(a, b string) int { return cmp.Or(pairsOf(b)-pairsOf(a), cmp.Compare(a, b)) })
	problem := name(ends[0], p.Link)
	problem.Parts = []checks.Problem{name(ends[1], p.Link)}
	return problem
}

// SlowProblem is Problem for a long round trip. Accepting a very slow link also accepts a slow one.
func (p LinkPair) SlowProblem(alike []LinkPair, rtt time.Duration) checks.Problem {
	return p.Problem(alike, func(node string, link int) checks.Problem {
		verySlow := LinkProblem(node, link)
		verySlow.Subject += ":very_slow"
		if rtt >= FailRTT {
			return verySlow
		}
		slow := LinkProblem(node, link)
		slow.Subject += ":slow"
		slow.Causes = []checks.Problem{verySlow}
		return slow
	})
}

// SlowFinding describes a long round trip, which is critical from the given limit on.
func (p LinkPair) SlowFinding(alike []LinkPair, rtt, critical time.Duration) Finding {
	f := Finding{
		Severity: Warning, Node: p.From, Check: "links", Fault: p.SlowProblem(alike, rtt),
		Saw: fmt.Sprintf("%s has a round-trip time of %s", p, rtt), Want: "less than " + critical.String() + " round trip",
		Look: "corosync-cmapctl -m stats", Remedy: "give corosync a dedicated network with the latency of a LAN",
	}
	if rtt >= critical {
		f.Severity = Critical
	}
	return f
}
