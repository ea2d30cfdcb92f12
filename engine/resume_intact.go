package engine

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc/iter"
)

// A file or service may differ on a resume because a later command of the run has changed it, or because a person has
// done so after the failure. Only the second must be restored. So a run that fails checks its completed tasks once more,
// and stores which of them were still intact.

// intactWithin bounds that check.
const intactWithin = 20 * time.Second

// What the check stores for a task, host and item. The empty text means that it could not be made.
const (
	stateIntact  = "intact"
	stateAltered = "altered"
)

// declaresState reports whether a task with this footprint brings a file, a unit or the like to a state.
func (n *node) declaresState(f traits.Footprint) bool {
	return n.spec.Purpose == module.State && f.Reads == traits.System && !f.OutputsOfChange
}

func (n *node) stateKey(host, item string) string {
	return "state" + n.outputsKey(approvedKey{n.task.Path, host, item})
}

// saveStates makes the check at the end of a run that may be resumed.
func (r *run) saveStates(ctx context.Context) {
	last := -1
	for i, rec := range r.records {
		if rec.acted.Load() {
			last = i
		}
	}
	tasks := lists.Filter(r.b.nodes[:max(last, 0)], func(n *node) bool {
		return n.isGeneral() && !n.whole() && n.declaresState(n.footprint(nil))
	})
	if r.e.cfg.Outputs == nil || len(tasks) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, intactWithin)
	defer cancel()
	if !r.undos.mayRevert() { // nothing is read, but what an earlier process has stored is replaced
		cancel()
	}
	r.e.links.forgetReads(everyHost)
	iter.Iterator[string]{MaxGoroutines: r.e.cfg.Parallelism}.ForEach(r.b.hosts, func(host *string) {
		for _, n := range tasks {
			if r.hasPerformed(n, *host) {
				r.saveState(ctx, n, *host)
			}
		}
	})
}

// hasPerformed reports whether a task has succeeded on a host. For a run_once task, that is only the host that has run it.
func (r *run) hasPerformed(n *node, host string) bool {
	rec := r.records[n.index]
	rec.mu.Lock()
	defer rec.mu.Unlock()
	o := rec.outcomes[host]
	succeeded := o != nil && (o.status == event.OK || o.status == event.Changed)
	return succeeded && (!n.once() || o == n.doneOnce)
}

func (r *run) saveState(ctx context.Context, n *node, host string) {
	results := r.results.view()
	items, _, _ := r.e.itemsOf(r.b, n, host, results)
	for _, item := range items {
		c := n.evaluate(r.e.scope(r.b, n, r.b.host(host), item, results), nil)
		state := r.readState(ctx, n, c)
		_ = r.e.cfg.Outputs.SaveOutputs(n.stateKey(host, c.item), []byte(state)) // a resume can do without it
	}
}

func (r *run) readState(ctx context.Context, n *node, c *call) string {
	on := n.actsOn(r.b, c.host)
	if !c.known() || ctx.Err() != nil || r.e.links.failed(on.Name) {
		return ""
	}
	changes, err := n.plan(ctx, &target{e: r.e, b: r.b, n: n, hosts: []inventory.Host{*on}}, c)
	switch {
	case err != nil:
		return ""
	case slices.ContainsFunc(changes, provable):
		return stateAltered
	}
	return stateIntact
}

// restoresState reports whether a resume brings a completed task to its state again. findLater finds a later change of
// the run that may have affected that state.
func (w *pastWork) restoresState(n *node, c *call, findLater func(func(*certainty.Change) bool) *certainty.Change) bool {
	if !w.e.cfg.Past.Ended {
		return false
	}
	var state []byte
	if w.e.cfg.Outputs != nil {
		state, _ = w.e.cfg.Outputs.LoadOutputs(n.stateKey(c.host, c.item))
	}
	mayBeCause := func(change *certainty.Change) bool {
		return (string(state) == stateAltered || change.IsDirect()) && !w.isSureToRepeat(change)
	}
	return string(state) == stateIntact || findLater(mayBeCause) == nil
}

// isSureToRepeat reports whether a change is that of a command without a guard that has not succeeded for any item.
// Its next attempt needs the state that the first one had.
func (w *pastWork) isSureToRepeat(change *certainty.Change) bool {
	n := w.b.nodes[change.Task]
	if _, t := w.taskOn(n, change.Subject); t.IsDone() || len(t.Made) > 0 || !n.isGeneral() {
		return false
	}
	args, _ := n.argumentsOf(Scope{Host: w.b.host(change.Subject)})
	return args != nil && footprintOf(args).Reads == traits.Nothing
}
