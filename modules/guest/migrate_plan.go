package guest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// step is one guest of the task with the move that was decided for it.
type step struct {
	guest guest.Guest
	guest.Move
	// mine is a guest that is on its way already, by a job of an earlier run.
	mine bool
}

// place is where a guest is and how it goes there, as plans show it.
type place struct {
	Node string `json:"node"`
	// How and Takes are of a move that is to be made.
	How   string `json:"how,omitempty"`
	Takes string `json:"takes,omitempty"`
	Down  string `json:"down,omitempty"`
}

// withFollowers adds the guests that the HA manager takes along with the chosen ones, and their targets to args
// (pve-ha-manager 5.2.0, Manager.pm, queue_resource_motion).
func (w *world) withFollowers(t module.Target, chosen []guest.Guest, args *migrateArgs) ([]guest.Guest, error) {
	targets := map[string]inventory.NodeRef{}
	maps.Copy(targets, args.Targets)
	args.Targets = targets
	rules := w.HA.Recovery(w.Site.Names())
	for _, g := range chosen {
		to := args.target(g.ID)
		if !g.ByHA() || to == g.Node || to == "" {
			continue
		}
		together := lists.Without(rules.Partners(g.SID()), g.SID())
		for _, f := range w.Guests {
			switch named := slices.ContainsFunc(chosen, func(c guest.Guest) bool { return c.ID == f.ID }); {
			case !f.ByHA() || !slices.Contains(together, f.SID()) || !named && f.Node == to:
			case !named:
				chosen, targets[strconv.Itoa(f.ID)] = append(chosen, f), inventory.NodeRef(to)
				t.Warn(f.Node, fmt.Sprintf("%s migrates with %s to %s: an HA rule keeps them together", f, g, to))
			case args.target(f.ID) != to:
				return nil, &module.Refusal{
					Host: g.Node, Gate: fmt.Sprintf("migrate %s to %s", g, to),
					Saw:  fmt.Sprintf("an HA rule keeps %s together with this guest, but the two guests have different targets", f),
					Want: "the same target for both guests", Look: "ha-manager rules config", Fix: "use the same target, or disable the rule",
				}
			}
		}
	}
	return chosen, nil
}

// decide decides the move of each guest. What those before bring to a node counts for those after. Guests that are where they
// belong are left out.
func (w *world) decide(chosen []guest.Guest, args migrateArgs, mine map[int]bool) []step {
	var out []step
	promised := map[string]int64{}
	for _, g := range chosen {
		to := args.target(g.ID)
		if to == g.Node {
			continue
		}
		if to == "" {
			m := guest.Move{Reasons: []guest.Reason{{Code: guest.NoTarget, Saw: "no target is specified for the guest", Want: "a node", Look: "pvecm nodes",
				Fix: fmt.Sprintf("targets = { \"%d\" = \"…\" }", g.ID)}}}
			out = append(out, step{guest: g, Move: m})
			continue
		}
		if moves.Heading(g, to) { // the manager's own work is no obstacle
			mine[g.ID], g.Managed.Service.State = true, "started"
		}
		o := args.options()
		o.Promised, o.Mine = promised[to], mine[g.ID]
		m := guest.CanMove(w.Site, g, to, o)
		running, _ := w.Runs(g)
		if running && g.Kind == guest.VM && !args.Live {
			m.Reasons = append(m.Reasons, guest.Reason{
				Code: guest.NeedsRestart, Saw: "the VM is running, and live = false", Want: "a stopped VM",
				Look: fmt.Sprintf("qm status %d", g.ID), Fix: "stop the VM", Override: permit.Set("live", true),
			})
			m.Way = guest.Nowhere
		}
		if running && m.Can() {
			promised[to] += g.Memory
		}
		if mine[g.ID] {
			m.Notes = append(m.Notes, guest.Reason{Saw: "its migration from an earlier run is still running; waiting for it"})
		}
		out = append(out, step{guest: g, Move: m, mine: mine[g.ID]})
	}
	return out
}

// leftOut tells of a guest that is not touched because --limit leaves out its node, or the one that it is to go to.
func leftOut(t module.Target, g guest.Guest, to string) bool {
	for _, node := range []string{g.Node, to} {
		if node != "" && !t.Selected(node) {
			t.Warn(g.Node, fmt.Sprintf("skipping %s: %s is %s", g, node, offline.WhyExcluded(t, node)))
			return true
		}
	}
	return false
}

// consult asks Proxmox VE itself about the guests that could move (reference §6.4).
func (w *world) consult(ctx context.Context, t module.Target, steps []step, o guest.Options) error {
	byNode := map[string][]guest.Guest{}
	var order []string
	for _, s := range steps {
		if !w.HasPreconditions(s.guest) || !s.Can() || s.mine {
			continue
		}
		if byNode[s.guest.Node] == nil {
			order = append(order, s.guest.Node)
		}
		byNode[s.guest.Node] = append(byNode[s.guest.Node], s.guest)
	}
	for _, node := range order {
		conn, err := t.Conn(ctx, node)
		if err != nil {
			return err
		}
		said, err := guest.ReadPreconditions(ctx, node, conn, byNode[node])
		if err != nil {
			return err
		}
		for i := range steps {
			if p, asked := said[steps[i].guest.ID]; asked && steps[i].guest.Node == node {
				steps[i].Add(p, o)
			}
		}
	}
	return nil
}

// refuse makes refusals of all reasons. What an earlier task of the plan is going to move is judged when it has moved.
func refuse(steps []step, coming map[int]string) module.Refusals {
	var out module.Refusals
	for _, s := range steps {
		if _, early := coming[s.guest.ID]; !early {
			out = append(out, s.mover("", migrateArgs{}).Refused()...)
		}
	}
	return out
}

// mover makes the move.
func (s step) mover(actor string, args migrateArgs) *moves.Move {
	return &moves.Move{
		Guest: s.guest, Move: s.Move, Mine: s.mine, Actor: actor, Options: args.options(), Shutdown: args.ShutdownTimeout, Timeout: args.MoveTimeout,
		Network: args.MigrationNetwork, Bwlimit: args.Bwlimit,
	}
}

// changeID names the move of a guest.
func changeID(id int) string { return fmt.Sprintf("guest/%d", id) }

// foretold are the moves of guests that do not exist yet, while earlier tasks may make them.
func foretold(w *world, t module.Target, args migrateArgs) []module.Change {
	if !forecast.Of(t).AnyFor(forecast.Need{Thing: traits.Guest}) {
		return nil
	}
	var out []module.Change
	for _, id := range args.Guests {
		if g, there := w.Guest(id); there && g.Node == args.target(id) {
			continue
		}
		to := args.target(id)
		out = append(out, module.Change{
			ID: changeID(id), Host: w.actor, Action: module.Update, Summary: fmt.Sprintf("migrate guest %d to %s", id, to), After: place{Node: to},
			Intent:    []rolling.Relocation{{Guest: guest.Guest{ID: id}, To: to}},
			Predicted: "the guest does not exist yet: an earlier task may create it",
			Apply:     func(context.Context, module.Target) error { return fmt.Errorf("guest %d does not exist", id) },
		})
	}
	return out
}

// changes are the moves as a plan has them. They go in a sliding window, so many at once from and to each node.
func (w *world) changes(steps []step, args migrateArgs, coming map[int]string) []module.Change {
	var out []module.Change
	for _, s := range steps {
		from, g := s.guest.Node, s.guest
		c := module.Change{
			ID: changeID(g.ID), Host: from, Action: module.Update, Group: "migrate",
			Slots:   map[string]int{"from " + from: args.Parallel, "to " + s.Target: args.Parallel},
			Summary: fmt.Sprintf("migrate %s from %s to %s, %s", g, from, s.Target, s.Way),
			Before:  place{Node: from}, After: s.place(args.speed()), Varies: true,
			Intent: []rolling.Relocation{{Guest: g, To: s.Target, Way: s.Way}},
			Apply: func(ctx context.Context, t module.Target) error {
				return s.mover(w.actor, args).Run(ctx, t)
			},
		}
		c.Impact.Migrations = []module.Moved{{Guest: g.String(), From: from, To: s.Target}}
		for _, n := range s.Notes {
			if n.Code == guest.PrivateBridge {
				c.Impact.Warnings = append(c.Impact.Warnings, g.String()+": "+n.Saw)
			}
		}
		if s.ByHA {
			c.Summary += " through the HA manager"
		}
		if s.Way == guest.Restart {
			c.Risk = module.RiskDisruptive
			c.Impact.Stops = []module.Stop{{Guest: g.String(), For: s.Downtime(args.speed())}}
		}
		if at, early := coming[g.ID]; early {
			if at == s.Target {
				continue
			}
			c.Predicted = "an earlier task migrates the guest to " + at
		}
		if w.Coming != "" {
			c.Predicted = w.Coming
		}
		out = append(out, c)
	}
	return out
}

// place is where a move leads, with what it costs.
func (s step) place(speed guest.Speed) place {
	p := place{Node: s.Target, How: s.String(), Takes: fmt.Sprintf("about %s at %s/s", rough(s.Duration(speed)), guest.FormatBytes(int64(speed)))}
	if down := s.Downtime(speed); s.Way == guest.Restart {
		p.Down = "about " + rough(down)
	}
	for _, n := range s.Notes {
		if n.Code != guest.PrivateBridge { // that one is a warning
			p.How += "; " + n.Saw
		}
	}
	return p
}

// rough is a duration without what nobody knows of it.
func rough(d time.Duration) string {
	switch {
	case d >= time.Hour:
		d = d.Round(5 * time.Minute)
	case d >= 5*time.Minute:
		d = d.Round(time.Minute)
	default:
		d = d.Round(5 * time.Second)
	}
	return humanize.Span(d)
}
