package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/inventory"
)

// planHost plans one task for one host (subject), and returns a HostPlan for each for_each item. A task without for_each has one
// nil item. A deferred plan has no changes yet: the task is planned when the run reaches it.
//
// A for_each may use the result of an earlier task, which only the run will know. The plan then guesses the "likely items":
// those that the for_each yields if every planned change is made.
//
// A host is idle if a rolling block has no work for it, such as a node that is already upgraded. The block's supporting tasks
// (the drain, the hooks and the return to service) are then skipped too. There are two exceptions:
//
//  1. An interrupted run has left the task undone.
//  2. The task returns the host to service, and finds something that an earlier run has left to clean up.

// subject is a host for which a task is planned.
type subject struct {
	name string
	// machines are the machines that the task acts on. earlierChanges are those of the earlier tasks and items.
	machines       []inventory.Host
	earlierChanges []module.Planned
	// assumption is the condition that the plan shows if the task's hosts or items are only guessed. Otherwise it is "".
	assumption string
	// likelyItems holds the likely items by key. It is nil until one is needed.
	likelyItems map[string]*Item
}

// planHost plans one task for one subject and all of its items.
func (p *planner) planHost(ctx context.Context, n *node, s *subject) []HostPlan {
	if failingTask := p.droppedByTask(n, s.name); failingTask != "" && !n.isClusterWide() { // A cluster-wide task can use another host.
		hp := HostPlan{Host: s.name, Skipped: "the host fails in task " + failingTask}
		hp.result = &HostResult{Status: event.NotRun}
		return []HostPlan{hp}
	}
	if skipped := p.planSkipInBlock(n, s.name); skipped != nil {
		return skipped
	}
	items, unknown, problems := p.itemsOf(ctx, n, s.name)
	// An invalid for_each is left to the run if the runbook handles the failure, or if the task is in a rescue section.
	if problems.HasErrors() && (n.handledStatus() != "" || n.isRescueTask()) {
		unknown = &Unknown{Reason: "for_each cannot be evaluated yet: " + oneLineReason(nil, problems.Error())}
		problems = nil
	}
	if unknown != nil && n.itemsMayUseFacts() && p.unreachable(s.name) {
		// The facts are missing because the host is down. Report that error, instead of deferring the task.
		if hp := p.planItem(ctx, n, s, nil); hp.hasError() {
			return []HostPlan{hp}
		}
	}
	switch {
	case problems.HasErrors():
		p.collect(problems)
		return []HostPlan{{Host: s.name, Error: problems.Error()}}
	case unknown != nil:
		return p.planUnknownItems(ctx, n, s, unknown.Reason)
	case len(items) == 0:
		hp := HostPlan{Host: s.name, Skipped: noItems, Code: reasons.NoItems}
		hp.result = new(joinResults(nil, nil))
		return []HostPlan{hp}
	}
	return p.planEachItem(ctx, n, s, items)
}

// planUnknownItems defers a task whose for_each is known only during the run. It adds the changes of the likely items, and
// any deletion that the task may make, so that the user does not approve them unseen.
func (p *planner) planUnknownItems(ctx context.Context, n *node, s *subject, reason string) []HostPlan {
	deferred := HostPlan{Host: s.name, Deferred: reason}
	deferred.itemsUnknown = true
	p.recordPossibleChanges(n, s, &deferred, nil)
	plans := []HostPlan{deferred}
	if p.showsLikelyChanges() {
		s.assumption = n.describeAssumption()
		likelyItems, _, _ := p.e.itemsOf(p.b, n, s.name, p.likely.view()) // the run reports what is wrong with them
		plans = append(plans, p.planEachItem(ctx, n, s, likelyItems)...)
	}
	return append(plans, p.guessDeletion(n, s, plans)...)
}

// planEachItem plans the items in order. Each sees the changes of those before it, through s.earlierChanges.
func (p *planner) planEachItem(ctx context.Context, n *node, s *subject, items []*Item) (plans []HostPlan) {
	for _, item := range items {
		hp := p.planItemUnlessIdle(ctx, n, s, item)                         // A rolling block does not drain a host without work.
		if isGuess := s.assumption != ""; isGuess && len(hp.Changes) == 0 { // A guess is listed only if it has changes.
			continue
		}
		p.adjustPlanForBlock(n, &hp) // An ignored or rescued error must not block the plan.
		p.recordPossibleChanges(n, s, &hp, item)
		p.markUnreviewed(n, &hp) // Nobody reads a plan that is approved in advance, so values from earlier tasks may differ in the run.
		plans = append(plans, hp)
		if item != nil && !hp.guessed {
			s.earlierChanges = p.appendItemChanges(s.earlierChanges, n, hp)
		}
	}
	return plans
}

// appendItemChanges appends those changes of one item that the plans of later items must consider.
// A module.Planned is a change together with the effects that its module declares.
func (p *planner) appendItemChanges(planned []module.Planned, n *node, h HostPlan) []module.Planned {
	for _, c := range h.Changes {
		if p.concernsLaterItems(n, c) {
			planned = append(planned, plannedBy(n, h, c))
		} else if isFromHook(c) && !n.spec.ItemsAtOnce { // The hook's script runs before the next item.
			planned = append(planned, asPlanned(n.task.hookModule(), c))
		}
	}
	return planned
}

func (p *planner) concernsLaterItems(n *node, c module.Change) bool {
	switch {
	case c.Setting: // A later item may refer to this configuration.
		return true
	case isFromHook(c):
		return false
	case n.spec.ItemsAtOnce: // Items that run in parallel, such as new guests, compete for a node's memory.
		return true
	case n.spec.Scope == module.PerCluster:
		return c.Intent != nil // The module has attached data for its later plans, such as a pool's placement groups.
	}
	return n.spec.Scope == module.PerHost && p.shouldAssumeChange(n, c)
}

// dropFailedHosts notes the hosts that a task takes out of the run, so that later tasks are planned without them.
func (p *planner) dropFailedHosts(n *node, hosts []string, plans []HostPlan) {
	if n.task.OnFailure != Continue || n.isInRollingBlock() || p.isDriftCheck() {
		return
	}
	for _, h := range plans {
		if !h.hasError() || n.isClusterWide() { // The failure of a cluster-wide task is not that of a host.
			continue
		}
		failed := []string{h.Host}
		if n.failsForAll(h) {
			failed = hosts
		}
		for _, host := range failed {
			p.dropped[host] = cmp.Or(p.dropped[host], n.task.Path)
		}
	}
}

// warnOfDelegate says that a task changes a host which --limit excludes.
func (p *planner) warnOfDelegate(ctx context.Context, n *node, plans []HostPlan) {
	if !n.isDelegated() {
		return
	}
	var changing []string
	for _, h := range plans {
		if h.mayChange() {
			changing = append(changing, h.Host)
		}
	}
	t := &target{e: p.e, b: p.b, n: n}
	for _, delegate := range n.task.DelegatesOf(changing...) {
		if len(changing) > 0 && !t.InRun(delegate) {
			p.warnAboutTask(ctx, n, "task "+n.task.Name+" changes its delegate "+delegate+", although --limit excludes that host")
		}
	}
}

func (p *planner) warnAboutTask(ctx context.Context, n *node, text string) {
	p.warn(ctx, claimOwner{node: n}, text)
}

// planItem plans a task for one subject and item.
func (p *planner) planItem(ctx context.Context, n *node, s *subject, item *Item) (hp HostPlan) {
	hp = HostPlan{Host: s.name, Item: cmp.Or(item, &Item{}).Key}
	if len(s.machines) == 0 {
		hp.Error = "none of the task's hosts can be reached"
		hp.Unreachable = true
		return hp
	}
	if n.task.NeedsFacts {
		p.gatherFacts(ctx, s.name)
	}
	t := p.newTarget(n, s, hp.Item)
	hp.sheet = t.sheet // It collects what the task claims to manage, to detect conflicts between tasks.
	scope := p.e.scope(p.b, n, p.b.host(s.name), item, t.results)
	if err := p.b.checkDependencies(n, scope); err != nil {
		setFailure(&hp, err)
		return hp
	}
	if n.needsHost() || p.failsWithLostCluster(ctx, n) {
		if _, err := t.link(ctx, s.machines[0].Name); err != nil {
			// An unreachable guest is no error if an earlier task may still bring it up.
			if hp.Deferred = p.reasonToAwaitGuest(s.machines[0], s.earlierChanges, err); !hp.isDeferred() {
				setFailure(&hp, err)
			}
			return hp
		}
		scope.Facts = p.e.links.facts(s.name)
	}
	p.e.gatherOtherFacts(ctx, p.b, n, scope)
	c := n.callOf(scope)

	t.resumed = p.resumeCall(ctx, n, c, scope) // This is the zero value in a new run.
	defer p.recordResumeDecision(n, t.resumed, &hp)
	if t.resumed.skipped { // The work was done before the resume, and is not repeated.
		hp.Skipped, hp.Code = doneBefore, reasons.DoneBefore
		hp.result = &t.resumed.result
		p.warnOfChangeSinceCompletion(ctx, t, c)
		return hp
	}
	if t.resumed.replayedFailure != nil { // The call failed before the resume, and is not retried.
		setReplayedFailure(&hp, t.resumed.replayedFailure)
		return hp
	}
	if t.resumed.refusal != nil { // The call cannot be resumed safely.
		setFailure(&hp, t.resumed.refusal)
		return hp
	}
	c = p.withRescueCondition(n, c, t.resumed.result.Changed) // Only the run knows whether a rescue task is needed.
	return p.planEvaluated(ctx, t, s, scope, c, hp)
}

// planEvaluated completes hp according to what the evaluation of the call has shown.
func (p *planner) planEvaluated(ctx context.Context, t *target, s *subject, scope Scope, c *call, hp HostPlan) HostPlan {
	n := t.n
	earlierChange := p.setFootprintAndFindCause(n, s, c, &hp)
	switch {
	case c.problems.HasErrors() && earlierChange != nil: // The call is invalid, but the earlier change may fix that.
		hp.Deferred = p.describeCurrentFailure(earlierChange, c.problems)
	case c.problems.HasErrors():
		p.failInvalidCall(n, s.name, scope.Item, c, &hp)
	case c.skip != "": // Its condition is false.
		hp.Skipped = c.skip
		hp.result = &HostResult{Status: event.Skipped}
		if earlierChange != nil {
			p.makeConditional(n, &hp, earlierChange)
		}
	case c.unknown != "" || s.assumption != "": // Its values, or its hosts or items, are known only during the run.
		hp = p.planLikelyChanges(ctx, t, s, scope, c)
		p.markVolatile(n, &hp)
	default:
		p.planCall(ctx, t, c, certainty.Evidence{UnknownCondition: c.unknownCondition, Cause: earlierChange}, &hp)
		p.markVolatile(n, &hp)
		if p.considersEarlierTasks() && n.usesGeneralModule() && len(hp.Changes) > 0 {
			hp.plannedArgs = c.args // For files, commands and the like, the run checks that it uses the approved values.
		}
	}
	return hp
}

// failInvalidCall records that a call's expressions have errors. They stop the whole plan, unless the task may fail.
func (p *planner) failInvalidCall(n *node, host string, item *Item, c *call, hp *HostPlan) {
	if p.leavesFailureToRun(n, host, c.problems) { // The runbook ignores or rescues the failure.
		setFailure(hp, c.problems)
		return
	}
	usesResults := len(n.task.refers(item)) > 0 // The error may then concern only this host.
	runContinuesWithoutIt := n.keepsGoing() || (n.task.OnFailure == Continue && usesResults)
	if !runContinuesWithoutIt {
		p.collect(c.problems) // Collected errors make the whole plan invalid.
	}
	hp.Error = c.problems.Error()
}

// newTarget returns the read-only target that the task's module gets for planning.
func (p *planner) newTarget(n *node, s *subject, item string) *target {
	t := &target{
		e: p.e, b: p.b, n: n, hosts: s.machines, planned: s.earlierChanges, gates: &gateLog{}, deferred: p.deferred,
		key: taskHostItem{n.task.Path, s.name, item}, sheet: &claim.Sheet{}, results: p.results.view(),
		beside: p.beside, // the changes of parallel tasks
		late:   &p.late,  // collects the checks that need the whole plan
	}
	if n.isInRollingBlock() {
		t.block = &module.Block{Name: n.block.Name, Planning: true}
	}
	return t
}

// warnOfChangeSinceCompletion says that a task which was done before the resume would change something now, and is left alone.
func (p *planner) warnOfChangeSinceCompletion(ctx context.Context, t *target, c *call) {
	laterChange := t.resumed.assumedCause // A change of this run that may have altered the task's state.
	if laterChange == nil || p.onlyLooksForWork() {
		return
	}
	t.sheet = nil // A task that will not run cannot conflict with others.
	if changes, err := t.n.plan(ctx, t, c); err != nil || len(changes) > 0 {
		const format = "task %s was completed, but its state has changed since. Task %s may be the cause, " +
			"so the resumed run does not restore the state. A new apply will restore the state"
		p.warn(ctx, claimOwner{t.n, c.host, c.item}, fmt.Sprintf(format, t.n.task.Name, p.b.nodes[laterChange.Task].task.Name))
	}
}

// planItemUnlessIdle plans one item of task n for the host s, or skips the item if the host is idle.
func (p *planner) planItemUnlessIdle(ctx context.Context, n *node, s *subject, item *Item) HostPlan {
	whyIdle := p.idle[s.name] // It has the reason as a text and as a code, and is nil if the host has work.
	isNeedless := whyIdle != nil && n.isInRollingBlock() && n.isSupportingTask()
	if !isNeedless || p.wasLeftUndoneOn(n, s.name) { // Exception 1.
		return p.planItem(ctx, n, s, item)
	}
	skipped := HostPlan{Host: s.name, Item: cmp.Or(item, &Item{}).Key, Skipped: whyIdle.idle, Code: whyIdle.idleCode}
	skipped.result = new(p.b.past.resultOf(n, s.name)) // In a resumed run, the task keeps the result that it had.

	blockTasks, _ := p.b.partsOf(n.block)
	if !slices.Contains(blockTasks.returnToService(), n) {
		return skipped
	}
	planned := p.planItem(ctx, n, s, item)
	if planned.needsCleanUp() { // Exception 2.
		return planned
	}
	// The task stays skipped, but its plan tells the run which pending undos are no longer needed. So keep the changes that
	// it would have made (spared), and whether it could be planned at all (looked).
	skipped.spared, skipped.looked = allOf([]HostPlan{planned})
	return skipped
}

// wasLeftUndoneOn reports whether an interrupted run has left a task undone, either within its work on the host or between
// that host and the next.
func (p *planner) wasLeftUndoneOn(n *node, host string) bool {
	return slices.Contains(p.unfinished[host], n) || p.b.owesBetween(p.e.earlierTerms(), n, host)
}
