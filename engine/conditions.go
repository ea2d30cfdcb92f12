package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// The planner reads the hosts before any task has run. If one task installs a package and the next edits that package's
// config file, the plan of the second task describes a state that will be gone by then. Such a plan is marked as
// conditional: "if needed after task install" (ADR 123).
//
// The installation is the cause: an earlier change that may affect what the task reads. The planner looks for a cause in
// p.changed, which has the possible changes of all tasks so far.
//
// Package certainty decides that from footprints, which say how much of a host a task reads and writes. A deferred task counts as
// a possible change, and a question to the user does not. Work without a fixed order (the hosts of a task or rolling block, and
// parallel branches) is marked once all of it is planned.
//
// A cause may also fix a task's error, so that the task is deferred instead of failing. Or it may make a result doubtful: a
// command still prints the old version of a package. plan_likely.go reads those marks.

// setFootprintAndFindCause stores in hp what the call c reads, writes and deletes. It returns the cause, or nil.
func (p *planner) setFootprintAndFindCause(n *node, s *subject, c *call, hp *HostPlan) *certainty.Change {
	if !p.considersEarlierTasks() {
		return nil
	}
	if c.runs() {
		hp.setFootprint(n, s.machines[0].Name, c.args)
	}
	cause := p.findEarlierCause(n, s.name, hp.whatItReads)
	// makeConditional needs the deletion. Only general-purpose modules, such as file, put it in the footprint themselves.
	if cause != nil && c.args != nil && !n.usesGeneralModule() {
		hp.footprint.Deletion = n.deletionOf(n.task.Module.Args().Encode(c.args))
	}
	return cause
}

// findEarlierCause returns an earlier change that may affect what the task reads, or else the host facts that its
// expressions use. It returns nil if there is no such change.
func (p *planner) findEarlierCause(n *node, host string, reads certainty.Reader) *certainty.Change {
	isEarlier := p.comesBefore(n, host)
	if change := p.changed.Affecting(reads, isEarlier); change != nil {
		return change
	}
	if n.task.NeedsFacts {
		return n.changeOfFacts(host, p.changed.Affecting, isEarlier)
	}
	return nil
}

// comesBefore returns a filter for the changes that precede a task on a host: those of earlier tasks, and those of the
// task's own earlier items.
func (p *planner) comesBefore(n *node, host string) func(*certainty.Change) bool {
	return func(c *certainty.Change) bool {
		sameTask := c.Task == n.index
		sameRollingBlock := n.isInRollingBlock() && p.b.nodes[c.Task].block == n.block
		if !sameTask && !sameRollingBlock {
			return c.Task < n.index
		}
		// Within one task or rolling block, pve2 may come before or after pve1, so only the host's own changes are known to be
		// earlier. markConcurrent deals with the others. A delegated task counts them all, since hosts may share the delegate.
		isForThisHost := c.Subject == host
		return c.Task <= n.index && (isForThisHost || n.isDelegated())
	}
}

// makeConditional marks a plan as one that an earlier change may affect.
func (p *planner) makeConditional(n *node, hp *HostPlan, cause *certainty.Change) {
	earlier := p.b.nodes[cause.Task]
	hp.Condition = "if needed after task " + earlier.task.Name
	// Only the run knows the task's result, and the value that a debug task prints.
	hp.result = nil
	hp.Printed = ""
	if len(hp.Changes) > 0 {
		return
	}
	p.rateUnchangedResult(n, hp, cause) // This notes how doubtful the prediction "no changes" is.
	// The earlier task may create the object that this task deletes. An approval covers only the deletions in the plan.
	if hp.footprint.Deletion != "" {
		hp.Condition = "if it exists after task " + earlier.task.Name
		hp.Changes = announceDeletion(hp)
	}
}

// recordPossibleChanges records what a task may change for a host and item, for the tasks and items after it.
func (p *planner) recordPossibleChanges(n *node, s *subject, hp *HostPlan, item *Item) {
	if hp.failsForCertain() {
		return
	}
	if len(withoutQuestions(hp.Changes)) > 0 || hp.isDeferred() {
		p.fresh.add(n, s.name)
	}
	// A drift check has no conditional tasks, and a task that acts on no machine changes nothing.
	if !p.considersEarlierTasks() || len(s.machines) == 0 {
		return
	}
	// A skipped task may still run if an earlier change makes its "when" true. As for a deferred task, its footprint is derived
	// from the arguments that are known so far.
	skippedForNow := hp.isSkipped() && hp.isConditional()
	if hp.isDeferred() || skippedForNow {
		args, _ := n.argumentsOf(p.e.scope(p.b, n, p.b.host(s.name), item, p.results.view()))
		hp.setFootprint(n, s.machines[0].Name, args)
	}
	p.addChanges(n, hp)
}

// addChanges adds the planned changes of hp to p.changed. If the changes are not certain, everything that the task's
// footprint can write counts as changed.
func (p *planner) addChanges(n *node, hp *HostPlan) {
	plannedFor, actsOn := hp.Host, hp.whatItReads.Host // They differ if the task is delegated.
	wholeFootprint := p.b.changeOf(n, plannedFor, actsOn, hp.footprint)
	// A conditional task may do more than planned if its module is a general-purpose one, or if its inputs were guessed.
	mayDoMore := hp.isConditional() && (n.usesGeneralModule() || hp.guessed)
	if hp.isDeferred() || mayDoMore {
		p.changed.Add(wholeFootprint)
	}
	for _, c := range withoutQuestions(hp.Changes) {
		change := p.b.changeOf(n, plannedFor, c.Host, hp.footprint)
		// InPlace means that the same paths exist afterwards, as when a file is edited. That does not hold for a symbolic link
		// that gets a new target, because other paths then appear below the link.
		change.InPlace = c.Action == module.Update && !hp.footprint.Link
		// Reach is how much of the host a change may alter. Some changes know that better than their task's footprint.
		switch {
		case c.Impact.Opaque || isFromHook(c): // a command or script
			change.Reach = traits.Anything
		case c.Setting: // only configuration
			change.Reach = traits.Objects
		case c.CacheOnly: // A refresh of the package lists, for example, alters at most the paths that the task names.
			change.Reach = traits.Listed
		}
		p.changed.Add(change)
	}
}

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
	_, hasFixedItems := n.fixedItems()
	itemsMayChange := !hasFixedItems && n.inheritedCause(b.causes) != nil
	for i := range plans {
		h := &plans[i]
		h.coversNewItems = h.coversNewItems || (itemsMayChange && h.isConditional() && !h.guessed && !h.hasError())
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
	if _, isKnown := p.results.view()[n.task.Name]; isKnown { // Otherwise the new entry would lack the other hosts.
		p.results.put(n.task, map[string]HostResult{h.Host: n.unknownResult()})
	}
}

// rateUnchangedResult sets the marks for a task n whose plan hp has no changes, but which the earlier change cause may affect.
func (p *planner) rateUnchangedResult(n *node, hp *HostPlan, cause *certainty.Change) {
	if p.isProbablyAffected(n, hp, cause) {
		p.doubtful.Store(n.task.Path, true)
	}
	// The doubt about a read-only task is slight if the run only writes files before that task.
	if isRead(hp.footprint) && p.followsOnlyFiles(n, hp) {
		p.afterFiles.Store(n.task.Path, true)
	}
}

// isProbablyAffected reports whether the earlier changes probably alter what a task finds, and not just possibly.
func (p *planner) isProbablyAffected(n *node, hp *HostPlan, cause *certainty.Change) bool {
	if hp.footprint.Reads == traits.Anything {
		return true
	}
	writesNamedPaths := cause.Reach == traits.Listed
	sameModule := p.b.nodes[cause.Task].spec.Name == n.spec.Name
	return writesNamedPaths || sameModule
}

// followsOnlyFiles reports whether all earlier changes that may affect a task only write files.
func (p *planner) followsOnlyFiles(n *node, hp *HostPlan) bool {
	isEarlier := p.comesBefore(n, hp.Host)
	otherKindOfChange := p.changed.Affecting(hp.whatItReads, func(c *certainty.Change) bool {
		writesFiles := c.Reach == traits.Listed && len(c.Paths) > 0
		return isEarlier(c) && !writesFiles
	})
	return otherKindOfChange == nil
}

// mayBeFixed reports whether an earlier change may remove the reason why a task cannot be planned. That applies only to
// general-purpose modules, such as those for commands and files. The modules for Proxmox VE's objects decide it themselves.
func (p *planner) mayBeFixed(n *node, hp *HostPlan, cause *certainty.Change, err error) bool {
	if cause == nil || !n.usesGeneralModule() || errors.As(err, new(*PanicError)) {
		return false
	}
	if n.spec.Purpose == module.Check { // an assertion about facts, or a wait
		return statusOf(err) != event.Unreachable
	}
	// A direct change, such as a command or a write to the task's path, may create exactly what the task lacks. Affects excludes
	// a cause that alters only the facts in the task's expressions. A refusal is the module's own decision, and stands.
	isPlainFailure := statusOf(err) == event.Failed
	return cause.IsDirect() && cause.Affects(hp.whatItReads) && isPlainFailure
}

func (p *planner) describeCurrentFailure(cause *certainty.Change, err error) string {
	return fmt.Sprintf("the task would fail now, and is checked again after task %s: %s",
		p.b.nodes[cause.Task].task.Name, oneLineReason(refusals(err), transport.Explain(err)))
}

// usesGeneralModule reports whether the task uses a general-purpose module, such as those for commands and files, rather than
// a module for Proxmox VE objects. The arguments of such a module declare its footprint.
func (n *node) usesGeneralModule() bool {
	n.general.once.Do(func() { _, n.general.is = n.task.Module.NewArgs().(traits.Footprinter) })
	return n.general.is
}

// footprint returns what the task reads and writes with the given arguments, which may be nil. The first source that
// applies decides: the module's own declaration, that of its arguments, or a default for the module's purpose.
func (n *node) footprint(args any) traits.Footprint {
	if f, declared := n.task.Module.(traits.Footprinter); declared {
		return f.Footprint()
	}
	switch {
	case n.usesGeneralModule() && args == nil:
		return footprintOf(n.task.Module.NewArgs())
	case n.usesGeneralModule():
		return footprintOf(args)
	case n.spec.Purpose == module.Check:
		return traits.Footprint{} // checks of the cluster make their own forecasts
	case n.spec.Purpose == module.Procedure:
		return traits.Footprint{Writes: traits.System}
	}
	return traits.Footprint{Reads: traits.Objects, Writes: traits.System}
}

func footprintOf(args any) traits.Footprint {
	if f, declared := args.(traits.Footprinter); declared {
		return f.Footprint()
	}
	return traits.Footprint{}
}

func (n *node) readerOf(host string, f traits.Footprint) certainty.Reader {
	return certainty.Reader{Host: host, Reach: f.Reads, Paths: f.ReadPaths, ClusterWide: n.spec.Scope == module.PerCluster}
}

// changeOf describes what a task with footprint f may write on host. subject is the host for which the task runs. The two
// differ if the task is delegated.
func (b *book) changeOf(n *node, subject, host string, f traits.Footprint) certainty.Change {
	return certainty.Change{
		Task: n.index, Subject: subject, Host: host, OnNode: b.clusterOf(host) != "", Reach: f.Writes, Paths: f.WritePaths,
	}
}

// performsAction reports whether a task does something other than declare a state, such as running a command.
func (n *node) performsAction() bool {
	_, works := n.task.Module.NewArgs().(claim.Imperative)
	return works || n.spec.Purpose != module.State
}

// setFootprint stores what task n reads and writes with these arguments. machine is the plan's host, or its delegate.
func (h *HostPlan) setFootprint(n *node, machine string, args any) {
	h.footprint = n.footprint(args)
	h.whatItReads = n.readerOf(machine, h.footprint)
}
