package engine

import (
	"cmp"
	"context"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/inventory"
)

// planHost plans one task (node) for one host. It expands the task's for_each, and returns a HostPlan for each item, which
// plan_item.go produces. A task without for_each has one nil item. When all hosts of the task are planned, the planner calls
// dropFailedHosts and warnOfDelegate with their plans.
//
// A for_each may use the result of an earlier task, which only the run will know. The plan then guesses the "likely items":
// those that the for_each yields if every planned change is made.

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
	for _, delegate := range n.task.DelegatesOf(changing...) {
		if len(changing) > 0 && !p.e.selects(n, delegate) {
			p.warnAboutTask(ctx, n, "task "+n.task.Name+" changes its delegate "+delegate+", although --limit excludes that host")
		}
	}
}

func (p *planner) warnAboutTask(ctx context.Context, n *node, text string) {
	p.warn(ctx, claimOwner{node: n}, text)
}
