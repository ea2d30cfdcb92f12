package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// This file finds the tasks that an earlier change of the same run may affect, and marks their plans as conditional.
// It compares footprints, which describe what a task reads and writes. Package certainty has the rules; see ADR 123.

// prediction is the part of a HostPlan that only the planner and the approval use.
type prediction struct {
	footprint traits.Footprint
	reader    certainty.Reader
	// result holds the certain parts of the task's result, and is nil if there are none. found is the result that a
	// conditional task would have in the host's current state.
	result, found *HostResult
	// guessed says that the task's condition, hosts, items or arguments are not known, so that later tasks must not build on
	// its changes. argumentsUnknown says that the approval therefore covers the task as a whole.
	guessed, argumentsUnknown bool
	// plannedArgs are the arguments with which the changes of a general task were planned.
	plannedArgs any
	// varies says that the changes use a volatile read, so that a saved plan does not compare their values.
	varies bool
	// unlisted are the changes that a deferred task would make with the current outputs of earlier reads. They are not
	// shown, and are used only to compare with a saved plan.
	unlisted []module.Change
	// stableReads are the names of the reads that the task uses, and that could be declared as volatile.
	stableReads []string
	// itemsUnknown marks the plan that stands for all items of a host.
	itemsUnknown bool
	// replaysFailure says that the error is that of an earlier process of the run.
	replaysFailure bool
	blockPrediction
}

// isUnpredictable reports whether the task's changes are unknown or only guessed, so that later tasks cannot rely on
// them.
func (h HostPlan) isUnpredictable() bool { return h.Deferred != "" || h.guessed }

// mayChange reports whether the run may make a change for this host and item.
func (h HostPlan) mayChange() bool {
	checkedAgain := h.Condition != "" && h.footprint.Writes != traits.Nothing
	return len(acts(h.Changes)) > 0 || h.Deferred != "" || checkedAgain
}

// footprintOf is the footprint that arguments declare; the zero value if they declare none.
func footprintOf(args any) traits.Footprint {
	if f, declared := args.(traits.Footprinter); declared {
		return f.Footprint()
	}
	return traits.Footprint{}
}

// isGeneral reports whether the task uses a general-purpose module, such as those for commands and files, rather than
// a module for Proxmox VE objects. The arguments of such a module declare its footprint.
func (n *node) isGeneral() bool {
	n.general.once.Do(func() { _, n.general.is = n.task.Module.NewArgs().(traits.Footprinter) })
	return n.general.is
}

// footprint returns what the task reads and writes with the given arguments, which may be nil.
func (n *node) footprint(args any) traits.Footprint {
	if f, declared := n.task.Module.(traits.Footprinter); declared {
		return f.Footprint()
	}
	if n.isGeneral() && args == nil {
		args = n.task.Module.NewArgs()
	}
	switch {
	case n.isGeneral():
		return footprintOf(args)
	case n.spec.Purpose == module.Check:
		return traits.Footprint{} // checks of the cluster make their own forecasts
	case n.spec.Purpose == module.Procedure:
		return traits.Footprint{Writes: traits.System}
	}
	return traits.Footprint{Reads: traits.Objects, Writes: traits.System}
}

func (n *node) readerOf(host string, f traits.Footprint) certainty.Reader {
	return certainty.Reader{Host: host, Reach: f.Reads, Paths: f.ReadPaths, ClusterWide: n.spec.Scope == module.PerCluster}
}

// evidenceOf collects what decides how certain a task is, and gives the plan the task's footprint.
func (p *planner) evidenceOf(n *node, s *subject, c *call, hp *HostPlan) certainty.Evidence {
	e := certainty.Evidence{UnknownArguments: c.unknown != "" && !c.unknownCondition, UnknownCondition: c.unknownCondition}
	if !p.plan.Conditional {
		return e
	}
	if c.known() && c.skip == "" {
		hp.footprint = n.footprint(c.args)
		hp.reader = n.readerOf(s.on[0].Name, hp.footprint)
	}
	earlier := p.comesBefore(n, s.name)
	e.Cause = p.changed.Affecting(hp.reader, earlier)
	if e.Cause == nil && n.task.NeedsFacts {
		e.Cause = n.changeOfFacts(s.name, p.changed.Affecting, earlier)
	}
	if e.Cause != nil && c.args != nil && !n.isGeneral() {
		hp.footprint.Deletion = n.deletionOf(n.task.Module.Args().Encode(c.args))
	}
	return e
}

// comesBefore selects the changes that are certain to precede a task on a host: those of earlier tasks, and of its own
// earlier items. The other hosts of a rolling block have no fixed order, and are left to markConcurrent.
func (p *planner) comesBefore(n *node, host string) func(*certainty.Change) bool {
	return func(c *certainty.Change) bool {
		sameBlock := n.block != nil && p.b.nodes[c.Task].block == n.block
		if c.Task == n.index || sameBlock {
			return c.Task <= n.index && (c.Subject == host || n.isDelegated())
		}
		return c.Task < n.index
	}
}

// makeConditional marks a plan as one that an earlier change may affect.
func (p *planner) makeConditional(n *node, hp *HostPlan, cause *certainty.Change) {
	earlier := p.b.nodes[cause.Task]
	hp.Condition = "if needed after task " + earlier.task.Name
	hp.result = nil
	hp.Printed = ""
	if len(hp.Changes) > 0 {
		return
	}
	if p.isProbablyAffected(n, hp, cause) {
		p.doubtful.Store(n.task.Path, true)
	}
	if isRead(hp.footprint) && p.followsOnlyFiles(n, hp) {
		p.afterFiles.Store(n.task.Path, true)
	}
	if hp.footprint.Deletion != "" {
		hp.Condition = "if it exists after task " + earlier.task.Name
		hp.Changes = announceDeletion(hp)
	}
}

// isProbablyAffected reports whether the earlier changes probably alter what a task finds, and not just possibly.
func (p *planner) isProbablyAffected(n *node, hp *HostPlan, cause *certainty.Change) bool {
	if hp.footprint.Reads == traits.Anything {
		return true
	}
	return cause.Reach == traits.Listed || p.b.nodes[cause.Task].spec.Name == n.spec.Name
}

// followsOnlyFiles reports whether all earlier changes that may affect a task only write files.
func (p *planner) followsOnlyFiles(n *node, hp *HostPlan) bool {
	earlier := p.comesBefore(n, hp.Host)
	return p.changed.Affecting(hp.reader, func(c *certainty.Change) bool {
		writesFiles := c.Reach == traits.Listed && len(c.Paths) > 0
		return earlier(c) && !writesFiles
	}) == nil
}

// mayBeFixed reports whether an earlier change may remove the reason why a task cannot be planned. The modules for
// Proxmox VE's objects decide that themselves, and so does a module that refuses.
func (p *planner) mayBeFixed(n *node, hp *HostPlan, cause *certainty.Change, err error) bool {
	if cause == nil || !n.isGeneral() || errors.As(err, new(*PanicError)) {
		return false
	}
	if n.spec.Purpose == module.Check { // an assertion about facts, or a wait
		return statusOf(err) != event.Unreachable
	}
	return cause.IsDirect() && cause.Affects(hp.reader) && statusOf(err) == event.Failed
}

func (p *planner) describeCurrentFailure(cause *certainty.Change, err error) string {
	return fmt.Sprintf("the task would fail now, and is checked again after task %s: %s",
		p.b.nodes[cause.Task].task.Name, oneLineReason(refusals(err), transport.Explain(err)))
}

// recordPossibleChanges records what a task may change for a host and item, for the tasks and items after it.
func (p *planner) recordPossibleChanges(n *node, s *subject, hp *HostPlan, item *Item) {
	if hp.failsForCertain() {
		return
	}
	if len(acts(hp.Changes)) > 0 || hp.Deferred != "" {
		p.fresh.add(n, s.name)
	}
	if !p.plan.Conditional || len(s.on) == 0 {
		return
	}
	if hp.Deferred != "" || (hp.Skipped != "" && hp.Condition != "") {
		args, _ := n.argumentsOf(p.e.scope(p.b, n, p.b.host(s.name), item, p.results.view()))
		hp.footprint = n.footprint(args)
		hp.reader = n.readerOf(s.on[0].Name, hp.footprint)
	}
	p.addChanges(n, hp)
}

func (p *planner) addChanges(n *node, hp *HostPlan) {
	base := p.b.changeOf(n, hp.Host, hp.reader.Host, hp.footprint)
	if hp.Deferred != "" || (hp.Condition != "" && (n.isGeneral() || hp.guessed)) {
		p.changed.Add(base)
	}
	for _, c := range acts(hp.Changes) {
		one := p.b.changeOf(n, hp.Host, c.Host, hp.footprint)
		one.InPlace = c.Action == module.Update && !hp.footprint.Link
		switch {
		case c.Impact.Opaque || c.Hook != "":
			one.Reach = traits.Anything
		case c.Setting:
			one.Reach = traits.Objects
		case c.CacheOnly:
			one.Reach = traits.Listed
		}
		p.changed.Add(one)
	}
}

func (b *book) changeOf(n *node, subject, host string, f traits.Footprint) certainty.Change {
	return certainty.Change{
		Task: n.index, Subject: subject, Host: host, OnNode: b.clusterOf(host) != "", Reach: f.Writes, Paths: f.WritePaths,
	}
}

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
	for marked := true; marked; {
		marked = false
		for i, n := range nodes {
			for j := range tasks[i].Hosts {
				h := &tasks[i].Hosts[j]
				if cmp.Or(h.Condition, h.Deferred, h.Error) != "" || h.Code == reasons.DoneBefore || n.spec.Serves || p.idle[h.Host] != nil {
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
