package cluster

import (
	"context"
	_ "embed"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/resilience"
)

//go:embed node_remove.md
var nodeRemoveDoc string

type nodeRemoveArgs struct {
	Node          string        `hcl:"node" doc:"The node's name. It need not be in the inventory." example:"\"pve4\""`
	Confirm       string        `hcl:"confirm" doc:"The node's name again, to confirm that it stays off forever." example:"\"pve4\""`
	Clean         bool          `hcl:"clean,optional" default:"false" doc:"Also delete the references to the node."`
	Cluster       string        `hcl:"cluster,optional" doc:"The cluster's name, if it differs from the inventory." example:"\"lab\""`
	QuorumTimeout time.Duration `hcl:"quorum_timeout,optional" default:"2m" min:"10s" doc:"How long to wait until all nodes see the change."`
	Reused        []netip.Addr  `hcl:"reused_addresses,optional" doc:"Former addresses that another machine now uses. pxrun does not probe them." example:"[\"192.0.2.14\"]"`
	AbandonOSDs   []int         `hcl:"abandon_osds,optional" doc:"IDs of OSDs to give up, although Ceph may need their data." example:"[3]"`
	Allow         []string      `hcl:"allow,optional" oneof:"ceph_unknown" doc:"Continue although Ceph does not respond."`
	Fence         *removeFence  `hcl:"fence,block" doc:"The BMC, which must report that the power is off."`
}

// Traits implements traits.Declarer.
func (*nodeRemoveArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Cluster, Rank: 3, Effects: forecast.Leaves, NeedsEveryNode: true}
}

// Validate checks the name, which is asked for twice.
func (a *nodeRemoveArgs) Validate() error {
	switch {
	case pve.CheckNodeName(a.Node) != nil:
		return schema.At("node", pve.CheckNodeName(a.Node))
	case a.Confirm != a.Node:
		return schema.At("confirm", fmt.Errorf("set confirm = %q to confirm that %s is permanently off", a.Node, a.Node))
	case a.Cluster != "" && pve.CheckClusterName(a.Cluster) != nil:
		return schema.At("cluster", pve.CheckClusterName(a.Cluster))
	}
	return a.Fence.check()
}

type nodeRemoveOut struct {
	Members   []string `hcl:"members" doc:"The nodes that are in the cluster."`
	Leftovers []string `hcl:"leftovers" doc:"Remaining references to the node."`
}

func nodeRemove() module.Module {
	return module.Define(module.Spec{
		Name: "node_remove", Summary: "Remove a permanently powered-off node and its leftovers from the cluster", Doc: nodeRemoveDoc, Scope: module.PerCluster, Risk: module.RiskDestructive,
		Purpose: module.Procedure,
	}, module.Funcs[nodeRemoveArgs, nodeRemoveOut]{
		Probes: func(t module.Target, a nodeRemoveArgs) []module.Probe {
			return slices.DeleteFunc(members.Probes(t), func(p module.Probe) bool { return p.Host == a.Node })
		},
		Plan: resilience.Reviewed(planRemove),
		Read: readRemove,
	})
}

// remaining reads the nodes that stay.
func remaining(ctx context.Context, t module.Target, node string) []pve.NodeState {
	hosts := slices.DeleteFunc(slices.Clone(t.Cluster().Nodes), func(name string) bool { return name == node })
	return pve.ReadCluster(ctx, hosts, pve.Options{}, t.Conn)
}

func readRemove(ctx context.Context, t module.Target, args nodeRemoveArgs) (nodeRemoveOut, error) {
	var out nodeRemoveOut
	if t.Cluster() == nil {
		return out, errNoCluster
	}
	v := viewRemoval(args, clusterName(t, args.Cluster), remaining(ctx, t, args.Node))
	out.Members = v.conf.Names()
	if actor, ok := v.actor(); ok {
		left, err := readLeftovers(ctx, t, actor.Host, args.Node, v.addrs)
		if err != nil {
			return out, err
		}
		inCeph, _ := v.inCeph(ctx, t) // its refusal is for the plan
		for _, l := range append(left, inCeph...) {
			out.Leftovers = append(out.Leftovers, l.Saw)
		}
	}
	return out, nil
}

func readLeftovers(ctx context.Context, t module.Target, from, node string, addrs []string) ([]pve.Leftover, error) {
	probe := pve.LeftoversProbe
	probe.Argv = []string{node}
	r, err := members.Try(ctx, t, from, probe)
	if err != nil {
		return nil, fmt.Errorf("%s: cannot check for remaining references to %s: %w", from, node, err)
	}
	return pve.ParseLeftovers(node, addrs, r)
}

func planRemove(ctx context.Context, t module.Target, args nodeRemoveArgs) ([]module.Change, error) {
	if t.Cluster() == nil {
		return nil, errNoCluster
	}
	states := remaining(ctx, t, args.Node)
	v := viewRemoval(args, clusterName(t, args.Cluster), states)
	v.byInventory(t)
	if err := v.unreachable(states); err != nil {
		return nil, err
	}
	if v.conf == nil {
		if _, why := growth(t, nil); why != "" {
			return nil, nil // a cluster that is being made has no node to lose
		}
		return nil, module.Refusals{{Gate: "remove " + args.Node, Saw: fmt.Sprintf("no other node is a member of a cluster named %q", v.cluster),
			Want: "a cluster", Look: "pvecm status"}}
	}
	actor, ok := v.actor()
	if v.listed {
		if ok {
			if err := v.lookForLife(ctx, t, actor.Host); err != nil {
				return nil, err
			}
		}
		if refusals := v.gate(); len(refusals) > 0 {
			return nil, refusals
		}
	}
	if !ok {
		return nil, v.gate()
	}
	left, err := readLeftovers(ctx, t, actor.Host, args.Node, v.addrs)
	if err != nil {
		return nil, err
	}
	inCeph, refusal := v.inCeph(ctx, t)
	if refusal != nil {
		return nil, module.Refusals{refusal}
	}
	if v.listed {
		site, err := v.guestsOn(ctx, t, actor.Host)
		if err != nil {
			return nil, err
		}
		copies{removal: v, t: t, site: site}.warnOfDead(ctx)
		v.allGuests = site.Guests
	}
	v.left = slices.Concat(left, inCeph)
	changes := v.changes(actor.Host)
	staying := slices.DeleteFunc(slices.Clone(t.Cluster().Nodes), func(name string) bool { return name == args.Node })
	if r := leftOut(t, "remove "+args.Node, staying); r != nil && len(changes) > 0 {
		return nil, module.Refusals{r}
	}
	for _, w := range v.warn(t.Cluster().Nodes) {
		t.Warn("", w)
	}
	return changes, nil
}

// byInventory adds the address by which the inventory reaches the node: one that lost its cluster may still answer there.
// Addresses that stand for another machine, such as one that forwards a port, say nothing about it.
func (v *removal) byInventory(t module.Target) {
	h, known := t.Site().Host(v.args.Node)
	forwarded := h.SSH.Port != 0 && h.SSH.Port != 22
	if !known || forwarded {
		return
	}
	if a, err := netip.ParseAddr(h.Address); err == nil && !a.IsLoopback() {
		v.addrs = lists.AppendNew(v.addrs, a.String())
	}
}

// changes are the engine's: the node, the QDevice, and what is to be cleaned away.
func (v *removal) changes(actor string) []module.Change {
	var changes []module.Change
	device := &deviceRun{cluster: v.cluster, timeout: v.args.QuorumTimeout, gone: v.args.Node}
	node := v.args.Node
	if v.listed {
		changes = append(changes, module.Change{
			ID: actor + "/" + removing + node, Host: actor, Action: module.Delete, Risk: module.RiskDestructive, Summary: fmt.Sprintf("remove %s from cluster %q", node, v.cluster),
			Final:  v.replicaLoss(),
			Intent: forecast.Several{members.Removal(node), resilience.Edit(func(l *resilience.Layout) { l.RemoveNode(node) })},
			Before: map[string]any{"members": v.conf.Names(), "expected_votes": v.ballot(v.conf.Names()).Expected()},
			After:  map[string]any{"members": v.others(), "expected_votes": v.ballot(v.others()).Expected()},
			Apply:  func(ctx context.Context, t module.Target) error { return v.remove(ctx, t, device) },
		})
	}
	for _, s := range v.deviceSteps(actor) {
		c := s.change(device, qdeviceArgs{})
		if s.kind == stepDeviceOff {
			c.Summary = fmt.Sprintf("remove the QDevice %s while all nodes are online", s.device)
			if len(v.others())%2 == 0 {
				c.Undo = undoDeviceOff(s.host, s.device)
			}
		}
		changes = append(changes, c)
	}
	if v.args.Clean {
		for _, l := range v.left {
			if l.Keep == "" {
				changes = append(changes, v.cleaning(actor, l))
			}
		}
	}
	return changes
}

// warn says what is left to people.
func (v *removal) warn(inventory []string) []string {
	var warnings []string
	node := v.args.Node
	if silent := v.unproved(); v.listed && silent != "" {
		warnings = append(warnings, silent)
	}
	if slices.Contains(inventory, node) {
		warnings = append(warnings, node+" is still in the inventory: remove it there, otherwise a node_join task will add the node to the cluster again")
	}
	for _, name := range v.others() {
		if !v.online(name) {
			warnings = append(warnings, name+" is offline too: it receives the new configuration when it is back online")
		}
	}
	if v.conf.Device != nil && len(v.others())%2 != 0 {
		warnings = append(warnings, fmt.Sprintf("with %d nodes the QDevice %s is not set up again: Proxmox VE supports a QDevice only with an even number of nodes",
			len(v.others()), v.conf.Device.Host))
	}
	for _, l := range v.left {
		switch {
		case l.Keep != "":
			warnings = append(warnings, "left behind: "+l.Saw+"; "+l.Keep)
		case !v.args.Clean:
			warnings = append(warnings, "left behind: "+l.Saw+"; clean = true removes it")
		}
	}
	return warnings
}
