package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// Suppose that one branch of a parallel block reads a file, and another branch writes it. Either may run first, so the plan
// of the read is only conditional. The write is the "cause" of that.
//
// This file marks such plans in all work without a fixed order: the hosts of one task (node), the branches of a parallel block,
// and the hosts of a rolling block. It runs after that work has been planned, when planner.changed has all of its changes.
// conditions.go handles tasks that run in order.

// unlessDoneElsewhere is the condition shown for a change to a shared file, which another host may make first.
const unlessDoneElsewhere = "unless another host has done so"

// markSharedPaths makes the plan for a host conditional if the task changes the same shared file from another host.
func (p *planner) markSharedPaths(n *node, plans []HostPlan) {
	for i := range plans {
		h := &plans[i]
		if h.isConditional() || len(h.Changes) == 0 || !slices.ContainsFunc(h.footprint.WritePaths, certainty.IsShared) {
			continue
		}
		isFromOtherHost := func(c *certainty.Change) bool { return c.Task == n.index && c.Subject != h.Host }
		if cause := p.changed.Affecting(h.whatItReads, isFromOtherHost); cause != nil {
			h.Condition, h.Code = unlessDoneElsewhere, reasons.SharedPath
			h.result = nil // No part of the result is certain any more.
		}
	}
}

// concurrentBlock is the state of markConcurrent for one parallel or rolling block.
type concurrentBlock struct {
	planner *planner
	// mayPrecede reports whether a change may happen before task n runs on a host.
	mayPrecede func(c *certainty.Change, n *node, host string) bool
	hasTask    map[int]bool                 // by the index of a task
	causes     map[string]*certainty.Change // by the path of each task that was marked
}

// markConcurrent goes over the tasks of a parallel or rolling block once more. A task that stands later in the block may
// run earlier there, on another host or in another branch.
func (p *planner) markConcurrent(tasks []TaskPlan, mayPrecede func(c *certainty.Change, n *node, host string) bool) {
	if !p.considersEarlierTasks() {
		return
	}
	block := concurrentBlock{planner: p, mayPrecede: mayPrecede, hasTask: map[int]bool{}, causes: map[string]*certainty.Change{}}
	nodes := make([]*node, len(tasks))
	for i, tp := range tasks {
		nodes[i] = p.b.byPath(tp.Step)
		block.hasTask[nodes[i].index] = true
	}
	// Marking a task adds possible changes, which may affect further tasks. Repeat until nothing is marked.
	for marked := true; marked; {
		marked = false
		for i, n := range nodes {
			if block.markAffectedPlans(n, tasks[i].Hosts) {
				marked = true
			}
		}
	}
}

func (b concurrentBlock) markAffectedPlans(n *node, plans []HostPlan) (markedAny bool) {
	for i := range plans {
		h := &plans[i]
		if !b.mayBecomeConditional(n, h) {
			continue
		}
		if cause := b.findCause(n, h); cause != nil {
			b.planner.makeConditionalLate(n, h, cause)
			b.causes[n.task.Path] = cause
			markedAny = true
		}
	}
	return markedAny
}

func (b concurrentBlock) mayBecomeConditional(n *node, h *HostPlan) bool {
	isCertain := !h.isConditional() && !h.isDeferred() && h.Error == ""
	doneBeforeResume := h.Code == reasons.DoneBefore
	blockSkipsHost := b.planner.idle[h.Host] != nil
	return isCertain && !doneBeforeResume && !n.drainsOrReturnsHost() && !blockSkipsHost
}

// findCause looks for a change that affects the task's own reads, the facts of other hosts that it uses, or a result that it uses.
func (b concurrentBlock) findCause(n *node, h *HostPlan) *certainty.Change {
	mayComeFirst := func(c *certainty.Change) bool { return b.hasTask[c.Task] && b.mayPrecede(c, n, h.Host) }
	causeViaFacts := n.changeOfOtherFacts(h.Host, b.planner.changed.Affecting, mayComeFirst)
	causeViaReads := b.planner.changed.Affecting(h.whatItReads, mayComeFirst)
	return cmp.Or(causeViaReads, causeViaFacts, n.inheritedCause(b.causes))
}

// inheritedCause checks whether n uses the result of a task that has become conditional. It returns that task's cause, or nil.
func (n *node) inheritedCause(causes map[string]*certainty.Change) *certainty.Change {
	if len(causes) == 0 {
		return nil
	}
	for _, r := range n.referencedResults() {
		if cause := causes[r.Path]; cause != nil {
			return cause
		}
	}
	return nil
}

// makeConditionalLate makes a plan conditional after its result was already published to later tasks as certain.
func (p *planner) makeConditionalLate(n *node, h *HostPlan, cause *certainty.Change) {
	if h.isSkipped() { // The task may run after all, so find out what it would read and write.
		args, _ := n.argumentsOf(p.e.scope(p.b, n, p.b.host(h.Host), nil, p.results.view()))
		h.setFootprint(n, n.actsOn(p.b, h.Host).Name, args)
	}
	p.makeConditional(n, h, cause)
	p.addChanges(n, h)
	p.results.put(n.task, map[string]HostResult{h.Host: n.unknownResult()})
}
