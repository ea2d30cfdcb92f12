package upgrade

import (
	"errors"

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

// refuseUnread refuses the nodes of a block whose guests or bridges are unknown because of unread output.
func (w *world) refuseUnread(r module.Roll) (refusals module.Refusals) {
	for _, h := range r.Hosts {
		n := w.Nodes[h.Name]
		if n == nil {
			continue
		}
		if refusal, ok := errors.AsType[*module.Refusal](gates.RefuseUnread(h.Name, n.Err)); ok {
			refusals = append(refusals, refusal)
		}
		for _, u := range n.NotUnderstood {
			if u.Weight == forms.Needed {
				refusals = append(refusals, accept.Named(gates.UnreadRefusal(h.Name, u), u.Problem(h.Name)))
			}
		}
	}
	return refusals
}
