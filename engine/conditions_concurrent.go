package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// A plan is conditional if another change of the same run may affect the task first. conditions.go handles the changes of
// earlier tasks. This file handles work without a fixed order: the hosts of one task, the branches of a parallel block, and
// the hosts of a rolling block. It runs after that work has been planned, when planner.changed has all of its changes.

// unlessDoneElsewhere is the condition shown for a change to a shared file, which another host may make first.
const unlessDoneElsewhere = "unless another host has done so"

// markSharedPaths makes a task conditional whose hosts change the same shared file at the same time.
func (p *planner) markSharedPaths(n *node, plans []HostPlan) {
	for i := range plans {
		h := &plans[i]
		if h.Condition != "" || len(h.Changes) == 0 || !slices.ContainsFunc(h.footprint.WritePaths, certainty.IsShared) {
			continue
		}
		others := func(c *certainty.Change) bool { return c.Task == n.index && c.Subject != h.Host }
		if p.changed.Affecting(h.reader, others) != nil {
			h.Condition, h.Code = unlessDoneElsewhere, reasons.SharedPath
			h.result = nil
		}
	}
}

// markConcurrent goes over the tasks of a parallel or rolling block once more. A task that stands later in the block may
// run earlier there, on another host or in another branch. mayPrecede selects such changes.
func (p *planner) markConcurrent(tasks []TaskPlan, mayPrecede func(c *certainty.Change, n *node, host string) bool) {
	if !p.plan.Conditional {
		return
	}
	inBlock := map[int]bool{}
	nodes := make([]*node, len(tasks))
	for i, tp := range tasks {
		nodes[i] = p.b.byPath(tp.Step)
		inBlock[nodes[i].index] = true
	}
	causes := map[string]*certainty.Change{} // by the path of each task that was marked
	// Marking a task adds possible changes, which may affect further tasks. Repeat until nothing is marked.
	for marked := true; marked; {
		marked = false
		for i, n := range nodes {
			for j := range tasks[i].Hosts {
				h := &tasks[i].Hosts[j]
				isCertain := cmp.Or(h.Condition, h.Deferred, h.Error) == ""
				isExempt := h.Code == reasons.DoneBefore || n.spec.Serves || p.idle[h.Host] != nil
				if !isCertain || isExempt {
					continue
				}
				counts := func(c *certainty.Change) bool { return inBlock[c.Task] && mayPrecede(c, n, h.Host) }
				ofFacts := n.changeOfOtherFacts(h.Host, p.changed.Affecting, counts)
				if cause := cmp.Or(p.changed.Affecting(h.reader, counts), ofFacts, n.inheritedCause(causes)); cause != nil {
					p.makeConditionalLate(n, h, cause)
					causes[n.task.Path] = cause
					marked = true
				}
			}
		}
	}
}

// inheritedCause returns the change that made a task conditional whose result n uses, or nil.
func (n *node) inheritedCause(causes map[string]*certainty.Change) *certainty.Change {
	if len(causes) == 0 {
		return nil
	}
	for _, r := range n.task.refers(nil) {
		if cause := causes[r.Path]; cause != nil {
			return cause
		}
	}
	return nil
}

// makeConditionalLate makes a plan conditional after its result was already published to later tasks as certain.
func (p *planner) makeConditionalLate(n *node, h *HostPlan, cause *certainty.Change) {
	if h.Skipped != "" {
		args, _ := n.argumentsOf(p.e.scope(p.b, n, p.b.host(h.Host), nil, p.results.view()))
		h.footprint = n.footprint(args)
		h.reader = n.readerOf(n.actsOn(p.b, h.Host).Name, h.footprint)
	}
	p.makeConditional(n, h, cause)
	p.addChanges(n, h)
	p.results.put(n.task, map[string]HostResult{h.Host: n.unknownResult()})
}
