package cluster

import (
	"context"
	_ "embed"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/pxrun/pxrun/modules/internal/flows"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed corosync_link.md
var corosyncLinkDoc string

type corosyncLinkArgs struct {
	Links         []int         `hcl:"links,optional" doc:"The numbers of the links to manage (default: all)." each_min:"0" each_max:"7" example:"[1]"`
	Remove        bool          `hcl:"remove,optional" default:"false" doc:"Remove links that the inventory lacks."`
	MaxRTT        time.Duration `hcl:"max_rtt,optional" default:"5ms" min:"0s" doc:"Refuse a new link whose round-trip time reaches this limit."`
	Cluster       string        `hcl:"cluster,optional" doc:"The cluster's name, if it differs from the inventory." example:"\"lab\""`
	QuorumTimeout time.Duration `hcl:"quorum_timeout,optional" default:"2m" min:"10s" doc:"How long to wait until all nodes see the change."`
	flows.Override
}

// Traits implements traits.Declarer.
func (*corosyncLinkArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Cluster,
		Rank:      4,
		DependsOn: []string{"network", "node_join"},
	}
}

// Validate checks the name.
func (a *corosyncLinkArgs) Validate() error {
	if a.Cluster != "" && pve.CheckClusterName(a.Cluster) != nil {
		return schema.At("cluster", pve.CheckClusterName(a.Cluster))
	}
	return nil
}

func (a *corosyncLinkArgs) wants(link int) bool {
	return len(a.Links) == 0 || slices.Contains(a.Links, link)
}

type corosyncLinkOut struct {
	Version int      `hcl:"version" doc:"The version of the configuration."`
	Links   []string `hcl:"links" doc:"The links with their addresses, one line each."`
}

func corosyncLink() module.Module {
	return module.Define(module.Spec{
		Name: "corosync_link", Summary: "Add or change corosync links to match the inventory, one at a time", Doc: corosyncLinkDoc, Scope: module.PerCluster, Risk: module.RiskDisruptive,
	}, module.Funcs[corosyncLinkArgs, corosyncLinkOut]{
		Probes: func(t module.Target, _ corosyncLinkArgs) []module.Probe {
			return append(members.Probes(t), flows.Probes(t)...)
		},
		Plan: planLinks,
		Read: func(ctx context.Context, t module.Target, args corosyncLinkArgs) (corosyncLinkOut, error) {
			var out corosyncLinkOut
			if t.Cluster() == nil {
				return out, errNoCluster
			}
			states, err := readPresent(ctx, t, clusterName(t, args.Cluster))
			if err != nil {
				return out, err
			}
			conf := pve.NewestConf(pve.MembersOf(states, clusterName(t, args.Cluster)))
			if conf == nil {
				return out, nil
			}
			out.Version = conf.Version
			for _, n := range conf.LinkNumbers() {
				out.Links = append(out.Links, fmt.Sprintf("link %d: %s", n, strings.Join(addressesOf(conf, n), " ")))
			}
			return out, nil
		},
	})
}

// addressesOf lists the addresses of a link in the order of the nodes' names.
func addressesOf(conf *pve.CorosyncConf, link int) []string {
	var list []string
	for _, name := range conf.Names() {
		n, _ := conf.Node(name)
		list = append(list, n.Links[link])
	}
	return list
}

func planLinks(ctx context.Context, t module.Target, args corosyncLinkArgs) ([]module.Change, error) {
	if t.Cluster() == nil {
		return nil, errNoCluster
	}
	a := attend(readNodes(ctx, t, t.Cluster().Nodes))
	v := viewLinks(t, args, a.present)
	return a.plan(t, v.cluster, func() ([]module.Change, error) { return v.changes(ctx, t) })
}

func (v *linkView) changes(ctx context.Context, t module.Target) ([]module.Change, error) {
	gate := flows.Gate{Name: "change corosync's links", Host: firstMember(v.states, v.cluster), Allowed: v.args.AllowClosed}.Read(ctx, t)
	if v.conf == nil {
		return nil, nil // cluster_create and node_join take the links from the same inventory
	}
	findDownLinks(t, v.conf, v.members)
	work := v.work()
	for _, w := range v.warnings {
		t.Warn("", w)
	}
	if len(work) == 0 && len(v.refusals) == 0 {
		return nil, nil
	}
	if r := leftOut(t, "change corosync's links", t.Cluster().Nodes); r != nil && len(work) > 0 {
		v.refusals = append(v.refusals, r)
	}
	if len(v.refusals) == 0 {
		v.gate(work[0]) // the later ones are looked at when it is their turn
		for _, w := range work {
			v.fits(w)
		}
	}
	if len(v.refusals) == 0 {
		edits, err := v.edits(work[0])
		if err != nil {
			return nil, err
		}
		if err := v.checkNew(ctx, t, edits[0].Text()); err != nil {
			return nil, err
		}
	}
	if len(v.refusals) == 0 {
		if err := v.measure(ctx, t, work); err != nil {
			return nil, err
		}
	}
	if len(v.refusals) > 0 {
		return nil, v.refusals
	}
	changes := make([]module.Change, len(work))
	for i, w := range work {
		changes[i] = v.change(w)
	}
	if err := gate.Check(ctx, t, v.states, 0, changes...); err != nil {
		return nil, err
	}
	return changes, nil
}

// findDownLinks reports each link on which a member does not reach a peer.
func findDownLinks(t module.Target, conf *pve.CorosyncConf, members []pve.NodeState) {
	dead := pve.DeadLinks(conf, members)
	for _, link := range conf.LinkNumbers() {
		if down := lists.Filter(dead, func(d pve.DeadLink) bool { return d.Link == link }); len(down) > 0 {
			t.Output().Found(finding.Finding{
				Subject: fmt.Sprint("corosync's link ", link), State: finding.Unreachable,
				Text: "corosync's " + strings.Join(lists.Map(down, pve.DeadLink.String), "; ") + " (check: corosync-cfgtool -n)",
			})
		}
	}
}

func readLinks(ctx context.Context, t module.Target, args corosyncLinkArgs) (*linkView, error) {
	states, err := readAll(ctx, t, t.Cluster().Nodes)
	if err != nil {
		return nil, err
	}
	return viewLinks(t, args, states), nil
}

func viewLinks(t module.Target, args corosyncLinkArgs, states []pve.NodeState) *linkView {
	v := &linkView{args: args, cluster: clusterName(t, args.Cluster), wanted: pve.WantedCluster(t.Cluster(), t.Site()), states: states}
	v.refusals = refusedReads(states)
	v.members = pve.MembersOf(states, v.cluster)
	v.conf = pve.NewestConf(v.members)
	return v
}

// change makes one piece of work the engine's.
func (v *linkView) change(w linkWork) module.Change {
	host := v.members[0].Host
	c := module.Change{
		ID: fmt.Sprintf("%s/link%d-%s", host, w.edit.Link, w.kind), Host: host, Action: module.Update, Risk: module.RiskDisruptive, Summary: w.summary(),
		Before: w.before, After: w.after, Intent: w.edit,
		Apply: func(ctx context.Context, t module.Target) error { return applyLink(ctx, t, v.args, w) },
	}
	switch w.kind {
	case linkAdd:
		c.Action, c.Risk = module.Create, module.RiskNone
	case linkRemove:
		c.Action = module.Delete
	}
	return c
}

// measure tries the addresses that are new, from every node to every other: whether they answer, how fast, and whether
// whole packets get through.
func (v *linkView) measure(ctx context.Context, t module.Target, work []linkWork) error {
	probes := reach.LinkProbes(v.members, func(i int) []netip.Addr {
		var links []netip.Addr
		for _, w := range work {
			if a, err := netip.ParseAddr(w.edit.Addrs[v.members[i].Hostname]); err == nil && w.kind != linkPriority {
				links = append(links, make([]netip.Addr, max(w.edit.Link+1-len(links), 0))...)
				links[w.edit.Link] = a
			}
		}
		return links
	})
	found, err := measure(ctx, t, probes, pve.WarnRTT, v.args.MaxRTT)
	for _, f := range found {
		if f.Severity == pve.Critical {
			v.refusals = append(v.refusals, refusalOf(linkGate, f))
		} else {
			t.Warn(f.Node, f.Saw)
		}
	}
	return err
}
