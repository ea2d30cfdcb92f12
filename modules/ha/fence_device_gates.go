package ha

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// cutRefusals are the reasons to leave a node its power: what the cluster, Ceph and the guests on it would lose.
func (d device) cutRefusals(ctx context.Context, t module.Target, whose identity) module.Refusals {
	var refusals module.Refusals
	for _, one := range []*module.Refusal{d.unproved(whose), d.guestsRefuse(ctx, t)} {
		if one != nil {
			refusals = append(refusals, one)
		}
	}
	return slices.Concat(refusals, d.clusterRefuses(ctx, t), d.bootRefuses(ctx, t))
}

// bootRefuses checks the next boot of a node that can tell. One that cannot is what the power is cut for.
func (d device) bootRefuses(ctx context.Context, t module.Target) module.Refusals {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var next boot.State
	conn, err := t.Conn(ctx, d.node)
	if err == nil {
		next, err = boot.AskWith(ctx, conn, gates.BootProbe(t))
	}
	if err != nil {
		t.Warn(d.node, "cannot check whether the node will boot again: "+err.Error())
		return nil
	}
	return gates.JudgeBoot(t, d.node, next, nil, boot.Ahead{})
}

// unproved refuses to cut the power by a controller that may be another machine's.
func (d device) unproved(whose identity) *module.Refusal {
	if whose.proved || d.args.Unproved == "accept" {
		return nil
	}
	return module.WithOverride(&module.Refusal{
		Host: d.node, Gate: "cut the power of " + d.node, Saw: fmt.Sprintf("cannot verify that the BMC at %s belongs to the node: %s", d.args.Address, whose.saw),
		Want: "a BMC address that the node itself confirms", Look: fmt.Sprintf("on %s: ipmitool lan print", d.node),
		Fix: "resolve that error",
	}, permit.Set("unproved", "accept").Then(" if you are sure of the address"))
}

// clusterRefuses keeps the power on where the cluster would lose its quorum with the node, or Ceph its data. A node that counts
// no more, or a cluster that has lost its quorum already, loses no quorum.
func (d device) clusterRefuses(ctx context.Context, t module.Target) module.Refusals {
	if t.Cluster() == nil {
		return nil
	}
	var refusals module.Refusals
	states := pve.ReadCluster(ctx, t.Cluster().Nodes, pve.Options{Brief: true}, t.Conn)
	b := votesOf(states, t.Cluster().Name)
	if rest := failure.VotesWithout(b, failure.Loss{Nodes: []string{d.node}}); b.Quorate() && !rest.Holds() {
		refusals = append(refusals, &module.Refusal{
			Host: d.node, Gate: "cut the power of " + d.node, Saw: fmt.Sprintf("without the node, %d of %d votes remain, but %d are needed", rest.Left, b.Expected(),
				rest.Needed),
			Want: "quorum without the node", Look: "pvecm status", Fix: "bring the other nodes back first",
		})
	}
	refusals = append(refusals, refuseLostServers(ctx, t, d.node, "cut the power of "+d.node, states)...)
	for _, s := range pve.MembersOf(states, t.Cluster().Name) {
		if s.Host == d.node || !s.Writable {
			continue
		}
		if refusal := cephBears(ctx, t, s.Host, d.node); refusal != nil {
			refusals = append(refusals, refusal)
		}
		break
	}
	return refusals
}

// guestsRefuse keeps the power on while guests run on the node, or while that cannot be known.
func (d device) guestsRefuse(ctx context.Context, t module.Target) *module.Refusal {
	if d.args.Guests == "lose" {
		return nil
	}
	refusal := module.WithOverride(&module.Refusal{
		Host: d.node, Gate: "cut the power of " + d.node, Want: "a node on which no guest runs",
		Look: "qm list; pct list", Fix: "migrate the guests to another node",
	}, permit.Set("guests", "lose"))
	w, err := look(ctx, t)
	if err != nil {
		refusal.Saw = "cannot determine whether guests are running on the node: " + err.Error()
		return refusal
	}
	running := lists.Map(w.mayRunOn(d.node), func(g ha.Guest) string { return g.SID })
	if len(running) == 0 {
		return nil
	}
	slices.Sort(running)
	refusal.Saw = "guests are or may be running on the node: " + names(running)
	return refusal
}
