package pve

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
)

// linkView is a link as one end reports it. from and to are the names in the cluster.
type linkView struct {
	PeerLink
	pair     LinkPair
	from, to string
}

// linkViews lists the links that are down or slow.
func linkViews(states []NodeState, conf *CorosyncConf) (all []linkView) {
	for _, s := range states {
		for _, l := range s.Links {
			if l.Connected && l.RTT < WarnRTT { // A cluster has thousands of links.
				continue
			}
			peer := fmt.Sprintf("node %d", l.NodeID)
			if n, member := lists.Find(conf.Nodes, func(n ConfNode) bool { return n.ID == l.NodeID }); member {
				peer = n.Name
			}
			all = append(all, linkView{l, LinkPair{s.Host, HostOf(states, peer), l.Link}, s.Name(), peer})
		}
	}
	return all
}

// links adds a finding for each view of a bad link. Distinct makes one of those that name the same node's link.
func (r *Report) links(states []NodeState, conf *CorosyncConf) {
	views := linkViews(states, conf)
	dead := DeadLinks(conf, lists.Filter(states, func(s NodeState) bool { return CauseOf(r.Lost, s.Name()) == "" }))
	for _, v := range views {
		if !v.Connected {
			r.add(r.downLink(v, dead))
		}
	}
	slow := lists.Filter(views, func(v linkView) bool { return v.Connected && v.RTT >= WarnRTT })
	pairs := lists.Map(slow, func(v linkView) LinkPair { return v.pair })
	for _, v := range slow {
		r.add(v.pair.SlowFinding(pairs, v.RTT, FailRTT))
	}
}

func (r *Report) downLink(v linkView, dead []DeadLink) Finding {
	f := Finding{
		Severity: Warning, Node: v.pair.From, Check: "links", Saw: fmt.Sprintf("link %d to %s is down", v.Link, v.to),
		Degraded: true, Losses: []Loss{{v.pair.From, fmt.Sprintf("%s/%d", v.to, v.Link)}},
		Look: "corosync-cfgtool -n", Remedy: fmt.Sprintf("check the network of link %d and UDP port %d", v.Link, 5405+v.Link),
	}
	f.Follows, f.Brief = r.linkCause(v.from, v.to)
	d, explained := lists.Find(dead, func(d DeadLink) bool {
		return d.Link == v.Link && v.pair.has(d.Node) && slices.ContainsFunc(d.Peers, v.pair.has)
	})
	switch {
	case explained:
		f.Node = d.Node
		f.Fault = d.Problem()
		f.Saw = fmt.Sprintf("link %d to %s is down", d.Link, strings.Join(d.Peers, ", "))
	case CauseOf(r.Lost, v.from) != "":
		f.Fault = LinkProblem(v.pair.From, v.Link)
	default: // the peer is lost, or was not read
		f.Fault = LinkProblem(v.pair.To, v.Link)
		f.Fault.Parts = []checks.Problem{LinkProblem(v.pair.From, v.Link)}
	}
	return f
}
