package upgrade

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// This file asks whether another cluster of the site depends on a guest that a drain interrupts, such as a VM with its QDevice.
// The roles in the drain's own cluster are in servers.go.

// interruptedGuests are the running guests that a drain stops or restarts, or that go down with the node.
func (w *world) interruptedGuests(plans []rolling.Plan, reboot rolling.Need) (sids []string) {
	reboots := reboot == rolling.Yes
	for _, p := range plans {
		g, _ := w.Site.Guest(p.ID)
		running, known := w.Site.Runs(g)
		if (running || !known) && p.Interruption(reboots) != infra.Runs && (reboots || !p.Deferred) {
			sids = append(sids, g.SID())
		}
	}
	return sids
}

// inquiryAboutGuests leaves the node itself to the task that takes it down.
func inquiryAboutGuests(t module.Target, node string, sids []string) gates.Inquiry {
	q := gates.AboutHost(t, node)
	q.Machine, q.Stay = q.OnlyGuests(), sids
	return q
}

// previewOtherClusters refuses the plan of a block whose drains, or whose manual work, would harm another cluster.
func (w *world) previewOtherClusters(ctx context.Context, t module.Target, p rolling.Proof, nodes []rolling.Node) (refusals module.Refusals) {
	others := nodesOfOtherClusters(t)
	if len(others) == 0 {
		return nil
	}
	condition := ""
	if forecast.Of(t).On(others...).Some(mayOpenGates) {
		condition = unlessRepaired
	}
	for _, step := range p.Steps() {
		sids := w.interruptedGuests(step.Guests, step.Reboot)
		q := inquiryAboutGuests(t, step.Node, sids)
		if lists.First(nodes, func(n rolling.Node) bool { return n.Name == step.Node }).Work.Manual { // no reboot task asks for it
			q = inquiryAbout(t, step.Node, sids)
		} else if len(sids) == 0 {
			continue
		}
		for _, v := range q.Look(ctx) {
			refusals = append(refusals, reportPreview(t, v, step.Node, "drain "+step.Node, condition)...)
		}
	}
	return refusals
}

// askOtherClusters is for the moment before a drain, and for the plan of a drain outside a block.
func (e emptying) askOtherClusters(ctx context.Context, t module.Target, sids []string, o gateOptions) (_ module.Refusals, waited bool, _ error) {
	if len(sids) == 0 || len(nodesOfOtherClusters(t)) == 0 {
		return nil, false, nil
	}
	q := inquiryAboutGuests(t, e.node, sids)
	if !t.Performing() {
		return q.Look(ctx).Refusals(t, e.node, o.Gate), false, nil
	}
	left, waited, err := q.Await(ctx, t, o.Settle, o.BackupWait)
	return left.Refusals(t, e.node, o.Gate), waited, err
}
