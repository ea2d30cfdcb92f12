package upgrade

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Suppose that a database VM has "startup: order=1,up=30", and a web VM has "order=2". When their node boots, Proxmox VE's
// task startall starts the database, waits 30 seconds, and starts the web VM. Its task stopall stops them in reverse.
// This file keeps that order when a drain (type emptying) stops guests, and when the return to service (type filling) starts them.
//
// pxrun adds one rule: a "server", such as a VM that provides a storage, starts before the guests that need it. A server that is
// moved forward for this starts Startup.Lead places before the order Startup.Rank. For other guests, Lead is 0.

// isSmallCluster reports whether the site is a single node, two without a QDevice, or two of which one is a spare (a node
// that the run skips because it is off). There, most guests stop instead of migrating, as in a plain reboot. So pxrun
// keeps the order of startall even for guests without the option.
func (w *world) isSmallCluster() bool {
	hasSpare := len(w.Names()) == 2 && len(w.spares) == 1
	return len(w.Names()) == 1 || hasSpare || w.ballot().Pair() // Pair means two nodes without a QDevice.
}

// startupGroup returns a Change.Group that only guests with the same startup order share, so that only these are
// started or stopped together.
func startupGroup(group string, g guest.Guest) string {
	if lead := g.Startup.Lead; lead > 0 {
		return fmt.Sprintf("%s/%d-%d", group, g.Startup.Rank(), lead)
	}
	if !g.Startup.Ordered {
		return group
	}
	return fmt.Sprintf("%s/%d", group, g.Startup.Order)
}

// planShutdowns returns changes that shut guests down as stopall does, but never by force. They also turn off onboot
// for the guests that the node's boot must not start.
func (e emptying) planShutdowns(record *ledger, guests []guest.Guest) []module.Change {
	hasOrder := func(g guest.Guest) bool { return g.Startup.Ordered || g.Startup.Lead > 0 }
	if e.w.isSmallCluster() || slices.ContainsFunc(guests, hasOrder) {
		slices.SortFunc(guests, func(a, b guest.Guest) int { return guest.StartOrder(b, a) }) // in reverse
	}
	locked := lists.Filter(guests, func(g guest.Guest) bool { return g.Lock != "" })
	out := lists.Map(guests, func(g guest.Guest) module.Change { return e.stopAfterUnlocks(g, locked) })
	rebootTaskHandlesOnboot := e.deferring
	neverReboots := e.args.OnlyOld                           // the drain only serves to give VMs the installed QEMU
	neverReturns := e.args.Permanent                         // so nothing would turn onboot on again
	lacksQuorum := slices.Contains(e.w.disconnected, e.node) // and a rollback is about to repair that
	if rebootTaskHandlesOnboot || neverReboots || neverReturns || lacksQuorum {
		return out
	}
	return append(out, e.suspendOnboot(record)...)
}

// stopAfterUnlocks returns the change that shuts g down. It first waits for all locked guests, so that no guest is down
// while the drain waits for another one's backup.
func (e emptying) stopAfterUnlocks(g guest.Guest, locked []guest.Guest) module.Change {
	e.awaitsBackups = true // a job may have begun since the plan, and the reboot would wait for it
	c := e.stop(g)
	shutDown := c.Apply
	c.Apply = func(ctx context.Context, t module.Target) error {
		for _, other := range locked {
			if err := e.awaitUnlocked(ctx, t, other); err != nil {
				return err
			}
		}
		return shutDown(ctx, t)
	}
	return c
}

// withStartOrder extends a guest's start command. As far as each part is needed, the resulting script waits for the
// boot's own starts, waits for the guest's storages, starts the guest, and sleeps for its startup delay.
// Each wait is prepended, so the code adds them in reverse.
func (w *world) withStartOrder(g guest.Guest, c transport.Command) transport.Command {
	if tests := storageReadyTests(w.servers, g); len(tests) > 0 {
		c.Script = awaitScript(tests) + c.Script
		c.Timeout += serverWaitLimit
	}
	isServer := len(w.servers.Roles[g.ID]) > 0
	involvesServer := isServer || len(w.servers.NeededBy(g)) > 0
	if w.isSmallCluster() || g.Startup.Ordered || involvesServer {
		c.Script, c.Timeout = awaitBootScript+c.Script, c.Timeout+awaitBootLimit
	}
	if up := g.Startup.Up; up > 0 {
		c.Script, c.Timeout = fmt.Sprintf("%s\nsleep %d", c.Script, int(up.Seconds())), c.Timeout+up
	}
	return c
}

// inStartOrder returns the guests of the drain record in the order in which startall would start them.
func (f filling) inStartOrder() []ledgerGuest {
	bySID := map[string]guest.Guest{}
	for _, g := range f.w.Guests {
		bySID[g.SID()] = g
	}
	return slices.SortedStableFunc(slices.Values(f.l.Guests), func(a, b ledgerGuest) int {
		return guest.StartOrder(bySID[a.SID], bySID[b.SID])
	})
}

// maxParallelStarts returns how many guests with the startup order of g may start at once. If any has a startup delay,
// they start one by one.
func (f filling) maxParallelStarts(g guest.Guest) int {
	delaysSameOrder := func(other guest.Guest) bool {
		return other.Node == f.node && other.Startup.Up > 0 && other.Startup.Compare(g.Startup) == 0
	}
	if slices.ContainsFunc(f.w.Guests, delaysSameOrder) {
		return 1
	}
	return max(f.args.Parallel, 2) // as many as may migrate at once, but at least two
}
