package ha

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// refuseLostServers refuses to cut a node off while the others depend on it or its guests. A node that has left the cluster
// may always be fenced.
func refuseLostServers(ctx context.Context, t module.Target, node, gate string, states []pve.NodeState) module.Refusals {
	witnesses := lists.Filter(states, func(s pve.NodeState) bool { return s.Host != node && s.Writable && s.Members.Online(node) })
	if len(witnesses) == 0 {
		return nil
	}
	reachable := lists.Filter(states, func(s pve.NodeState) bool { return s.Err == nil })
	servers, err := moves.ReadServers(ctx, t, witnesses[0].Host, lists.Map(reachable, func(s pve.NodeState) string { return s.Host }))
	if err != nil {
		return module.Refusals{accept.Named(&module.Refusal{
			Host: node, Gate: gate, Saw: err.Error(), Want: "the list of guests that the cluster depends on",
			Look: "pxrun status", Fix: "plan again when the other nodes are reachable",
		}, checks.Problem{Check: "unverified", Node: node, Subject: infra.Check})}
	}
	for _, s := range states { // An unreachable node was not asked, but it may still run guests.
		if servers.Coverage[s.Host] == infra.NotAsked {
			servers.Coverage[s.Host] = infra.Silent
		}
	}
	gates.MarkMissingNodes(t, servers.Coverage)
	outage := servers.Without(node, func(guest.Guest) infra.Fate { return infra.Dies })
	outage = servers.WithNodeDown(outage, node, func(g guest.Guest) string {
		if servers.RunsOn(g) == node && g.ByHA() { // HA would try to start it without its disks
			return lists.First(witnesses, func(s pve.NodeState) bool { return servers.NeedsNode(g, s.Host, node) }).Host
		}
		return servers.RunsOn(g)
	})
	outage = servers.WithPossibleNodeClients(outage, node, servers.RunsOn) // this covers the clients of the node's guests
	var refusals module.Refusals
	for _, h := range outage.Harms {
		if h.Server.ID != 0 {
			h.Fix = "migrate " + h.Server.String() + " to another node first"
		} else if len(h.Clients) > 0 {
			h.Fix = "move the clients' data to a storage that " + node + " does not serve, or shut the clients down first"
		}
		refusals = append(refusals, accept.RefuseProblem(t, accept.PolicyOf(t), h.Problem, h.Refusal(node, gate))...)
	}
	ballot := votesOf(states, t.Cluster().Name)
	withDevice := failure.VotesWithout(ballot, failure.Loss{Nodes: []string{node}})
	rest := failure.VotesWithout(ballot, failure.Loss{Nodes: []string{node}, QDevice: outage.Arbiter != ""})
	if withDevice.Holds() && !rest.Holds() {
		refusals = append(refusals, accept.Named(&module.Refusal{
			Host: node, Gate: gate, Want: "quorum without the node", Look: "pvecm status", Fix: "migrate that guest to another node first",
			Saw: fmt.Sprintf("the QDevice goes down with %s, so %d of %d votes remain, but %d are needed",
				outage.Arbiter, rest.Left, ballot.Expected(), rest.Needed),
		}, rolling.VotesProblem(node)))
	}
	return append(refusals, askBeforeCut(ctx, t, node, gate, servers.RunningOn(node))...)
}

// askBeforeCut asks the other clusters, and looks for installations. It does not wait: a hung one may be why the power is cut.
func askBeforeCut(ctx context.Context, t module.Target, node, gate string, running []guest.Guest) module.Refusals {
	q := gates.AboutHost(t, node)
	q.Stay = lists.Map(running, guest.Guest.SID)
	if !t.Performing() {
		return q.Look(ctx).Refusals(t, node, gate)
	}
	left, _, _ := q.Await(ctx, t, 0, 0) // Without a wait, its only error is that of ctx, which the next command has too.
	return left.Refusals(t, node, gate)
}
