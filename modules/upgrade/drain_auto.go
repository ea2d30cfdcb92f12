package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/expect"
	blockwatch "github.com/pxrun/pxrun/internal/plan/watch"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// drainAuto is the mode that drains a node only if the node's update requires a drain.
const drainAuto = "auto"

// minimalWork decides whether a node needs a drain in the mode drainAuto. open is the node's drain record, or nil.
// kept means that the run has already committed to leaving the node's guests in place.
func minimalWork(h module.RollHost, open *ledger, kept bool) rolling.Work {
	w, changes := workOf(h), forecast.Work(h)
	d := sumOfDemands(changes)
	other := changes.Some(func(c forecast.Change) bool {
		_, says := forecast.Value[packages.Demand](c)
		return !says && !c.Does(forecast.Upgrades|forecast.Reboots|forecast.Downloads)
	})
	switch {
	case h.Idle != "":
	case open != nil && !open.InPlace:
		w.Drain = "the node is already drained"
	case kept:
		w.InPlace, w.Reboot, w.Why = true, rolling.No, ""
	case w.Reboot == rolling.Yes:
	case len(d.Drain) > 0:
		w.Drain = humanize.Few(d.Drain, 2)
	case len(d.Foreign) > 0:
		w.Drain, w.Why = "unknown origin of "+humanize.Few(d.Foreign, 2), ""
	case other || !changes.Any() || h.Unknown != "":
		w.Drain = "the effect of the tasks is unknown"
	case d.Unsure:
		w.MayStay = true
	case w.Reboot == rolling.No:
		w.InPlace = true
	}
	return w
}

// workFor returns the planned work on a node, taking the drain mode into account.
func (a drainArgs) workFor(t module.Target, h module.RollHost, open *ledger) rolling.Work {
	if a.Mode != drainAuto {
		return workOf(h)
	}
	w := minimalWork(h, open, expect.KeptInPlace(t, h.Name))
	w.MayStay = w.MayStay && !module.Performing(t) // during the run, an undecided node is drained
	return w
}

// workForTaskNode calls workFor for the task's node. Outside a rolling block, the work is unknown.
func (a drainArgs) workForTaskNode(t module.Target, open *ledger) rolling.Work {
	h, found := blockwatch.RollOf(t).Find(t.Host().Name)
	if !found {
		return rolling.Work{}
	}
	return a.workFor(t, h, open)
}

func inPlaceID(node string) string { return node + "/in-place" }

// predictDrain returns the forecast that represents the drain in a rolling block's plan. The block's module.Course
// shows where the guests would migrate at present.
func (a drainArgs) predictDrain(ctx context.Context, t module.Target) ([]module.Change, error) {
	node := t.Host().Name
	c := module.Change{
		ID: node + "/drain", Host: node, Action: module.Run, Summary: "drain the running guests from " + node,
		Predicted: "the target nodes are chosen again when the node is drained",
		Apply: func(context.Context, module.Target) error {
			return errors.New("a predicted change cannot be applied")
		},
	}
	work := a.workForTaskNode(t, nil)
	if work.InPlace {
		open, err := readLedger(ctx, t, node)
		if err != nil {
			return nil, err
		}
		work = a.workForTaskNode(t, open)
	}
	switch {
	case work.InPlace:
		expect.KeepInPlace(t, node)
		c.ID, c.Summary = inPlaceID(node), "record the guests and the health of "+node+"; no guest migrates"
		c.Predicted = "the guests and the health are read when the node's upgrade starts"
	case work.MayStay:
		c.Summary += " if its update requires a drain"
	}
	return []module.Change{c}, nil
}

// planWithoutDrain begins the work on a node that keeps its guests. It checks the gates, and returns the change that
// writes the drain record and the baseline.
func (e emptying) planWithoutDrain(ctx context.Context, t module.Target) (_ []module.Change, waited bool, _ error) {
	expect.KeepInPlace(t, e.node)
	if e.old != nil && e.old.Run == t.Run() {
		return nil, false, nil
	}
	refusals, waited, err := mayGoDown(ctx, t, e.node, gateOptions{
		Gate: "upgrade " + e.node + " without a drain", StaysUp: true, Settle: e.gateWait(true),
		Policy: e.args.gatePolicy(t),
	})
	if err != nil {
		return nil, false, err
	}
	if len(refusals) > 0 {
		return nil, waited, refusals
	}
	l := ledger{Run: t.Run(), Node: e.node, Since: e.w.Now.Unix(), InPlace: true}
	if e.old != nil {
		l = *e.old
		l.TakeOver(t.Run())
	}
	l.Elsewhere = e.elsewhere()
	var staying []ledgerGuest
	for _, g := range e.w.Guests {
		if runs, known := e.w.Runs(g); g.Node == e.node && known && runs {
			staying = append(staying, ledgerGuest{SID: g.SID(), Guest: g.String(), Fate: rolling.Stays, InPlace: true})
		}
	}
	c := e.note(l.With(staying))
	c.Summary, c.Impact.Routine = "leave the guests of "+e.node+" running: its update needs no drain", false
	c.Undo.Summary, c.Undo.State = "delete the upgrade record of "+e.node, e.node+" has a record of an unfinished upgrade"
	return []module.Change{c}, waited, nil
}

// refuseUndrained refuses an installation that now requires a drain, although the approved plan showed none.
func refuseUndrained(host, gate string, d packages.Demand) module.Refusals {
	if len(d.Drain) == 0 {
		return nil
	}
	return module.Refusals{{
		Host: host, Gate: gate, Want: "an approved drain", Look: "apt-get -s dist-upgrade",
		Saw: "the plan showed no drain, but the node's update now requires a drain: " + strings.Join(d.Drain, ", "),
		Fix: "apply the runbook again instead of resuming: the new plan shows the drain",
	}}
}

// deferDrainObstacles turns obstacles into warnings if they only prevent a drain that may not be needed. The run
// simulates all drains again when the packages are known, before it changes the first node.
func deferDrainObstacles(p *rolling.Proof, nodes []rolling.Node) {
	var warnings []string
	p.Blocks = slices.DeleteFunc(p.Blocks, func(b rolling.Block) bool {
		if !maySkipDrain(nodes, b.Node) || b.Gate == rolling.AwayGate || b.Gate == rolling.UnknownGate {
			return false
		}
		what := "cannot be drained: " + b.Saw
		if b.Guest != "" {
			what = "cannot be drained because of " + b.Guest
		}
		warnings = lists.AppendNew(warnings, b.Node+" "+what)
		return true
	})
	if len(warnings) > 0 {
		p.Warnings = append(p.Warnings, "if the update needs a drain, the run stops before it changes any node: "+
			humanize.Few(warnings, 3)+`. To see the fixes, create a plan with drain = "always"`)
	}
}

func maySkipDrain(nodes []rolling.Node, name string) bool {
	return slices.ContainsFunc(nodes, func(n rolling.Node) bool { return n.Name == name && n.Work.MayStay })
}

// withoutOptionalDrains returns the simulated run p without the batches whose drains may not be needed.
func withoutOptionalDrains(p rolling.Proof, nodes []rolling.Node) rolling.Proof {
	p.Rounds = lists.Filter(p.Rounds, func(r rolling.Round) bool {
		return slices.ContainsFunc(r.Nodes, func(name string) bool { return !maySkipDrain(nodes, name) })
	})
	return p
}

// hasRunStartedNode reports whether the given run has started work on any node.
func (w *world) hasRunStartedNode(run string) bool {
	for _, l := range w.latest {
		if l.Run == run {
			return true
		}
	}
	return false
}

// describeAutoSavings returns a line that says what drainAuto would avoid in this run, or nil if it avoids nothing.
func (w *world) describeAutoSavings(s rolling.Situation, r module.Roll, usual rolling.Proof) []string {
	s.Nodes = slices.Clone(s.Nodes)
	spared, verb := 0, "would avoid"
	for i, n := range s.Nodes {
		h, _ := r.Find(n.Name)
		least := minimalWork(h, w.ledgers[n.Name], false)
		if least.MayStay {
			verb = "may avoid"
		}
		if least.InPlace || least.MayStay {
			s.Nodes[i].Work.InPlace, s.Nodes[i].Work.Reboot = true, rolling.No
			spared++
		}
	}
	if spared == 0 {
		return nil
	}
	least := rolling.Prove(s)
	parts := []string{humanize.Count(spared, "drain")}
	add := func(n int, what string) {
		if n > 0 {
			parts = append(parts, humanize.Count(n, what))
		}
	}
	add(usual.Moves-least.Moves, "migration")
	add(usual.Stops-least.Stops, "guest shutdown")
	add(len(rolling.ByGuest(usual.Blocks))-len(rolling.ByGuest(least.Blocks)), "problem")
	if n := len(parts); n > 1 {
		parts = append(parts[:n-2], parts[n-2]+" and "+parts[n-1])
	}
	return []string{fmt.Sprintf(`With drain = "auto", this run %s %s.`, verb, strings.Join(parts, ", "))}
}
