package pve

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
)

// Wanted is a cluster as the inventory wants it.
type Wanted struct {
	Cluster string
	Nodes   []WantedNode
}

// WantedNode is one node of it. No links means that Proxmox takes the address that the node's name stands for.
type WantedNode struct {
	Name       string
	Links      []netip.Addr
	Priorities []int // by link, 0 for none
	ID         int   // 0: the lowest free one
	Votes      int
	// Implied says that the inventory names no links. Links is then only a default for a new member.
	Implied bool
	// Adopted is the number of links that WithMemberLinks has taken from corosync.conf.
	Adopted int
}

// LinkCount is the number of links that the node has, or gets when it joins.
func (n WantedNode) LinkCount() int { return cmp.Or(n.Adopted, len(n.Links), 1) }

// WithMemberLinks gives each member for which the inventory names no links those of corosync.conf. An unused link
// number, and a host name that could not be resolved, have the zero address.
func (w Wanted) WithMemberLinks(states []NodeState) Wanted {
	const highestLink = 7
	members := MembersOf(states, w.Cluster)
	conf := NewestConf(members).Resolved(members...)
	w.Nodes = slices.Clone(w.Nodes)
	for i, n := range w.Nodes {
		have, _ := conf.Node(n.Name)
		if !n.Implied || len(have.Links) == 0 {
			continue
		}
		n.Links, n.Priorities = nil, nil
		n.Adopted = len(have.Links)
		for link := range min(slices.Max(have.LinkNumbers()), highestLink) + 1 {
			address, _ := netip.ParseAddr(have.Links[link])
			n.Links = append(n.Links, address.Unmap())
			n.Priorities = append(n.Priorities, conf.LinkPriorities[link])
		}
		w.Nodes[i] = n
	}
	return w
}

// WantedCluster takes what concerns corosync from an inventory.
func WantedCluster(c *inventory.Cluster, site *inventory.Site) Wanted {
	w := Wanted{Cluster: c.Name}
	for _, name := range c.Nodes {
		if h, ok := site.Host(name); ok {
			w.Nodes = append(w.Nodes, WantedFrom(h))
		}
	}
	return w
}

// WantedFrom takes what concerns corosync from a host. A node without links has one on its address, if that is an
// address and not a name.
func WantedFrom(h inventory.Host) WantedNode {
	n := WantedNode{Name: h.Name, Votes: 1}
	if h.Node != nil {
		n.ID, n.Votes = h.Node.ID, h.Node.Votes
		for _, l := range h.Node.Links {
			n.Links = append(n.Links, l.Address.Unmap())
			n.Priorities = append(n.Priorities, l.Priority)
		}
	}
	if len(n.Links) == 0 {
		n.Implied = true
		if a, err := netip.ParseAddr(h.Address); err == nil {
			n.Links, n.Priorities = []netip.Addr{a.Unmap()}, []int{0}
		}
	}
	return n
}

// Node returns a wanted node.
func (w Wanted) Node(name string) (WantedNode, bool) {
	return lists.Find(w.Nodes, func(n WantedNode) bool { return n.Name == name })
}

// Difference is one setting of a node that is not as wanted.
type Difference struct {
	Node string `json:"node"`
	What string `json:"what"` // "link 1", "votes", "node id", "priority of link 0"
	Want string `json:"want"`
	Have string `json:"have"`
	// Note explains a difference that is only in the files and has never had an effect on the cluster.
	Note string `json:"note,omitempty"`
}

func (d Difference) String() string {
	text := fmt.Sprintf("%s of %s is %s, wanted %s", d.What, d.Node, orNone(d.Have), orNone(d.Want))
	if d.Note != "" {
		text += ": " + d.Note
	}
	return text
}

func orNone(s string) string { return cmp.Or(s, "not set") }

// Drift is how a cluster differs from what is wanted.
type Drift struct {
	Missing     []string     `json:"missing,omitempty"` // wanted and not in the cluster
	Foreign     []string     `json:"foreign,omitempty"` // in the cluster and not wanted
	Differences []Difference `json:"differences,omitempty"`
}

// DifferenceFix is the advice for a member whose settings differ from the inventory.
const DifferenceFix = "a corosync_link task changes links and their priorities. To change votes or a node ID, edit /etc/pve/corosync.conf"

// Findings are the foreign members and the differences. A missing node is judged by ClassifyJoin.
func (d Drift) Findings() (found []Finding) {
	for _, name := range d.Foreign {
		found = append(found, Finding{
			Severity: Warning, Node: name, Check: "inventory", Saw: name + " is a cluster member but is not in the inventory",
			Look: "pvecm nodes", Remedy: "add the node to the inventory, or remove it from the cluster",
		})
	}
	for _, difference := range d.Differences {
		severity := Warning
		if difference.Note != "" {
			severity = Info
		}
		found = append(found, Finding{
			Severity: severity, Node: difference.Node, Check: "inventory", Subject: difference.What, Saw: difference.String(),
			Look: "cat /etc/pve/corosync.conf", Remedy: "correct the site's files, or the cluster: " + DifferenceFix,
		})
	}
	return found
}

// CompareMembership compares a cluster's corosync.conf with what is wanted. Links that are still names after Resolved are not compared.
func CompareMembership(w Wanted, conf *CorosyncConf) Drift {
	var d Drift
	for _, want := range w.Nodes {
		have, ok := conf.Node(want.Name)
		if !ok {
			d.Missing = append(d.Missing, want.Name)
			continue
		}
		d.Differences = append(d.Differences, compareNode(want, have)...)
	}
	for _, name := range conf.Names() {
		if _, ok := w.Node(name); !ok {
			d.Foreign = append(d.Foreign, name)
		}
	}
	d.Differences = append(d.Differences, comparePriorities(w, conf)...)
	return d
}

func compareNode(want WantedNode, have ConfNode) []Difference {
	var out []Difference
	differ := func(what, wanted, got string) {
		if wanted != got {
			out = append(out, Difference{Node: want.Name, What: what, Want: wanted, Have: got})
		}
	}
	if len(want.Links) > 0 && !want.Implied {
		numbers := have.LinkNumbers()
		for i, addr := range want.Links {
			got := have.Links[i]
			if IsLinkName(got) {
				continue
			}
			if a, err := netip.ParseAddr(got); err == nil {
				got = a.Unmap().String()
			}
			differ("link "+strconv.Itoa(i), addr.String(), got)
		}
		for _, n := range numbers {
			if n >= len(want.Links) {
				differ("link "+strconv.Itoa(n), "", have.Links[n])
			}
		}
	}
	differ("votes", strconv.Itoa(want.Votes), strconv.Itoa(have.Votes))
	if want.Votes == 0 && have.DefaultVotes {
		out[len(out)-1].Note = "the node has no quorum_votes in corosync.conf, so corosync gives it one vote; remove votes = 0"
	}
	if want.ID != 0 {
		differ("node id", strconv.Itoa(want.ID), strconv.Itoa(have.ID))
	}
	return out
}

// comparePriorities looks at the first wanted node: a priority is one value per link of the whole cluster.
func comparePriorities(w Wanted, conf *CorosyncConf) []Difference {
	if len(w.Nodes) == 0 || w.Nodes[0].Implied {
		return nil
	}
	var out []Difference
	for i, want := range w.Nodes[0].Priorities {
		if have := conf.LinkPriorities[i]; have != want {
			out = append(out, Difference{
				Node: w.Nodes[0].Name, What: fmt.Sprintf("priority of link %d", i),
				Want: strconv.Itoa(want), Have: strconv.Itoa(have),
			})
		}
	}
	return out
}
