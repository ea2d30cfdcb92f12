package engine

import (
	"errors"
	"path"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// A volatile read is a read-only task whose output differs every time, such as the current time. This file lets the
// tasks that use such an output get different arguments in the run, without making the plan stale.
//
// While planning, markVolatile marks the tasks that use a volatile read. keepComparedValues then leaves their values out of
// the digest of a saved plan. If a plan is stale and uses an ordinary read, volatileAdvice suggests declaring that read as
// volatile.

// markVolatile makes the changes of a task conditional if the task uses a volatile read.
func (p *planner) markVolatile(n *node, hp *HostPlan) {
	if isRead(hp.footprint) {
		p.reads.Store(n.task.Path, true)
		p.hasReads.Store(true)
	}
	if hp.footprint.Volatile {
		p.volatile.Store(n.task.Path, true)
	}
	if !p.hasReads.Load() {
		return
	}
	for _, r := range n.task.refers(nil) {
		_, read := p.reads.Load(r.Path)
		_, volatile := p.volatile.Load(r.Path)
		switch {
		case volatile && isRead(hp.footprint): // its answer varies with its arguments
			p.volatile.Store(n.task.Path, true)
		case volatile && hp.Deferred != "":
			hp.unlisted = nil
		case !hp.mayVary() && len(hp.unlisted) == 0: // There are no changes whose values may differ.
		case volatile:
			hp.varies = true
			hp.showAsReadInRun(r)
		case read:
			hp.stableReads = lists.AppendNew(hp.stableReads, path.Base(r.Path))
		}
	}
}

// markUnreviewed makes a task conditional that uses another task's result, if the plan is approved in advance. An
// unattended run then continues with the current value, and its plan has not promised the earlier one.
func (p *planner) markUnreviewed(n *node, hp *HostPlan) {
	if !p.e.cfg.Unreviewed || !hp.hasCertainValues() || !hp.mayVary() {
		return
	}
	if used := n.task.refers(nil); len(used) > 0 {
		hp.showAsReadInRun(used[0])
	}
}

// mayVary reports whether there are changes that may get other values. A dangerous change must be the one shown.
func (h *HostPlan) mayVary() bool {
	return len(h.Changes) > 0 && !slices.ContainsFunc(h.Changes, isDangerous)
}

func (h *HostPlan) showAsReadInRun(read Ref) {
	if h.Condition == "" {
		h.Condition = "with the value that task " + path.Base(read.Path) + " reads in the run"
	}
}

// withHosts copies a plan for comparison, and edits each copied HostPlan.
func (p *Plan) withHosts(edit func(*HostPlan)) *Plan {
	edited := *p
	edited.Tasks = slices.Clone(p.Tasks)
	for i := range edited.Tasks {
		hosts := slices.Clone(edited.Tasks[i].Hosts)
		for j := range hosts {
			edit(&hosts[j])
		}
		edited.Tasks[i].Hosts = hosts
	}
	return &edited
}

// keepComparedValues adds the unlisted changes, and drops what a volatile read may alter. The result is part of the stored digest.
func (h *HostPlan) keepComparedValues() {
	if !h.varies {
		h.Changes = slices.Concat(h.Changes, h.unlisted)
		return
	}
	h.Changes = lists.Map(acts(h.Changes), func(c module.Change) module.Change {
		if c.Hook != "" {
			return c
		}
		return module.Change{Host: c.Host, Action: c.Action, Risk: c.Risk, Before: c.Before}
	})
}

// addVolatileAdvice tells the reader of a *StaleError how to declare a changing value. h may be nil.
func (h *HostPlan) addVolatileAdvice(err error) error {
	if stale, ok := errors.AsType[*StaleError](err); ok && h != nil {
		stale.Differences = append(stale.Differences, h.volatileAdvice()...)
	}
	return err
}

func (h *HostPlan) volatileAdvice() []string {
	return lists.Map(h.stableReads, func(name string) string {
		return "if task " + name + " is meant to print a different value each time, set volatile = true in that task"
	})
}

// volatileAdvice is the advice for the tasks of now that differ from the saved plan p.
func (p *Plan) volatileAdvice(now *Plan) (advice []string) {
	saved := p.changesByKey()
	for _, t := range now.Tasks {
		for _, h := range t.Hosts {
			differs := func(c module.Change) bool {
				was := saved[changeKey{t.Step, h.Host, h.Item, c.ID}]
				return h.hidden[c.ID] != nil || was.Text() != c.Text() || valueDigest(was.After) != valueDigest(c.After)
			}
			if !h.varies && slices.ContainsFunc(slices.Concat(acts(h.Changes), h.unlisted), differs) {
				advice = lists.AppendNew(advice, h.volatileAdvice()...)
			}
		}
	}
	return advice
}
