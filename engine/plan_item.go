package engine

import (
	"cmp"
	"context"
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// This file plans one task for one host (subject) and one for_each item. Each step may end the plan early:
//
//  1. Connect to the host, unless a task that this one depends on has failed.
//  2. Evaluate the task's condition and arguments. The result is a call.
//  3. In a resumed run, keep the call's earlier outcome if it is not to run again.
//  4. Handle a call that is invalid, skipped or not known yet, and pass any other to its module (planEvaluated).
//
// A deferred plan has no changes yet: the task is planned when the run reaches it.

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
	if n.needsHost() {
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
	c = p.withRescueCondition(n, c) // Only the run knows whether a rescue task is needed.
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
