package cluster

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
)

// linkKind is what is done to a link.
type linkKind string

const (
	linkAdd      linkKind = "add"
	linkChange   linkKind = "change"
	linkPriority linkKind = "priority"
	linkRemove   linkKind = "remove"
)

// linkWork is one link that is to be different.
type linkWork struct {
	kind          linkKind
	edit          pve.LinkEdit
	before, after map[string]any
}

func (w linkWork) summary() string {
	switch w.kind {
	case linkAdd:
		return fmt.Sprintf("add link %d to corosync", w.edit.Link)
	case linkRemove:
		return fmt.Sprintf("remove link %d from corosync", w.edit.Link)
	case linkPriority:
		return fmt.Sprintf("set the priority of corosync's link %d", w.edit.Link)
	}
	return fmt.Sprintf("change the addresses of corosync's link %d", w.edit.Link)
}

// linkView is what planning the links sees, and decides on without any I/O.
type linkView struct {
	args    corosyncLinkArgs
	cluster string
	wanted  pve.Wanted
	states  []pve.NodeState
	members []pve.NodeState
	conf    *pve.CorosyncConf // the newest; nil without a cluster

	warnings []string
	refusals module.Refusals
}

const linkGate = "change corosync's links"

func (v *linkView) refuse(host, saw, want, look, fix string) {
	v.refusals = append(v.refusals, &module.Refusal{Host: host, Gate: linkGate, Saw: saw, Want: want, Look: look, Fix: fix})
}

// work compares the links of the inventory with those of the cluster. What makes the cluster safer comes first.
func (v *linkView) work() []linkWork {
	wanted := v.wantedLinks()
	if len(v.refusals) > 0 {
		return nil
	}
	var work []linkWork
	have := v.conf.LinkNumbers()
	for n, want := range wanted {
		if !v.args.wants(n) {
			continue
		}
		shown := func(addrs map[string]string, priority int) map[string]any {
			m := map[string]any{"priority": priority}
			for name, a := range addrs {
				m[name] = a
			}
			return m
		}
		old := v.haveLink(n)
		w := linkWork{edit: want, after: shown(want.Addrs, want.Priority)}
		if !slices.Contains(have, n) {
			w.kind = linkAdd
			work = append(work, w)
			continue
		}
		w.before = shown(old.Addrs, old.Priority)
		switch {
		case v.moves(want):
			w.kind = linkChange
			if n == 0 && len(v.conf.Nodes) > 2 {
				// corosync 3.1.10, exec/totemconfig.c: token_coefficient is multiplied by the members of link 0.
				v.warnings = append(v.warnings, "while link 0 is removed, corosync may use the shorter token timeout of a two-node cluster: apply this change when the load is low")
			}
			w.after["steps"] = "remove the link on all nodes, then add it again"
		case old.Priority != want.Priority:
			w.kind, w.edit.Addrs, w.after = linkPriority, old.Addrs, shown(old.Addrs, want.Priority) // names stay names
		default:
			continue
		}
		work = append(work, w)
	}
	for _, n := range have {
		if _, is := wanted[n]; is || !v.args.wants(n) {
			continue
		}
		if !v.args.Remove {
			v.warnings = append(v.warnings, fmt.Sprintf("link %d is in the cluster but not in the inventory; to remove the link, set remove = true", n))
			continue
		}
		work = append(work, linkWork{kind: linkRemove, edit: pve.LinkEdit{Link: n}, before: map[string]any{"addresses": addressesOf(v.conf, n)}})
	}
	rank := map[linkKind]int{linkAdd: 0, linkChange: 1, linkPriority: 2, linkRemove: 3}
	slices.SortStableFunc(work, func(a, b linkWork) int {
		return cmp.Or(rank[a.kind]-rank[b.kind], a.edit.Link-b.edit.Link)
	})
	return work
}

// wantedLinks are the links of the inventory for the nodes that are members, by number.
func (v *linkView) wantedLinks() map[int]pve.LinkEdit {
	links := map[int]pve.LinkEdit{}
	count := -1
	for _, name := range v.conf.Names() {
		want, ok := v.wanted.Node(name)
		if !ok {
			v.refuse("", name+" is a cluster member but is not in the inventory",
				"every member in the inventory: a link needs an address on each node", "pvecm nodes", "add "+name+" to the inventory")
			return nil
		}
		if count >= 0 && len(want.Links) != count {
			v.refuse(name, fmt.Sprintf("the number of links in the inventory is %d for this node, but %d for %s", len(want.Links), count, v.conf.Names()[0]),
				"the same number of links on every node", "", "correct the links in the inventory")
			return nil
		}
		count = len(want.Links)
		for i, a := range want.Links {
			l, known := links[i]
			if !known {
				l = pve.LinkEdit{Link: i, Addrs: map[string]string{}, Priority: want.Priorities[i]}
			}
			if l.Priority != want.Priorities[i] {
				v.refuse(name, fmt.Sprintf("this node sets priority %d for link %d, but another node sets %d", want.Priorities[i], i, l.Priority),
					"the same link priority on all nodes", "", "correct the links in the inventory")
				return nil
			}
			l.Addrs[name] = a.String()
			links[i] = l
		}
	}
	if count == 0 {
		v.refuse("", "the inventory has no links", "an address for each link", "", "set links in the inventory")
	}
	return links
}

// haveLink is a link as the cluster has it.
func (v *linkView) haveLink(n int) pve.LinkEdit {
	l := pve.LinkEdit{Link: n, Addrs: map[string]string{}, Priority: v.conf.LinkPriorities[n]}
	for _, node := range v.conf.Nodes {
		l.Addrs[node.Name] = node.Links[n]
	}
	return l
}

// moves reports whether a link needs other addresses: in the file, or in a corosync that has rejected the file.
func (v *linkView) moves(want pve.LinkEdit) bool {
	moves := false
	for _, n := range v.conf.Resolved(v.members...).Nodes {
		have := n.Links[want.Link]
		if pve.IsLinkName(have) {
			v.warnings = append(v.warnings, fmt.Sprintf("link %d of %s is not compared with the inventory: "+
				"pxrun cannot get the IP address of %q from corosync", want.Link, n.Name, have))
		}
		moves = moves || have == "" || pve.AddressesDiffer(have, want.Addrs[n.Name])
	}
	return moves || slices.ContainsFunc(v.members, func(m pve.NodeState) bool {
		return slices.ContainsFunc(m.StaleLinks(v.conf), func(l pve.StaleLink) bool { return l.Link == want.Link })
	})
}

// edits are the configurations that are put in force for a piece of work, in order.
func (v *linkView) edits(w linkWork) ([]*pve.CorosyncConf, error) {
	if w.kind == linkChange {
		return v.conf.MoveLink(w.edit)
	}
	next, err := v.conf.WithLink(w.edit)
	return []*pve.CorosyncConf{next}, err
}

// gate refuses to touch a link unless the cluster is whole, of one mind, and held together by its other links: one link is
// changed at a time, and while it changes the others carry all (reference §3.1, §14).
func (v *linkView) gate(w linkWork) {
	v.refusals = append(v.refusals, deviceGates(linkGate, v.members, v.conf)...)
	if len(v.refusals) > 0 {
		return
	}
	if transport := v.conf.Root.Sub("totem").Get("transport"); transport != "" && transport != "knet" {
		v.refuse("", "corosync's transport is "+transport, "knet, whose links can be changed while corosync is running", "grep transport /etc/pve/corosync.conf", "")
	}
	others := slices.DeleteFunc(v.conf.LinkNumbers(), func(n int) bool { return n == w.edit.Link })
	if len(others) == 0 {
		v.refuse("", fmt.Sprintf("link %d is the only link", w.edit.Link), "another link that carries the cluster traffic during the change",
			"corosync-cfgtool -n", "add a second link first, in a separate run")
		return
	}
	for _, m := range v.members {
		if why := m.Missing("links", "stats", "addr"); why != "" || m.Quorum == nil {
			v.refuse(m.Host, cmp.Or(why, "corosync does not respond"), "a member that responds", "corosync-cfgtool -n", "")
			continue
		}
		for _, l := range m.StaleLinks(v.conf) {
			if l.Link != w.edit.Link || w.kind == linkAdd {
				v.refuse(m.Host, l.Saw+", which differs from corosync.conf",
					"active links that match corosync.conf, because corosync may otherwise reject the next change too", "corosync-cfgtool -n; journalctl -u corosync",
					fmt.Sprintf("apply the task with links = [%d] first; if that is refused too, write the addresses that corosync uses now back into corosync.conf", l.Link))
			}
		}
		for _, problem := range unconnected(m, v.conf, others) {
			v.refuse(m.Host, problem, "every other link connected to every node", "corosync-cfgtool -n", "fix that link first")
		}
	}
}

// unconnected are the links of a member that are not up, among some, to any other node of a configuration.
func unconnected(m pve.NodeState, conf *pve.CorosyncConf, links []int) []string {
	var problems []string
	for _, peer := range conf.Nodes {
		if peer.Name == m.Hostname {
			continue
		}
		for _, n := range links {
			i := slices.IndexFunc(m.Links, func(l pve.PeerLink) bool { return l.NodeID == peer.ID && l.Link == n })
			if i < 0 || !m.Links[i].Connected {
				problems = append(problems, fmt.Sprintf("link %d to %s is not connected", n, peer.Name))
			}
		}
	}
	return problems
}

// fits refuses addresses that corosync could not use: it takes them all the same, and the link never comes up.
func (v *linkView) fits(w linkWork) {
	resolved := v.conf.Resolved(v.members...)
	for _, m := range v.members {
		text, is := w.edit.Addrs[m.Hostname]
		if !is || w.kind == linkPriority {
			continue
		}
		a, err := netip.ParseAddr(text)
		if err != nil {
			v.refuse(m.Host, fmt.Sprintf("%q is not a valid address", text), "an IP address", "", "correct the links in the inventory")
			continue
		}
		v.refusals = append(v.refusals, linkAddressFindings(m, w.edit.Link, a, true).refusals(linkGate)...)
		for _, n := range resolved.Nodes {
			for link, used := range n.Links {
				if other, err := netip.ParseAddr(used); err == nil && other.Unmap() == a && (link != w.edit.Link || n.Name != m.Hostname) {
					v.refuse(m.Host, fmt.Sprintf("%s of link %d is already used by %s on link %d", a, w.edit.Link, n.Name, link),
						"a unique address for every link of every node", "cat /etc/pve/corosync.conf", "correct the links in the inventory")
				}
			}
		}
	}
}

// settledLinks says what is missing until all members run a configuration and are connected by each of its links.
func settledLinks(members []pve.NodeState, conf *pve.CorosyncConf) []string {
	var missing []string
	for _, m := range members {
		missing = append(missing, m.LacksToRun(conf)...)
		if m.Conf == nil || m.Conf.Version != conf.Version {
			continue // its links are those of another configuration
		}
		for _, problem := range unconnected(m, conf, conf.LinkNumbers()) {
			missing = append(missing, m.Host+": "+problem)
		}
		for _, l := range m.StaleLinks(conf) {
			missing = append(missing, m.Host+": "+l.Saw)
		}
	}
	return missing
}
