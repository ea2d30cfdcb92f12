package provision

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// aPerson is the name of the gate that asks.
const aPerson = "ask"

func (r *recovery) knowsGates() error {
	known := []string{aPerson}
	for _, g := range r.t.Rules().Gates() {
		known = lists.AppendNew(known, g.Name)
	}
	for _, name := range r.Gates {
		if !slices.Contains(known, name) {
			return r.refuse(strings.TrimSuffix(fmt.Sprintf("the site has no gate block %q.%s", name, diag.DidYouMean(name, known)), "."),
				"one of "+strings.Join(known, ", "), "correct the name, or declare the gate")
		}
	}
	return nil
}

// planStarts finishes the restored guests, one startup order after the other.
func (r *recovery) planStarts() (changes []module.Change, err error) {
	all := map[int]blueprint{}
	for _, g := range r.guests.Guests {
		if g.Unfinished {
			all[g.ID] = blueprint{g, guestconf.Parse(g.Kind, r.texts[g.ID])}
		}
	}
	maps.Copy(all, r.earlier.restored)
	withheld, err := r.withheld(all)
	if err != nil {
		return nil, err
	}
	var waiting []guest.Guest
	starts := map[int]bool{}
	for id, b := range all {
		if mark, _ := restoreMarkOf(b.config, id); mark.recovery && withheld[id] != keepsMark {
			starts[id] = mark.start && r.Start != "none" && !slices.Contains(r.StayStopped, id)
			if edited, ok := r.earlier.blueprints[id]; ok {
				b = edited
			}
			if r.isAside(id) || (starts[id] && r.heldBySetback(b)) {
				continue
			}
			waiting = append(waiting, b.Guest)
		}
	}
	slices.SortFunc(waiting, guest.StartOrder)
	passed, delay := -1, time.Duration(0)
	queue := &moves.StartQueue{}
	edits := &postponedEdits{remaining: len(waiting)}
	for _, g := range waiting {
		if rank := g.Startup.Rank(); starts[g.ID] && rank > passed {
			changes = append(changes, r.planWaits(passed, rank, delay)...)
			if len(r.gatesBetween(passed, rank)) > 0 { // no guest may start early across a gate
				queue = &moves.StartQueue{}
			}
			passed, delay = rank, 0
		}
		if starts[g.ID] {
			delay = max(delay, g.Startup.Up)
		}
		changes = append(changes, r.releasing(queue, edits, g, starts[g.ID], withheld[g.ID]))
	}
	for i := range changes {
		if forecast.Of(r.t).Will(forecast.Guests) {
			changes[i].Predicted = "earlier tasks restore and configure the guests"
		}
	}
	return changes, r.knowsGates()
}

// gatesBetween returns the names of the gates between two startup orders, by the order that they follow.
func (r *recovery) gatesBetween(from, to int) map[int]string {
	gates := map[int]string{}
	for text, name := range r.Gates {
		if order, err := strconv.Atoi(text); err == nil && order >= from && order < to {
			gates[order] = name
		}
	}
	return gates
}

// planWaits are the delay and the gates between two orders. After a cut, the gates of all earlier orders are asked again.
func (r *recovery) planWaits(from, to int, delay time.Duration) (changes []module.Change) {
	wait := func(id, summary string, apply func(context.Context, module.Target) error) {
		changes = append(changes, module.Change{ID: id, Action: module.Run, Imperative: true, Summary: summary, Apply: apply})
	}
	if delay > 0 {
		wait(fmt.Sprint("delay/", from), fmt.Sprintf("wait for %s, the startup delay of order %d", delay, from),
			func(ctx context.Context, t module.Target) error { return t.Sleep(ctx, delay) })
		changes[0].Shown = fmt.Sprintf("wait for %s, the startup delay of order %d", humanize.Span(delay), from)
	}
	gates := r.gatesBetween(from, to)
	for _, order := range slices.Sorted(maps.Keys(gates)) {
		name, summary := gates[order], "wait for the gate "+gates[order]
		if name == aPerson {
			summary = "ask whether the next guests may start"
		}
		wait(fmt.Sprint("gate/", order), summary, func(ctx context.Context, t module.Target) error {
			if name == aPerson {
				return t.Outside().Confirm(ctx, t.Host().Name, fmt.Sprintf("The guests up to startup order %d are running. Start the next guests?", order))
			}
			for _, g := range slices.DeleteFunc(t.Rules().Gates(), func(g module.Gate) bool { return g.Name != name }) {
				if err := g.Ask(ctx); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return changes
}

func (r *recovery) releasing(queue *moves.StartQueue, edits *postponedEdits, g guest.Guest, starts bool, restrained restraint) module.Change {
	l := r.of(g.ID).lifecycle
	release := r.releaseAction(l, starts, restrained)
	retry := module.Change{Apply: retryWhileLocked(g, r.releaseAction(l, false, restrained))}
	r.alone(&retry, g, "its last config edit", permit.Permission{})
	c := module.Change{
		ID: guestID(g.ID) + "/finish", Host: g.Node, Action: module.Run, Summary: fmt.Sprintf("complete the recovery of %s, which stays stopped", g),
		Group: fmt.Sprint("order ", g.Startup.Rank()), Slots: nodeSlots(g.Node),
		Apply: func(ctx context.Context, t module.Target) error {
			err := release(ctx, t)
			if errors.Is(err, errEditLocked) {
				edits.postpone(retry)
				return nil
			}
			return err
		},
	}
	if starts {
		c.ID, c.Summary = guestID(g.ID)+"/start", "start "+g.String()
		c.Intent = forecast.Power{Guest: g.ID, Status: stateRunning}
		apply := c.Apply
		start := queue.Add(g, func(ctx context.Context, t module.Target, onLocked func()) error {
			l.onLocked = onLocked
			return apply(ctx, t)
		})
		start.Delay = g.Startup.Up
		c.Apply = start.Run
	}
	r.alone(&c, g, "its start", permit.Permission{})
	c.Apply = edits.after(c.Apply)
	return c
}

// releaseAction returns the action that starts a guest, if it is to start, and then removes the recovery's mark.
func (r *recovery) releaseAction(l *lifecycle, starts bool, restrained restraint) applyFunc {
	reused, oldNodes := r.Reused, r.OldNodes
	return l.withGuest(func(ctx context.Context, t module.Target, now observed) error {
		now.Unfinished = false // only the mark is left
		var originals []original
		if !now.Running() { // without its mark, a boot or HA may start even a guest that stays stopped
			originals = oldCluster(oldNodes, now.Node)
		}
		boots := starts && !now.Running()
		if boots {
			originals = append(originals, originalOf(t, now.Guest, now.config()))
		}
		if err := stillAlive(ctx, t, originals, reused); err != nil {
			return module.Untouched(err)
		}
		if boots {
			if err := l.switchTo(ctx, t, now.Detail, stateRunning); err != nil {
				return err
			}
		}
		now, err := observe(ctx, t, l.ID) // HA may have started it elsewhere
		if err != nil {
			return err
		}
		description, _ := cutMark(now.config(), l.ID)
		last := lastEdit(now, description)
		if restrained == losesOnboot {
			last.Del("onboot")
		}
		err = members.Call(ctx, t, now.Node, guestCall(http.MethodPut, now.Guest, last, "config"), nil)
		if guest.FailedOnLock(err) {
			return fmt.Errorf("%w: %w", errEditLocked, err)
		}
		return err
	})
}
