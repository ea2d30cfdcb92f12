package engine

import (
	"cmp"
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/certainty"
)

// Take a restart with "when = task.conf.changed". Only the run knows that result for certain. The plan could list the restart
// as deferred, which means "planned during the run", but the user would then approve it unseen. So the planner guesses the
// restart's changes, and shows them with a caveat that says what it has assumed. The caveat is the text in
// HostPlan.Condition.
//
// Expressions can be evaluated in two scopes. In the certain scope, task.conf.changed is unknown. In the likely scope (p.likely),
// every planned change counts as made, so it is true. planLikelyChanges guesses a task's condition and arguments,
// planUnknownItems its for_each, and guessHosts its hosts.

// showsLikelyChanges reports whether the plan shows the likely changes of tasks that depend on results.
func (p *planner) showsLikelyChanges() bool {
	return p.considersEarlierTasks() && !p.onlyLooksForWork()
}

// planLikelyChanges plans a call that uses an unknown result. It returns either the guessed changes or a deferred plan.
func (p *planner) planLikelyChanges(ctx context.Context, t *target, s *subject, certain Scope, c *call) HostPlan {
	n := t.n
	// This is empty unless the host or the for_each item is itself a guess.
	hostOrItemCaveat := s.assumption
	whyUnknown := c.unknown
	deferred := HostPlan{Host: s.name, Item: c.item, Deferred: cmp.Or(whyUnknown, hostOrItemCaveat)}
	if !p.showsLikelyChanges() {
		return deferred
	}
	guess := HostPlan{Host: s.name, Item: c.item, Condition: hostOrItemCaveat}
	guess.guessed = true
	guess.argumentsGuessed = hostOrItemCaveat != ""

	// Steps 1 and 2 evaluate the call again, with more assumptions each time, until it is known.
	assumed := c

	// 1. If the task's "when" is unknown, assume that it is true. With nil, evaluate ignores the "when".
	if c.unknownCondition {
		guess.Condition = n.conditionText()
		assumed = n.evaluate(certain, nil)
	}
	// 2. If the arguments are unknown, evaluate them in the likely scope.
	likely := p.likelyScope(n, s, certain.Item)
	if !assumed.known() {
		deferred.Deferred = cmp.Or(explainUnknownArguments(n, c, assumed), deferred.Deferred)
		guess.Condition = cmp.Or(guess.Condition, n.describeAssumption())
		assumed = n.evaluate(likely, nil)
		guess.argumentsGuessed = true
	}
	// 3. If they are unknown even there, defer the task. The plan still says whether it deletes something.
	if !assumed.known() {
		return p.deferOrAnnounceDeletion(n, certain, deferred)
	}
	// 4. Ask the module for the changes, and show them if the guess is good enough.
	p.planGuess(ctx, t, s, assumed, &guess)
	return p.chooseGuessOrDeferral(n, s, certain, likely, guess, deferred)
}

// explainUnknownArguments says why a task's arguments are unknown. In a rescue section, it also says why the task may not run.
func explainUnknownArguments(n *node, withCondition, withoutCondition *call) string {
	if n.isRescueTask() && withoutCondition.unknown != "" {
		return withCondition.unknown + ", and " + withoutCondition.unknown
	}
	return withoutCondition.unknown
}

// planGuess asks the module for the changes of an assumed call, and stores them in guess.
func (p *planner) planGuess(ctx context.Context, t *target, s *subject, assumed *call, guess *HostPlan) {
	caveat := guess.Condition
	earlierChange := p.setFootprintAndFindCause(t.n, s, assumed, guess)

	// A task that may never run is exempt from two kinds of checks. The sheet collects what tasks declare, to find conflicts
	// between them. The late checks are those that modules postpone until all tasks are planned.
	t.sheet = nil
	t.late = nil

	// The assumed call has all its arguments, so to planCall it is merely a task that may not run.
	p.planCall(ctx, t, assumed, certainty.Evidence{UnknownCondition: true, Cause: earlierChange}, guess)
	guess.Condition = caveat // planCall may have replaced it.
}

// isForGuess recognises the target of planGuess by its missing sheet.
func (t *target) isForGuess() bool { return t.sheet == nil }

// likelyScope returns what a task's expressions see for a host and item if every planned change is made.
func (p *planner) likelyScope(n *node, s *subject, item *Item) Scope {
	if _, fixed := n.fixedItems(); !fixed && item != nil { // The for_each uses results, so the item's value may differ too.
		item = cmp.Or(p.likelyItemsByKey(n, s)[item.Key], item)
	}
	return p.e.scope(p.b, n, p.b.host(s.name), item, p.likely.view())
}

// likelyItemsByKey evaluates a task's for_each with the likely results, once for each host.
func (p *planner) likelyItemsByKey(n *node, s *subject) map[string]*Item {
	if s.likelyItems == nil {
		s.likelyItems = map[string]*Item{}
		items, _, _ := p.e.itemsOf(p.b, n, s.name, p.likely.view())
		for _, item := range items {
			s.likelyItems[item.Key] = item
		}
	}
	return s.likelyItems
}

// guessHosts plans a task for its likely hosts, because its real hosts are not known yet.
func (p *planner) guessHosts(ctx context.Context, n *node, planned []module.Planned) []HostPlan {
	if !p.showsLikelyChanges() {
		return nil
	}
	p.expectChangeOnEveryHost(n)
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

// expectChangeOnEveryHost tells the plans of later tasks that n may change any host, since the guess of its hosts may be wrong.
func (p *planner) expectChangeOnEveryHost(n *node) {
	args, _ := n.argumentsOf(Scope{})
	for _, h := range p.b.rb.Site.Hosts {
		p.changed.Add(p.b.changeOf(n, h.Name, n.actsOn(p.b, h.Name).Name, n.footprint(args)))
	}
}
