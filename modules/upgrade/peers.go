package upgrade

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// The guests of a gate are peers (rolling.Apart). This file lets them stop one at a time, and brings one back that has had to
// join another.

// pacer puts the check of a gate between the stops of its guests.
type pacer struct {
	node  string
	apart rolling.Apart
	// stopped are the tags of the guests that have stopped so far.
	stopped []string
}

// planCheck returns the check that must precede the stop of some guests, if one must.
func (p *pacer) planCheck(guests ...guest.Guest) []module.Change {
	tags := p.apart.TagsOf(guests...)
	due := lists.Common(tags, p.stopped)
	p.stopped = append(p.stopped, tags...)
	if len(due) == 0 {
		return nil
	}
	return []module.Change{planGateCheck(p.node, guests[0], due)}
}

// planGateCheck asks the gates that select some tags, before a guest stops.
func planGateCheck(node string, next guest.Guest, tags []string) module.Change {
	return module.Change{
		ID: node + "/gates/" + next.SID(), Host: node, Action: module.Run, Summary: "check the gates before " + next.String() + " stops",
		Imperative: true, Asks: true, Implied: true, Impact: module.Impact{Routine: true},
		Apply: func(ctx context.Context, t module.Target) error {
			return module.Untouched(sitegate.Ask(ctx, t, node, module.Between, tags...))
		},
	}
}

// askGatesBeforeReboot asks the gates of the guests that still run on a node. If their tags cannot be read, it asks all gates.
func askGatesBeforeReboot(ctx context.Context, t module.Target, node string) error {
	apart := rolling.Apart(sitegate.Tags(t))
	if len(apart) == 0 {
		return nil
	}
	running, err := members.Read(ctx, t, node, guest.ReadRunning)
	if len(running) == 0 {
		return err
	}
	tags := apart
	if site, err := members.Read(ctx, t, node, guest.Read); err == nil && site.Missing("configs") == "" {
		tags = apart.TagsOf(lists.Filter(site.Guests, func(g guest.Guest) bool { return running[g.ID] != "" })...)
	}
	if len(tags) == 0 {
		return nil
	}
	return sitegate.Ask(ctx, t, node, module.Between, tags...)
}

// planRestarts migrates containers of gates one after the other.
func (e emptying) planRestarts(t module.Target, p *pacer, plans []rolling.Plan) (changes []module.Change) {
	for _, plan := range plans {
		g, _ := e.w.Guest(plan.ID)
		move := e.thenAwaitRestartedServers(e.move(t, g, plan), plan)
		if undo := move.Undo; undo != nil { // An undo is a stored command, which cannot ask a gate.
			undo.Summary = "ensure that " + g.String() + " runs"
			undo.Command.Argv = append(undo.Command.Argv, "a revert restarts no guest of a gate. To return it later: "+undo.ByHand)
		}
		sitegate.Enqueue(&move, &move, moves.Gated(g))
		changes = slices.Concat(changes, p.planCheck(g), []module.Change{ungrouped(move)})
	}
	return changes
}

// ungrouped keeps a change from being made beside others.
func ungrouped(c module.Change) module.Change {
	c.Group = ""
	c.Slots = nil
	return c
}

// isCrowded reports whether a guest has more peers where it is than on the returning node. returning are the guests whose
// return is decided.
func (f filling) isCrowded(g guest.Guest, returning []guest.Guest) bool {
	if !f.apart.Selects(&g) {
		return false
	}
	surplus := 0
	for _, peer := range f.w.Guests {
		entry, _ := f.l.Find(peer.SID())
		runs, known := f.w.Runs(peer)
		if !f.apart.ArePeers(&g, &peer) || known && !runs && !entry.DownWithNode() {
			continue
		}
		returns := f.returnsByHA(peer) || slices.ContainsFunc(returning, func(r guest.Guest) bool { return r.ID == peer.ID })
		if returns || peer.Node == f.node {
			surplus--
		} else if peer.Node == g.Node {
			surplus++
		}
	}
	return surplus > 0
}

// failsBack reports whether HA would return a guest of a gate, if pxrun had not migrated that guest in HA's place.
func (f filling) failsBack(g guest.Guest) bool {
	if !g.ByHA() || !f.apart.Selects(&g) {
		return false
	}
	resource, _ := f.w.HA.Resource(g.SID())
	return resource.Failback
}

// membersReturningByHA are the running containers of gates that the HA manager restarts as soon as the maintenance ends.
func (f filling) membersReturningByHA() []guest.Guest {
	return lists.Filter(f.w.Guests, func(g guest.Guest) bool {
		runs, known := f.w.Runs(g)
		return g.Kind == guest.CT && (runs || !known) && f.returnsByHA(g) && f.apart.Selects(&g)
	})
}

// planCheckBeforeHAReturns asks the gates of those containers. While one is closed, the node stays in maintenance.
//
// A gate cannot open while the drain keeps one of its guests down, so such guests start first. If the drain has suspended HA,
// they can start only after the maintenance, and their gates are not asked.
func (f filling) planCheckBeforeHAReturns() (check []module.Change, startsFirst bool) {
	returning := f.membersReturningByHA()
	down := lists.Filter(f.w.Guests, func(g guest.Guest) bool {
		entry, _ := f.l.Find(g.SID())
		runs, _ := f.w.Runs(g)
		return entry.DownWithNode() && !runs
	})
	tags := f.apart.TagsOf(returning...)
	held := lists.Common(tags, f.apart.TagsOf(down...))
	if len(f.l.Ignored) > 0 {
		tags, held = lists.Without(tags, held...), nil
	}
	if len(tags) == 0 {
		return nil, false
	}
	return []module.Change{planGateCheck(f.node, returning[0], tags)}, len(held) > 0
}

// planReturns migrates guests back. A container of a gate goes alone, and only if its gate passes. Otherwise it stays where it runs,
// because a gate must not keep the node out of service.
func (f filling) planReturns(returning []guest.Guest) (changes []module.Change) {
	var restarts []module.Change
	for _, g := range returning {
		move := f.comeHome(g)
		if g.Kind != guest.CT || !f.apart.Selects(&g) {
			changes = append(changes, move)
			continue
		}
		var closed error
		check := planGateCheck(f.node, g, f.apart.TagsOf(g))
		ask := check.Apply
		check.Apply = func(ctx context.Context, t module.Target) error {
			closed = ask(ctx, t)
			return context.Cause(ctx)
		}
		sitegate.Enqueue(&move, &move, moves.Gated(g))
		bringHome := move.Apply
		move.Apply = func(ctx context.Context, t module.Target) error {
			if closed != nil {
				t.Warn(f.node, g.String()+" stays on "+g.Node+", because its gate is closed. To return it later: "+homeByHand(g, g.Node, f.node))
				return nil //nolint:nilerr // the guest runs, and the node is back in service
			}
			return bringHome(ctx, t)
		}
		restarts = append(restarts, check, ungrouped(move))
	}
	return append(changes, restarts...)
}
