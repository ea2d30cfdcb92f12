package upgrade

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/takeback"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/incidents"
)

// deferredStops plans the guest shutdowns that a drain with defer_stops has postponed until just before the reboot.
func deferredStops(ctx context.Context, t module.Target, node string, args rebootArgs) ([]module.Change, error) {
	b, c := t.Block(), t.Cluster()
	if b == nil || c == nil || len(c.Nodes) > 2 || !slices.Contains(c.Nodes, node) {
		return nil, nil
	}
	if b.Planning {
		return predictStops(ctx, t, node), nil
	}
	l, err := readLedger(ctx, t, node)
	if err != nil || l == nil || l.Deferred == nil || l.Run != t.Run() {
		return nil, err
	}
	w, err := readClusterAfterStarts(ctx, t, node, b.Out())
	if err != nil && takeback.Tolerates(t).NoQuorum { // the reboot may bring the quorum back, and its gates refuse a running guest
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	e := emptying{
		node: node, w: w, old: l, workers: l.Deferred.Workers,
		args: drainArgs{Shutdown: l.Deferred.Shutdown, Lock: l.Deferred.Lock, Wait: args.Wait},
	}
	var stopping []guest.Guest
	var decided []ledgerGuest
	var running []string
	for _, g := range w.Guests {
		d, _ := l.Find(g.SID())
		if runs, _ := w.Runs(g); runs && g.Node == node && d.AtReboot == rolling.Shutdown {
			d.Fate = rolling.StopsIt
			stopping, decided, running = append(stopping, g), append(decided, d), append(running, d.SID)
		}
	}
	next := l.With(decided)
	changes := e.planShutdowns(&next, stopping)
	if len(changes) == 0 {
		return nil, nil
	}
	for i := range changes {
		changes[i].Prepares, changes[i].Interim = true, true
	}
	return slices.Concat([]module.Change{{
		ID: node + "/stops", Host: node, Action: module.Run, Imperative: true, Prepares: true,
		Summary: "check that " + node + " may reboot, before any guest stops",
		Apply: func(ctx context.Context, t module.Target) error {
			if err := checkGuestTools(ctx, t, node, stopping); err != nil {
				return module.Untouched(err)
			}
			if err := e.checkRebootGates(ctx, t, args, running); err != nil {
				return module.Untouched(err)
			}
			return writeLedger(ctx, t, next)
		},
	}}, changes, []module.Change{{
		ID: node + "/stops/census", Host: node, Action: module.Run, Imperative: true, Prepares: true,
		Summary: "record which guests still run on " + node,
		Apply: func(ctx context.Context, t module.Target) error {
			return e.ensureGuestsStopped(ctx, t, stopping)
		},
	}}), nil
}

// checkGuestTools refuses to stop guests if the update has broken a tool that must start them again. A rollback is
// exempt, because its reboot may be the repair.
func checkGuestTools(ctx context.Context, t module.Target, node string, stopping []guest.Guest) error {
	if takeback.Tolerates(t).BrokenTools {
		return nil
	}
	var tools []string
	for _, g := range stopping {
		tools = lists.AppendNew(tools, g.Kind.Tool())
	}
	for _, tool := range tools {
		list := transport.Command{Argv: []string{tool, "list"}, Timeout: askTimeout}
		if runOn(ctx, t, node, "list guests", list) != nil {
			_, err := incidents.CheckNode(ctx, t, node, time.Time{}, func() {}) // it tolerates an older or accepted failure
			return err
		}
	}
	return nil
}

// ensureGuestsStopped reads the node again, which records that the guests have stopped. Otherwise they would count as
// having gone down with the node. A guest that was restarting and has come up again is shut down once more.
func (e emptying) ensureGuestsStopped(ctx context.Context, t module.Target, stopped []guest.Guest) error {
	w, err := readClusterAfterStarts(ctx, t, e.node, t.Block().Out())
	if err != nil {
		return err
	}
	up := lists.Filter(stopped, func(g guest.Guest) bool {
		runs, _ := w.Runs(g)
		return runs
	})
	for _, g := range up {
		if err := e.shutDown(ctx, t, g); err != nil {
			return err
		}
	}
	if len(up) > 0 {
		_, err = look(ctx, t, e.node, t.Block().Out())
	}
	return err
}

// predictStops announces what deferredStops may do, so that the approved plan covers it.
func predictStops(ctx context.Context, t module.Target, node string) []module.Change {
	w, err := look(ctx, t, "", nil)
	if err != nil || !w.isSmallCluster() { // drain reports a cluster that cannot be read
		return nil
	}
	return []module.Change{{
		ID: node + "/stops", Host: node, Action: module.Run, Imperative: true,
		Summary: "shut down the guests that remain on " + node + ", in their startup order", Predicted: "only if the node reboots",
		Apply: func(context.Context, module.Target) error { return errors.New("a predicted change cannot be applied") },
	}}
}

// checkRebootGates checks the gates of a reboot before the guests in running are stopped.
func (e emptying) checkRebootGates(ctx context.Context, t module.Target, args rebootArgs, running []string) error {
	o := gateOptionsOf(ctx, t, e.node, args)
	o.Stay, o.Settle = append(o.Stay, running...), e.gateWait(true)
	refusals, _, err := mayGoDown(ctx, t, e.node, o)
	if err != nil {
		return err
	}
	if len(refusals) > 0 {
		return whileDrained(refusals)
	}
	return asError(gates.NextBoot(ctx, t, e.node, args.Decided, boot.Ahead{}))
}
