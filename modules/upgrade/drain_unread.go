package upgrade

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// excuseUnread warns about the nodes' minor unread output, and lets the drain do without the output that was accepted.
func excuseUnread(t module.Target, nodes map[string]*guest.Node) {
	for name, n := range nodes {
		gates.WarnOfUnread(t, name, n.NotUnderstood)
		n.AcceptUnread(accept.PolicyOf(t))
	}
}

// refuseUnread refuses a block if unread output leaves the cluster's files, or a node's guests or bridges, unknown.
func (w *world) refuseUnread(r module.Roll) module.Refusals {
	refusals := refuseOutput(w.From, w.NotUnderstood)
	for _, h := range r.Hosts {
		if n := w.Nodes[h.Name]; n != nil {
			refusals = append(refusals, refuseOutput(h.Name, n.NotUnderstood)...)
		}
	}
	return refusals
}

// refuseOutput returns a refusal for each unread output of a node that is not minor.
func refuseOutput(node string, found forms.List) (refusals module.Refusals) {
	for _, u := range found {
		if u.Weight != forms.Minor {
			refusals = append(refusals, accept.Named(gates.UnreadRefusal(node, u), u.Problem(node)))
		}
	}
	return refusals
}
