package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/inventory"
)

// This file plans one task (node) for one host. planHost expands the task's for_each. For each item, planItem connects to
// the host, evaluates the task's expressions into a call, and checks whether a resumed run has already done that work.
// planEvaluated then handles a call that is invalid, skipped or not known yet, and passes any other call to its module
// (planCall). The result is one HostPlan for each item.

// subject is a host for which a task is planned.
type subject struct {
	name string
	// on are the machines that the task acts on, and planned the changes of the earlier tasks and items.
	on      []inventory.Host
	planned []module.Planned
	// assumption is the condition that the plan shows if the task's hosts or items are only guessed. Otherwise it is "".
	assumption string
	// likelyItems are the items by their keys, if all planned changes are made. It is nil until one is needed.
	likelyItems map[string]*Item
}

// planHost plans one task for one subject and all of its items.
func (p *planner) planHost(ctx context.Context, n *node, s *subject) (plans []HostPlan) {
	if step := p.droppedByTask(n, s.name); step != "" && !n.whole() {
		hp := HostPlan{Host: s.name, Skipped: "the host fails in task " + step}
		hp.result = &HostResult{Status: event.NotRun}
		return []HostPlan{hp}
	}
	if skipped := p.planSkipInBlock(n, s.name); skipped != nil {
		return skipped
	}
	items, unknown, problems := p.itemsOf(ctx, n, s.name)
	// An invalid for_each is left to the run if the runbook handles the failure, or if the task is in a rescue section.
	if problems.HasErrors() && (n.handledStatus() != "" || n.place.RescueOf() != nil) {
		unknown = &Unknown{Reason: "for_each cannot be evaluated yet: " + oneLineReason(nil, problems.Error())}
		problems = nil
	}
	if unknown != nil && n.itemsMayUseFacts() && p.unreachable(s.name) {
		// The facts are missing because the host is down. Report that error, instead of deferring the task.
		if hp := p.planItem(ctx, n, s, nil); hp.Error != "" {
			return []HostPlan{hp}
		}
	}
	switch {
	case problems.HasErrors():
		p.collect(problems)
		return []HostPlan{{Host: s.name, Error: problems.Error()}}
	case unknown != nil:
		hp := HostPlan{Host: s.name, Deferred: unknown.Reason}
		hp.itemsUnknown = true
		p.recordPossibleChanges(n, s, &hp, nil)
		plans = append(plans, hp)
		items = p.guessItems(n, s)
		defer func() { plans = append(plans, p.guessDeletion(n, s, plans)...) }()
	case len(items) == 0:
		hp := HostPlan{Host: s.name, Skipped: noItems, Code: reasons.NoItems}
		hp.result = new(joinResults(nil, nil))
		return []HostPlan{hp}
	}
	for _, item := range items {
		hp := p.planItemUnlessIdle(ctx, n, s, item)
		if s.assumption != "" && len(hp.Changes) == 0 { // A guess is listed only if it has changes.
			continue
		}
		p.adjustPlanForBlock(n, &hp)
		p.recordPossibleChanges(n, s, &hp, item)
		p.markUnreviewed(n, &hp)
		plans = append(plans, hp)
		if item != nil && !hp.guessed {
			s.planned = p.appendItemChanges(s.planned, n, hp)
		}
	}
	return plans
}

// planItemUnlessIdle plans an item, but skips the supporting tasks of a rolling block, such as the drain, on a host
// that has no work. Tasks that an earlier run left unfinished, or that clean up after that run, are still planned.
func (p *planner) planItemUnlessIdle(ctx context.Context, n *node, s *subject, item *Item) HostPlan {
	idle := p.idle[s.name]
	if idle == nil || n.block == nil || !n.yields() {
		return p.planItem(ctx, n, s, item)
	}
	if slices.Contains(p.unfinished[s.name], n) || p.b.owesBetween(p.e.earlierTerms(), n, s.name) {
		return p.planItem(ctx, n, s, item)
	}
	hp := HostPlan{Host: s.name, Item: cmp.Or(item, &Item{}).Key, Skipped: idle.idle, Code: idle.idleCode}
	hp.result = new(p.b.past.resultOf(n, s.name))
	parts, _ := p.b.partsOf(n.block)
	if mayCleanUp := n.spec.Serves && slices.Contains(parts.after, n); mayCleanUp {
		planned := p.planItem(ctx, n, s, item)
		if planned.needsCleanUp() {
			return planned
		}
		hp.spared, hp.looked = allOf([]HostPlan{planned}) // Remember what the skipped task would have done.
	}
	return hp
}

// planItem plans a task for one subject and item.
func (p *planner) planItem(ctx context.Context, n *node, s *subject, item *Item) (hp HostPlan) {
	hp = HostPlan{Host: s.name, Item: cmp.Or(item, &Item{}).Key}
	if len(s.on) == 0 {
		hp.Error = "none of the task's hosts can be reached"
		hp.Unreachable = true
		return hp
	}
	if n.task.NeedsFacts {
		p.gatherFacts(ctx, s.name)
	}
	t := p.newTarget(n, s, hp.Item)
	hp.sheet = t.sheet
	scope := p.e.scope(p.b, n, p.b.host(s.name), item, t.results)
	if err := p.b.checkDependencies(n, scope); err != nil {
		setFailure(&hp, err)
		return hp
	}
	if n.needsHost() {
		if _, err := t.link(ctx, s.on[0].Name); err != nil {
			if hp.Deferred = p.reasonToAwaitGuest(s.on[0], s.planned, err); hp.Deferred == "" {
				setFailure(&hp, err)
			}
			return hp
		}
		scope.Facts = p.e.links.facts(s.name)
	}
	p.e.gatherOtherFacts(ctx, p.b, n, scope)
	c := n.callOf(scope)
	t.resumed = p.resumeCall(ctx, n, c, scope)
	defer p.recordResumeDecision(n, t.resumed, &hp)
	if t.resumed.superseded { // The work was done before the resume, and is not repeated.
		hp.Skipped, hp.Code = doneBefore, reasons.DoneBefore
		hp.result = &t.resumed.result
		p.warnOfDifference(ctx, t, c)
		return hp
	}
	if t.resumed.failure != nil {
		setPastFailure(&hp, t.resumed.failure)
		return hp
	}
	if t.resumed.problem != nil {
		setFailure(&hp, t.resumed.problem)
		return hp
	}
	return p.planEvaluated(ctx, t, s, scope, p.withRescueCondition(n, c), hp)
}

// planEvaluated completes hp according to what the evaluation of the call has shown. evidence.Cause is an earlier change of
// the run that may affect the task.
func (p *planner) planEvaluated(ctx context.Context, t *target, s *subject, scope Scope, c *call, hp HostPlan) HostPlan {
	n := t.n
	evidence := p.evidenceOf(n, s, c, &hp)
	switch {
	case c.problems.HasErrors() && evidence.Cause == nil && p.leavesFailureToRun(n, s.name, c.problems):
		setFailure(&hp, c.problems)
	case c.problems.HasErrors() && evidence.Cause == nil:
		// A task that may fail does not stop the plan with a problem of one host's results.
		usesResults := len(n.task.refers(scope.Item)) > 0
		mayFail := n.keepsGoing() || (n.task.OnFailure == Continue && usesResults)
		if !mayFail {
			p.collect(c.problems)
		}
		hp.Error = c.problems.Error()
	case c.problems.HasErrors(): // the facts may still change
		hp.Deferred = p.describeCurrentFailure(evidence.Cause, c.problems)
	case c.skip != "":
		hp.Skipped = c.skip
		hp.result = &HostResult{Status: event.Skipped}
		if evidence.Cause != nil {
			p.makeConditional(n, &hp, evidence.Cause)
		}
	case c.unknown != "" || s.assumption != "":
		hp = p.planLikelyChanges(ctx, t, s, scope, c)
		p.markVolatile(n, &hp)
	default:
		p.planCall(ctx, t, c, evidence, &hp)
		p.markVolatile(n, &hp)
		if p.plan.Conditional && n.isGeneral() && len(hp.Changes) > 0 {
			hp.plannedArgs = c.args
		}
	}
	return hp
}

func (p *planner) newTarget(n *node, s *subject, item string) *target {
	t := &target{
		e: p.e, b: p.b, n: n, hosts: s.on, planned: s.planned, gates: &gateLog{}, beside: p.beside, deferred: p.deferred,
		key: approvedKey{n.task.Path, s.name, item}, late: &p.late, sheet: &claim.Sheet{}, results: p.results.view(),
	}
	if n.block != nil {
		t.block = &module.Block{Name: n.block.Name, Planning: true}
	}
	return t
}

// warnOfDifference says that a task which was done before the resume would change something now, and is left alone.
func (p *planner) warnOfDifference(ctx context.Context, t *target, c *call) {
	if t.resumed.doubt == nil || p.weighs {
		return
	}
	t.sheet = nil
	if changes, err := t.n.plan(ctx, t, c); err != nil || len(changes) > 0 {
		p.warn(ctx, claimOwner{t.n, c.host, c.item}, fmt.Sprintf("task %s was completed, but its state has changed since. Task %s may be the cause, "+
			"so the resumed run does not restore the state. A new apply will restore the state", t.n.task.Name, p.b.nodes[t.resumed.doubt.Task].task.Name))
	}
}

// dropFailedHosts notes the hosts that a task takes out of the run, so that later tasks are planned without them.
func (p *planner) dropFailedHosts(n *node, hosts []string, plans []HostPlan) {
	if n.task.OnFailure != Continue || n.block != nil || p.e.cfg.Compare {
		return
	}
	for _, h := range plans {
		if h.Error == "" || n.whole() { // The failure of a cluster-wide task is not that of a host.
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
		if len(changing) > 0 && !p.e.limitAllows(delegate) {
			p.warn(ctx, claimOwner{n: n}, "task "+n.task.Name+" changes its delegate "+delegate+", although --limit excludes that host")
		}
	}
}
