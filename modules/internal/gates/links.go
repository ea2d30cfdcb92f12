package gates

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
)

const linksLook = "corosync-cfgtool -n"

// links looks at corosync's links between the nodes that stay.
func (f Facts) links(o Options) Verdict {
	const want = "every corosync link connected between the remaining nodes"
	nodes := f.answering(o)
	bad := f.unreportedLinks(nodes)
	// The node's own view tells which end has lost a link.
	nodes = append(nodes, lists.Filter(f.States, func(s pve.NodeState) bool { return s.Host == f.Node && s.Writable })...)
	for _, d := range pve.DeadLinks(f.conf(), nodes) {
		problem := d.Problem()
		d.Peers = lists.Without(d.Peers, f.Node)
		if d.Node != f.Node && len(d.Peers) > 0 {
			bad.add(problem, d.String()).standing = true
		}
	}
	return bad.verdict(Links, "all links are connected", want, linksLook, "check the network of that link")
}

// unreportedLinks are the pairs of nodes of which one says nothing about the other.
func (f Facts) unreportedLinks(nodes []pve.NodeState) (bad faults) {
	conf := f.conf()
	for _, to := range nodes {
		peer, member := conf.Node(to.Name())
		for _, from := range nodes {
			reported := slices.ContainsFunc(from.Links, func(l pve.PeerLink) bool { return l.NodeID == peer.ID })
			reported = reported || from.NotUnderstood.Has("links") // that is a problem of its own
			if member && !reported && from.Host != to.Host {
				bad.add(pve.MembershipProblem(from.Host), from.Host+" reports no links to "+peer.Name)
			}
		}
	}
	return bad
}

// links looks at the links between all nodes, as both ends see them.
func (w well) links() Verdict {
	const want = "every corosync link connected, on every node"
	nodes := append([]pve.NodeState{w.f.ownState()}, w.others()...)
	bad := w.f.unreportedLinks(nodes)
	for _, d := range pve.DeadLinks(w.f.conf(), nodes) {
		bad.add(d.Problem(), d.String()).old = w.wasDead(d)
	}
	return bad.verdict(WellLinks, "all links are connected", want, linksLook, "")
}

// wasDead reports whether the node saw a link down before its drain.
func (w well) wasDead(d pve.DeadLink) bool {
	worked := func(host string) bool {
		peer, _ := w.f.conf().Node(w.f.nameIn(host))
		return !w.o.Before.linkDown(peer.ID, d.Link)
	}
	if d.Node == w.f.Node {
		return !slices.ContainsFunc(d.Peers, worked)
	}
	// If the node's own link was dead, the baseline says nothing about the others.
	ownWorked := slices.ContainsFunc(w.others(), func(s pve.NodeState) bool { return worked(s.Host) })
	return ownWorked && !d.Last && !worked(d.Node)
}
