package engine

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/inventory"
)

// The result of a run that drains nodes comes from the cluster: it has succeeded only if the guests that should run do run.
// Config.CloseGuests decides that, and starts guests. This file calls it, and carries its list into the summary.

// readOnlyClosingWithin bounds how long the closing step delays the end of an interrupted run.
const readOnlyClosingWithin = 15 * time.Second

// Guests implements module.Upgrade.
func (t *target) Guests() asfound.Keeper { return t.e.guestsOf(t.Cluster()) }

func (e *Engine) guestsOf(cluster *inventory.Cluster) asfound.Keeper {
	e.guests.mu.Lock()
	defer e.guests.mu.Unlock()
	if _, known := e.guests.byCluster[cluster.Name]; !known {
		e.guests.byCluster[cluster.Name] = asfound.NewKeeper()
	}
	return e.guests.byCluster[cluster.Name]
}

// guestKeepers has the record of each cluster. Only `pxrun release` works on more than one.
type guestKeepers struct {
	mu        sync.Mutex
	byCluster map[string]asfound.Keeper
}

// callClosingStep calls the step for the cluster of the run's book.
func (r *run) callClosingStep(ctx context.Context, when module.Closing) (down []module.GuestDown, err error) {
	cluster := r.b.rb.Cluster
	if r.e.cfg.CloseGuests == nil || cluster == nil {
		return nil, nil
	}
	r.e.links.anew()
	n := &node{task: &Task{Name: "guests"}, spec: module.Spec{Name: "guests_running"}}
	t := r.newTarget(n, r.b.inventory(cluster.Nodes))
	t.acts = !when.ReadOnly || when.Reverting != "" // The undos run after an interrupt too, and the step prepares them.
	err = guard(n.spec.Name, func() (err error) {
		down, err = r.e.cfg.CloseGuests(ctx, t, when)
		return err
	})
	return down, cause(ctx, err)
}

// hasDrained reports whether any attempt of the run has drained a node, or has inherited the guests of another run.
func (r *run) hasDrained() bool {
	past, cluster := r.e.cfg.Past, r.b.rb.Cluster
	if cluster == nil {
		return false
	}
	record := r.e.guestsOf(cluster).Record()
	return record != nil && len(record.Guests) > 0 || past != nil && len(past.Nodes.List(cluster.Nodes)) > 0
}

// closeGuests gives the verdict at the end of an attempt. failure is the run's error so far.
func (r *run) closeGuests(ctx context.Context, failure error, hasLease bool) {
	_, lostLease := errors.AsType[*LostLeaseError](r.stopped())
	if !r.hasDrained() || lostLease || r.e.isHandingOver() || r.e.cfg.Urgent || ctx.Err() != nil {
		return
	}
	ended, _ := errors.AsType[*RunError](failure)
	when := module.Closing{Final: true, Failed: failure != nil && (ended == nil || !ended.postponed), ReadOnly: r.stopped() != nil || !hasLease}
	work, stop := r.stopper.untilStopped(ctx)
	defer stop()
	if r.stopped() != nil {
		work, stop = context.WithTimeout(ctx, readOnlyClosingWithin)
		defer stop()
	}
	down, err := r.callClosingStep(work, when)
	r.e.verdict = guestVerdict{down: down, err: err}
	if err == nil && when.Failed && !when.ReadOnly {
		_ = r.undos.dropWhere(ctx, func(p pendingUndo) bool { // If the journal fails, the undos stay, and find their guests running.
			g := p.Undo.Guest
			isDown := func(d module.GuestDown) bool { return guestKey(d.Guest) == guestKey(g.Guest) }
			return p.Run == r.e.cfg.RunID && g != nil && g.From == g.To && !slices.ContainsFunc(down, isDown)
		})
	}
}

// guestVerdict is the result of the last closing step. err says that the step has not finished.
type guestVerdict struct {
	down []module.GuestDown
	err  error
}

// failure is nil unless a difference is left, or may be.
func (v guestVerdict) failure() error {
	var names []string
	for _, d := range v.down {
		if d.Difference {
			names = append(names, d.Guest+" on "+d.Node)
		}
	}
	switch {
	case len(names) == 1:
		return &RunError{Status: event.Failed, partly: true, Reason: names[0] + " should run, but is down"}
	case len(names) > 1:
		return &RunError{Status: event.Failed, partly: true, Reason: humanize.Few(names, 6) + " should run, but are down"}
	case v.err != nil:
		return &RunError{Status: event.Failed, partly: true, Reason: "cannot verify that the guests run: " + v.err.Error()}
	}
	return nil
}

// startDrainedGuests has the closing step start the guests of a node whose drain is being reverted. It returns those that are down.
// After an interrupt, it starts none.
func (r *run) startDrainedGuests(ctx context.Context, node string, hurried bool) []module.GuestDown {
	if r == nil {
		return nil
	}
	when := module.Closing{Reverting: node, Hurried: hurried, ReadOnly: r.stopped() != nil}
	if when.ReadOnly {
		var stop func()
		ctx, stop = context.WithTimeout(ctx, readOnlyClosingWithin)
		defer stop()
	}
	down, _ := r.callClosingStep(ctx, when) // The end of the run reports them.
	return down
}

// runOn returns a run without tasks, for the closing step of a node's cluster; nil if the node has no cluster.
func (e *Engine) runOn(site *inventory.Site, node string) *run {
	host, _ := site.Host(node)
	cluster, found := site.Cluster(host.Cluster)
	if !found {
		return nil
	}
	b, _ := e.readBook(&Runbook{Name: e.cfg.Command, Site: site, Cluster: cluster}) // It has no steps that could be wrong.
	return e.newRun(b, newStopper(), e.newState())
}

// CloseGuests runs the closing step after Undo, for the clusters of some nodes. It first starts the guests of those nodes, even if a
// node stays out of service. The error is nil if no difference is left.
func (e *Engine) CloseGuests(ctx context.Context, site *inventory.Site, nodes []string) ([]module.GuestDown, error) {
	held, release, err := e.Hold(ctx, site, nodes)
	if err != nil {
		return nil, err
	}
	defer release()
	var all guestVerdict
	for _, cluster := range site.Clusters {
		own := lists.Common(nodes, cluster.Nodes)
		if len(own) == 0 {
			continue
		}
		r := e.runOn(site, own[0])
		for _, node := range own {
			r.startDrainedGuests(held, node, false)
		}
		down, err := r.callClosingStep(held, module.Closing{Final: true})
		all = guestVerdict{down: append(all.down, down...), err: errors.Join(all.err, err)}
	}
	return all.down, all.failure()
}
