package upgrade

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// This file asks about the guests that a drain or a return interrupts: whether another cluster of the site depends on one, such as
// a VM with its QDevice, and whether one is still installing packages. The roles in the drain's own cluster are in servers.go.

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

// askAboutGuests is for the moment before a drain, and for the plan of a drain outside a block.
func (e emptying) askAboutGuests(ctx context.Context, t module.Target, sids []string, o gateOptions) (_ module.Refusals, waited bool, _ error) {
	if len(sids) == 0 {
		return nil, false, nil
	}
	q := inquiryAboutGuests(t, e.node, sids)
	if !t.Performing() {
		return q.Look(ctx).Refusals(t, e.node, o.Gate), false, nil
	}
	left, waited, err := q.Await(ctx, t, o.Settle, o.BackupWait)
	return left.Refusals(t, e.node, o.Gate), waited, err
}

// awaitStall is for a VM that is shut down because its migration does not end.
func (e emptying) awaitStall(ctx context.Context, t module.Target, g guest.Guest) error {
	o := gateOptions{Gate: "shut down " + g.String(), BackupWait: e.args.backupWait(t)}
	refusals, _, err := e.askAboutGuests(ctx, t, []string{g.SID()}, o)
	if err == nil && len(refusals) > 0 {
		return refusals
	}
	return err
}

// awaitReturns is for the moment before containers restart to return to the node. It waits up to limit for their installations.
func (f filling) awaitReturns(ctx context.Context, t module.Target, limit time.Duration, returning ...guest.Guest) error {
	q := inquiryAboutGuests(t, f.node, nil)
	q.Arriving = lists.Filter(returning, func(g guest.Guest) bool {
		runs, _ := f.w.Runs(g)
		return runs && g.Kind == guest.CT
	})
	if len(q.Arriving) == 0 {
		return nil
	}
	left, _, err := q.Await(ctx, t, 0, limit)
	if err != nil {
		return err
	}
	gate := "return " + f.node + " to service"
	refusals := left.Refusals(t, f.node, gate)
	for _, g := range q.Arriving {
		if len(f.w.servers.Roles[g.ID]) > 0 { // A client may have started since the drain.
			refusals = append(refusals, gates.Stop{Guest: g}.RefuseClients(ctx, t, gate)...)
		}
	}
	if len(refusals) > 0 {
		return refusals
	}
	return nil
}
