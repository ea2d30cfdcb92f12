package ha

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/pxrun/pxrun/modules/internal/resilience"
)

// step is one change as the pure decisions of this family give it: what is shown, and the commands that make it.
type step struct {
	id, summary   string
	action        module.Action
	risk          module.Risk
	stops         []module.Stop
	before, after any
	leaves        any // see effect
	predicted     string
	// shutsDown marks a step that shuts a guest down. Several of them run at once.
	shutsDown bool
	// first waits for what the commands need. nil: nothing.
	first func(ctx context.Context, t module.Target, host string) error
	// commands are arguments of ha-manager, run in their order.
	commands [][]string
	// goal is what the commands ask of the HA manager, if anything: see awaitTogether.
	goal goal
	// then waits for what the commands set in motion. nil: nothing.
	then func(ctx context.Context, t module.Target, host string) error
}

// shutdownsAtOnce limits how many guests of a task shut down together.
const shutdownsAtOnce = 8

// plan makes changes of steps. The last one shows the moves that all of them cause, and waits for those. own are the guests
// of a rule or group: a move that is still due for one of them is a change even without steps, as after an interrupted run.
func (w *world) plan(ctx context.Context, t module.Target, steps []step, own []string, timeout time.Duration) ([]module.Change, error) {
	idle := len(steps) == 0
	if idle {
		if len(own) == 0 || w.Manager == nil || w.Manager.Disarmed != "" {
			return nil, nil
		}
		steps = []step{{id: "settle", action: module.Run, summary: "wait until the HA manager has migrated the guests"}}
	}
	last := &steps[len(steps)-1]
	then := last.then // it follows the moves, whose failure would only make it time out
	last.then = nil
	changes := w.changes(steps)
	if err := w.guardStops(ctx, t, steps, changes); err != nil {
		return nil, err
	}
	w.before.Guests = slices.Clone(w.Guests)
	for _, e := range forecast.Each[effect](forecast.Own(0, changes...)) {
		w.project(e)
	}
	w.Guests = w.before.Guests
	c := &changes[len(changes)-1]
	edit := moves.Edit{Before: w.before, After: w.State, Nodes: w.nodes, Own: own, Timeout: timeout, First: &changes[0]}
	if err := edit.Foresee(ctx, t, c); err != nil || idle && c.Impact.Moves == 0 {
		return nil, err
	}
	if refusal := w.checkServices(t, steps, c.Impact.Migrations); refusal != nil {
		return nil, module.Refusals{refusal}
	}
	if err := w.declareLosses(ctx, t, c, w.recoveredByEdit, keepData); err != nil {
		return nil, err
	}
	w.warnOfRemovedRules(t)
	resilience.Attach(c, func(l *resilience.Layout) { l.SetHA(w.State) })
	resilience.Review(t, changes)
	if apply := c.Apply; then != nil {
		c.Apply = func(ctx context.Context, t module.Target) error {
			if err := apply(ctx, t); err != nil {
				return err
			}
			return then(ctx, t, w.actor)
		}
	}
	return changes, nil
}

func (w *world) changes(steps []step) []module.Change {
	out := make([]module.Change, len(steps))
	for i, s := range steps {
		host := w.actor
		object, _, _ := strings.Cut(s.id, "/")
		if s.predicted == "" && w.projected[object] {
			s.predicted = "an earlier task changes this HA setting first"
		}
		impact := module.Impact{Stops: s.stops}
		if _, resource := s.leaves.(ha.Resource); resource {
			impact.Switch("HA for "+object, s.action == module.Delete, s.action == module.Create)
		}
		out[i] = module.Change{
			ID: "ha/" + s.id, Host: host, Summary: s.summary, Action: s.action, Risk: s.risk, Before: s.before, After: s.after, Predicted: s.predicted,
			Impact: impact,
			Intent: effect{object, s.leaves, s.action == module.Delete},
			Apply: func(ctx context.Context, t module.Target) error {
				if s.first != nil {
					if err := s.first(ctx, t, host); err != nil {
						return err
					}
				}
				for _, args := range s.commands {
					if err := manager(ctx, t, host, args...); err != nil {
						return err
					}
				}
				if s.then == nil {
					return nil
				}
				return s.then(ctx, t, host)
			},
		}
		if s.shutsDown {
			out[i].Group, out[i].Slots = w.shutdownGroup(s.goal.sid), map[string]int{"ha-shutdown": shutdownsAtOnce}
		}
	}
	return out
}

// mixedRefusal is why nothing is changed while a cluster runs both major releases.
func mixedRefusal(gate string) *module.Refusal {
	return &module.Refusal{
		Gate: gate, Saw: "the cluster has both Proxmox VE 8 and 9 nodes: HA groups are no longer reliable, and HA rules cannot be created yet",
		Want: "one major release on all nodes",
		Look: "pveversion", Fix: "finish the upgrade and apply again; Proxmox VE converts existing groups to rules",
	}
}
