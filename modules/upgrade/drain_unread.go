package upgrade

import (
	"errors"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"maps"
	"slices"
)

// Output is "unread" if pxrun's parsers do not understand it, for example because a new version of Proxmox VE has
// changed its format. The parsers list such output in fields named NotUnderstood. A drain that went on could overlook a
// guest, so it refuses, unless the output is of minor importance or the user has accepted the problem.

// excuseUnparsed warns about each node's minor unread output, and applies the user's acceptances to the rest.
func excuseUnparsed(t module.Target, nodes map[string]*guest.Node) {
	for name, n := range nodes {
		gates.WarnOfUnread(t, name, n.NotUnderstood)
		n.AcceptUnread(accept.PolicyOf(t))
	}
}

// refuseUnparsed refuses a rolling block if the cluster's files, which were read on the node w.From, Ceph's answers,
// or the guests, bridges or drain record of one of the block's nodes were not understood.
func (w *world) refuseUnparsed(block module.Roll) module.Refusals {
	refusals := slices.Concat(refuseOutput(w.From, w.NotUnderstood), w.cephUnread)
	for _, h := range block.Hosts {
		if n := w.Nodes[h.Name]; n != nil {
			refusals = append(refusals, refuseOutput(h.Name, n.NotUnderstood)...)
			if ofRecord, found := errors.AsType[*module.Refusal](n.Err); found {
				refusals = append(refusals, ofRecord)
			}
		}
	}
	return refusals
}

// refuseOutput returns a refusal for each unread output of a node that is not minor.
func refuseOutput(node string, found forms.List) (refusals module.Refusals) {
	for _, output := range found {
		if output.Weight != forms.Minor {
			refusals = append(refusals, accept.Named(gates.UnreadRefusal(node, output), output.Problem(node)))
		}
	}
	return refusals
}

// unparsedByNode collects the unread output of several nodes. The zero value is empty.
type unparsedByNode struct{ found map[string]forms.List }

func (u *unparsedByNode) add(node string, found forms.List) {
	if u.found == nil {
		u.found = map[string]forms.List{}
	}
	u.found[node] = append(u.found[node], found...)
}

// refuseUnaccepted returns one refusal for each problem that the run has not accepted. Without these refusals, a guest
// would count as unable to migrate, and its policy might stop it.
func (u *unparsedByNode) refuseUnaccepted(t module.Target) (refusals module.Refusals) {
	for _, node := range slices.Sorted(maps.Keys(u.found)) {
		refusals = append(refusals, gates.RefuseUnaccepted(t, node, u.found[node])...)
	}
	return oncePerProblem(refusals)
}
