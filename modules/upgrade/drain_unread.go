package upgrade

import (
	"errors"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// A new version of Proxmox VE may print output that pxrun cannot parse. The parsers list it in fields named
// NotUnderstood, and other packages call it "unread". A drain that went on could overlook a guest, so it refuses,
// unless the output is of minor importance or the user has accepted the problem.

// excuseUnparsed warns about each node's minor unparsed output, and applies the user's acceptances to the rest.
func excuseUnparsed(t module.Target, nodes map[string]*guest.Node) {
	for name, n := range nodes {
		gates.WarnOfUnread(t, name, n.NotUnderstood)
		n.AcceptUnread(accept.PolicyOf(t))
	}
}

// refuseUnparsed refuses a rolling block if a part of the cluster's state was not understood.
func (w *world) refuseUnparsed(block module.Roll) module.Refusals {
	ofClusterFiles := refuseOutput(w.From, w.NotUnderstood) // From is the node on which they were read
	refusals := slices.Concat(ofClusterFiles, w.cephUnread)
	for _, h := range block.Hosts {
		if n := w.Nodes[h.Name]; n != nil {
			refusals = append(refusals, refuseOutput(h.Name, n.NotUnderstood)...)
			// A node's read fails with a refusal if its drain record is not understood.
			if ofRecord, found := errors.AsType[*module.Refusal](n.Err); found {
				refusals = append(refusals, ofRecord)
			}
		}
	}
	return refusals
}

// refuseUnreadNodes returns a refusal for each online node that could not be read, to replace the obstacles of a simulation.
// No guest can migrate to such a node, so the obstacles would advise policies that no guest needs.
func (w *world) refuseUnreadNodes(s rolling.Situation, obstacles []rolling.Block) (refusals module.Refusals) {
	excused := slices.Concat(s.Away, s.Failed)
	if !slices.ContainsFunc(obstacles, rolling.Block.LacksFacts) {
		excused = append(excused, s.Tolerated...)
	}
	for _, name := range lists.Without(w.Names(), excused...) {
		refuse := func(check, saw, fix string) {
			refusals = append(refusals, &module.Refusal{
				Host: name, Gate: "the cluster state is unknown", Saw: saw, Want: "a node that pxrun can read", Fix: fix,
				Problem: checks.Problem{Check: check, Node: name}.Name(),
			})
		}
		switch n := w.Nodes[name]; {
		case len(obstacles) == 0 || !w.Online(name):
		case n == nil:
			refuse("inventory", name+" is a cluster member but is not in the site", "add the node to the site. To leave it out of a run, use --limit")
		case n.NotUnderstood.Err() != nil:
			refusals = append(refusals, refuseOutput(name, n.NotUnderstood)...)
		case n.Err != nil:
			refuse("reachable", transport.Explain(n.Err), "try again when the node responds")
		}
	}
	return refusals
}

// refuseOutput returns a refusal for each unparsed output of a node that is not minor.
func refuseOutput(node string, found forms.List) (refusals module.Refusals) {
	for _, output := range found {
		if output.Weight != forms.Minor {
			refusals = append(refusals, accept.Named(gates.UnreadRefusal(node, output), output.Problem(node)))
		}
	}
	return refusals
}

// unparsedByNode collects the unparsed output of the queries that supplement the cluster's state, such as the check
// whether a guest can migrate. The zero value is empty.
type unparsedByNode struct{ found map[string]forms.List }

func (u *unparsedByNode) add(node string, found forms.List) {
	if u.found == nil {
		u.found = map[string]forms.List{}
	}
	u.found[node] = append(u.found[node], found...)
}

// refuseUnaccepted returns one refusal for each problem that the run has not accepted. Otherwise an unparsed migration
// check would count as "cannot migrate", and the drain might shut the guest down.
func (u *unparsedByNode) refuseUnaccepted(t module.Target) (refusals module.Refusals) {
	for _, node := range slices.Sorted(maps.Keys(u.found)) {
		refusals = append(refusals, gates.RefuseUnaccepted(t, node, u.found[node])...)
	}
	return oncePerProblem(refusals)
}

// oncePerProblem removes repeated refusals: of those that advise to accept the same problem, it keeps the first.
func oncePerProblem(all module.Refusals) module.Refusals {
	offered := map[string]bool{}
	return slices.DeleteFunc(all, func(r *module.Refusal) bool {
		if module.OverrideOf(r) != permit.Accept(r.Problem) {
			return false
		}
		repeated := offered[r.Problem]
		offered[r.Problem] = true
		return repeated
	})
}
