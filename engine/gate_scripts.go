package engine

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// A gate's before script runs before a node's drain, and its after script when the node has returned to service. These may be
// different tasks, runs and runbooks. So the drain records the after script as a pending undo, together with the guests that both
// scripts get. The return to service runs what is pending. If the node comes back in another way, as after a failed drain or
// with `pxrun release`, the script runs like any other undo.
//
// A guest may start on the node during or after the drain. The before script then runs again for that guest alone, and the after
// script runs once for all.

// gateUndoKey sets that undo apart from the default undo of a before script, which the script's own undos replace.
const gateUndoKey = "return"

// planGateScripts returns the before scripts for a drain, and the after scripts for a return to service.
func (t *target) planGateScripts(ctx context.Context, hasChanges bool) (before, after []module.Change, _ error) {
	if !t.n.drainsOrReturnsHost() {
		return nil, nil, nil
	}
	for _, gate := range lists.Filter(t.n.gates, (*node).hasBeforeOrAfterScript) {
		calls, err := t.gateCalls(gate)
		if err != nil {
			return nil, nil, err
		}
		for _, g := range calls {
			if g.Host().Name != t.Host().Name {
				continue
			}
			changes, err := g.planScript(ctx, hasChanges && !t.staysInPlace(t.Host().Name))
			if err != nil {
				return nil, nil, err
			}
			if t.n.drains() {
				before = append(before, changes...)
			} else {
				after = append(changes, after...) // in reverse order
			}
		}
	}
	return before, after, nil
}

// planScript plans the gate's script for the task that it guards. isDrained says that the host's guests leave in this run.
func (g gateCall) planScript(ctx context.Context, isDrained bool) ([]module.Change, error) {
	c, err := g.evaluate(ctx)
	if c == nil {
		return nil, err
	}
	g.asked = c
	drains := g.n.guards.drains()
	if guests, isPending := g.findPendingGuests(); isPending && !drains {
		changes, err := g.planSide(ctx, g.n.task.After, module.After, guests)
		for i := range changes {
			changes[i].Imperative = false // so that the script runs even on a host without other work
		}
		return changes, err
	}
	selector, ok := c.args.(sitegate.Selector)
	if !ok || !isDrained || !drains && !g.isPlanning() {
		return nil, nil
	}
	guests, beginsDrain, err := selector.GuestsToDrain(ctx, g.target, drains && g.n.task.Before != nil)
	if hasNewGuests := drains && guests != ""; !beginsDrain && !hasNewGuests {
		return nil, err
	}
	if !drains { // The plan announces what the drain will make pending.
		return g.planSide(ctx, g.n.task.After, module.After, guests)
	}
	changes, err := g.planSide(ctx, g.n.task.Before, module.Before, guests)
	return append(g.planAfterAsUndo(guests), changes...), err
}

// origin identifies the undos of the gate's before script.
func (g gateCall) origin() undo.Origin {
	return g.completeOrigin(undo.Origin{Kind: undo.AfterHook, Key: gateUndoKey}, g.Host().Name, module.Before)
}

// listPendingUndos includes those of earlier runs.
func (t *target) listPendingUndos() []pendingUndo {
	if t.isPlanning() {
		return t.e.inherited()
	}
	return t.run.undos.listPending()
}

// findPendingGuests finds the guests for which a drain, in any run, has left the after script pending.
func (g gateCall) findPendingGuests() (guests string, isPending bool) {
	p, isPending := lists.Find(g.listPendingUndos(), func(p pendingUndo) bool { return p.ID == undoID(g.origin()) })
	if !isPending {
		return "", false
	}
	return p.Undo.Origin.Record, true
}

// hasFailedAfterScript reports whether another run has left a gate's after script pending on a host that is no longer drained.
func (t *target) hasFailedAfterScript(gate *node, host string) bool {
	pending := lists.Filter(t.listPendingUndos(), func(p pendingUndo) bool { return p.Subject() == host })
	isAfter := func(p pendingUndo) bool {
		o := p.Undo.Origin
		return o != nil && o.Key == gateUndoKey && o.Task == gate.declaredPath() && p.Run != t.e.cfg.RunID
	}
	isDrain := func(p pendingUndo) bool { return p.ID == nodestate.DrainID(host) }
	return slices.ContainsFunc(pending, isAfter) && !slices.ContainsFunc(pending, isDrain)
}

// plansReturnOf reports whether the task is planned in a rolling block that returns a host to service. The block repeats the host's
// pending after scripts before it takes another host out, and only the run can tell whether they succeed.
func (t *target) plansReturnOf(host string) bool {
	hosts, _, _ := t.e.hostsOf(t.b, t.n, Scope{Results: t.results})
	return t.isPlanning() && t.n.isInRollingBlock() && slices.Contains(hosts, host) && t.RunsLater("release", host)
}

// planAfterAsUndo makes the after script pending for some guests, in addition to those for which it is pending already.
func (g gateCall) planAfterAsUndo(guests string) []module.Change {
	if g.n.task.After == nil {
		return nil
	}
	origin, name := g.origin(), g.n.task.After.Name
	earlier, _ := g.findPendingGuests()
	origin.Record = strings.Join(lists.SortedSet(strings.Fields(earlier+" "+guests)), " ")
	pending := module.Undo{Summary: "run the " + name, State: "the " + name + " has not run", Origin: &origin}
	return []module.Change{{
		ID: origin.Host + "/" + undoID(origin), Host: origin.Host, Action: module.Run, Summary: "record that the " + name + " is pending",
		Imperative: true, Implied: true, Impact: module.Impact{Routine: true},
		Apply: func(ctx context.Context, _ module.Target) error {
			if err := g.run.undos.registerScriptUndo(ctx, g.n, pending); err != nil || earlier == "" {
				return err
			}
			g.side = module.Before // Registering an undo again does not change it, so update it as the before script would.
			return g.UpdateUndo(ctx, gateUndoKey, origin.Record)
		},
	}}
}

// planSide makes one script a change of the guarded task. The script itself runs as the gate, so that its undos belong to the gate.
func (g gateCall) planSide(ctx context.Context, script *Hook, side module.Hook, guests string) ([]module.Change, error) {
	changes, err := g.hookChanges(ctx, g.asked, script, g.hosts, side)
	for i, c := range slices.Clone(changes) {
		changes[i].ID += "/" + g.n.task.Gate
		changes[i].Hook = "" // It is no hook of the guarded task.
		changes[i].Apply = func(ctx context.Context, t module.Target) error {
			act := t.(*target).at(g.Host())
			act.n = g.n
			act.asked = g.asked
			if err := c.Apply(sitegate.WithGuests(ctx, guests), act); err != nil || side == module.Before {
				return err
			}
			return act.run.undos.completeAfterHook(ctx, act, c.Host)
		}
	}
	return changes, err
}
