package engine

import (
	"cmp"
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/certainty"
)

// Some tasks depend on a result that is known only during the run, such as a restart with "when = task.conf.changed". The
// plan could just list them as deferred (planned during the run), but the user would then approve them unseen. So the
// planner guesses: it plans such a task (node) for each host (subject) with the likely results, which assume that every
// planned change is made.
//
// The unknown part may be the condition or the arguments (planLikelyChanges), the for_each (guessItems) or the hosts
// (guessHosts). In the last two cases, subject.assumption has the text with which the plan marks the guess.
//
// call.unknown, HostPlan.Deferred and HostPlan.Condition are such texts too: each gives the user a reason, or is empty.

// showsLikelyChanges reports whether the plan shows the likely changes of tasks that depend on results.
func (p *planner) showsLikelyChanges() bool {
	return p.considersEarlierTasks() && !p.onlyLooksForWork()
}

// planLikelyChanges plans a call (a task evaluated for one host and item) that uses a result which is not known yet. If
// only the task's condition uses the result, the task is conditional. Otherwise the plan shows its likely changes, or
// defers the task. It builds both possible plans, deferred and guess. assumed is the call from which the guess is planned.
func (p *planner) planLikelyChanges(ctx context.Context, t *target, s *subject, scope Scope, c *call) HostPlan {
	n := t.n
	deferred := HostPlan{Host: s.name, Item: c.item, Deferred: cmp.Or(c.unknown, s.assumption)}
	if !p.showsLikelyChanges() {
		return deferred
	}

	// Assume that the condition is true. That may be enough to evaluate the arguments.
	guess := HostPlan{Host: s.name, Item: c.item, Condition: s.assumption}
	assumed := c
	if c.unknownCondition {
		guess.Condition = n.conditionText()
		assumed = n.evaluate(scope, nil) // nil leaves out the condition.
	}
	evidence := certainty.Evidence{UnknownArguments: !assumed.known() || s.assumption != "", UnknownCondition: c.unknownCondition}

	// If the arguments need results too, use the likely results.
	likely := p.likelyScope(n, s, scope.Item)
	if !assumed.known() {
		deferred.Deferred = cmp.Or(assumed.unknown, deferred.Deferred)
		if n.isRescueTask() && assumed.unknown != "" { // In a rescue section, also say why the task may not run at all.
			deferred.Deferred = c.unknown + ", and " + assumed.unknown
		}
		guess.Condition = cmp.Or(guess.Condition, n.describeAssumption())
		assumed = n.evaluate(likely, nil)
	}
	if !assumed.known() {
		return p.withDeletion(n, scope, deferred) // No guess is possible, but a deletion is still announced.
	}

	p.planGuess(ctx, t, s, assumed, evidence, &guess)
	return p.chooseGuessOrDeferral(n, s, scope, likely, guess, deferred)
}

// planGuess asks the module for the changes of an assumed call, and stores them in guess.
func (p *planner) planGuess(ctx context.Context, t *target, s *subject, assumed *call, evidence certainty.Evidence, guess *HostPlan) {
	condition := guess.Condition
	evidence.Cause = p.evidenceOf(t.n, s, assumed, guess).Cause
	guess.guessed = true
	guess.argumentsUnknown = certainty.Decide(evidence) == certainty.Unknown
	// A task that may not run takes no part in the checks for conflicts (sheet), nor in those of the whole plan (late).
	t.sheet, t.late = nil, nil
	// planCall needs only to know that the plan is conditional, since the assumed call has all its arguments.
	p.planCall(ctx, t, assumed, certainty.Evidence{UnknownCondition: true, Cause: evidence.Cause}, guess)
	guess.Condition = condition // planCall may have replaced it
}

// isForGuess reports whether planGuess has prepared the target.
func (t *target) isForGuess() bool { return t.sheet == nil }

// likelyScope is the scope of a host and item if every planned change is made. If the for_each uses results, the item gets
// its likely value too.
func (p *planner) likelyScope(n *node, s *subject, item *Item) Scope {
	if _, fixed := n.fixedItems(); !fixed && item != nil {
		if s.likelyItems == nil {
			s.likelyItems = map[string]*Item{}
			items, _, _ := p.e.itemsOf(p.b, n, s.name, p.likely.view())
			for _, one := range items {
				s.likelyItems[one.Key] = one
			}
		}
		item = cmp.Or(s.likelyItems[item.Key], item)
	}
	return p.e.scope(p.b, n, p.b.host(s.name), item, p.likely.view())
}

// guessItems gives the likely items of a task whose for_each is not known yet.
func (p *planner) guessItems(n *node, s *subject) []*Item {
	if !p.showsLikelyChanges() {
		return nil
	}
	s.assumption = n.describeAssumption()
	items, _, _ := p.e.itemsOf(p.b, n, s.name, p.likely.view()) // the run reports what is wrong with them
	return items
}

// guessHosts plans a task whose hosts are not known yet for its likely hosts.
func (p *planner) guessHosts(ctx context.Context, n *node, planned []module.Planned) []HostPlan {
	if !p.showsLikelyChanges() {
		return nil
	}
	// The guess may be wrong, so later tasks must expect a change on any host.
	args, _ := n.argumentsOf(Scope{})
	for _, h := range p.b.rb.Site.Hosts {
		p.changed.Add(p.b.changeOf(n, h.Name, n.actsOn(p.b, h.Name).Name, n.footprint(args)))
	}
	hosts, _, _ := p.e.selectHosts(p.b, n, Scope{Results: p.likely.view()}) // the run reports what is wrong with them
	var plans []HostPlan
	if len(hosts) > 0 {
		plansOfLikelyHosts := p.hosts(ctx, n, hosts, planned, n.describeAssumption())
		plans = lists.Filter(plansOfLikelyHosts, func(h HostPlan) bool { return h.guessed && !h.hasError() })
	}
	if len(p.b.hosts) == 0 {
		return plans
	}
	// A possible deletion must be announced even if no host is likely. It is listed under an arbitrary host.
	return append(plans, p.guessDeletion(n, &subject{name: p.b.hosts[0]}, plans)...)
}
