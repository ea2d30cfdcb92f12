package engine

import (
	"cmp"
	"context"
	"path"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Take a restart with "when = task.conf.changed". Only the run knows that result for certain. The plan could list the restart
// as deferred, which means "planned during the run", but the user would then approve it unseen. So the planner guesses the
// restart's changes, and shows them with a caveat that says what it has assumed. The caveat is the text in
// HostPlan.Condition.
//
// Expressions can be evaluated in two scopes. In the certain scope, task.conf.changed is unknown. In the likely scope (p.likely),
// every planned change counts as made, so it is true. planLikelyChanges guesses a task's condition and arguments,
// planUnknownItems its for_each, and guessHosts its hosts.
//
// A likely result is doubtful if earlier changes will probably alter it, such as the version of a package that is yet to be
// installed. If that would make the guess misleading, the task is deferred after all.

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

// chooseGuessOrDeferral returns the plan to show for the task n. The scope certain has only those results of earlier tasks that
// are sure, and likely also has the predicted ones. The first of the numbered rules that applies decides.
//
// A deferral passes through deferOrAnnounceDeletion, so that the user still learns if the task deletes something.
func (p *planner) chooseGuessOrDeferral(n *node, s *subject, certain, likely Scope, guess, deferred HostPlan) HostPlan {
	isDoubtful := p.usesDoubtfulResult(n)
	if isDoubtful {
		p.doubtful.Store(n.task.Path, true) // The doubt passes on to the tasks that use this task's result.
	}
	trustsGuess := !isDoubtful
	likelyCall := n.evaluate(likely, n.task.When)
	skipReason := likelyCall.skip
	isLikelySkipped := skipReason != ""

	// 1. If the guess has an error that would also stop the run, show that error, without the caveat that marks a guess.
	if guess.hasError() && trustsGuess && likelyCall.runs() && p.errorWillStopRun(n, s, &guess) {
		guess.Condition = ""
		return guess
	}

	// 2. If the guess could not be planned for any other reason, defer the task.
	if guess.hasError() || guess.isDeferred() {
		return p.deferOrAnnounceDeletion(n, certain, deferred)
	}
	guess.result = nil // Later tasks must not take a guessed result as certain.

	// 3. Show a dangerous change, however unlikely it is.
	if slices.ContainsFunc(guess.Changes, isDangerous) {
		return guess
	}

	// 4. A guess about the task's arguments is shown only if it predicts changes that will probably be made. Otherwise the task
	// is deferred, and a plausible guess is stored for detecting a stale plan (see keepGuessForComparison). This rule does not
	// apply if only the task's condition is guessed.
	expectsChanges := trustsGuess && len(guess.Changes) > 0 && !isLikelySkipped
	if guess.argumentsGuessed && !expectsChanges {
		canRevealStalePlan := !isLikelySkipped && !p.usesSeriouslyDoubtfulResult(n)
		if canRevealStalePlan {
			p.keepGuessForComparison(n, guess.Changes, &deferred)
		}
		return p.deferOrAnnounceDeletion(n, certain, deferred)
	}

	// 5. Show the guess, as skipped if that is likely. A task that runs after another task's failure keeps its changes, because
	// a plan cannot predict that failure.
	handlesFailure := len(n.task.Handles) > 0
	if trustsGuess && isLikelySkipped && !handlesFailure {
		guess.Changes, guess.Skipped, guess.Code = nil, skipReason, ""
	}
	return guess
}

func (p *planner) usesDoubtfulResult(n *node) bool {
	return slices.ContainsFunc(n.referencedResults(), func(r Ref) bool {
		_, doubtful := p.doubtful.Load(r.Path)
		return doubtful
	})
}

// usesSeriouslyDoubtfulResult is like usesDoubtfulResult, but ignores slight doubts. The doubt about a read-only task is slight
// if the tasks before it only write files. p.afterFiles has the paths of those read-only tasks.
func (p *planner) usesSeriouslyDoubtfulResult(n *node) bool {
	return slices.ContainsFunc(n.referencedResults(), func(r Ref) bool {
		_, doubtful := p.doubtful.Load(r.Path)
		_, onlyFollowsFileWrites := p.afterFiles.Load(r.Path)
		return doubtful && !onlyFollowsFileWrites
	})
}

// errorWillStopRun reports whether the run would meet the error of a guess again, and stop there. The planner can be sure of
// that only for a task such as "file", which declares a state and says what it reads.
func (p *planner) errorWillStopRun(n *node, s *subject, guess *HostPlan) bool {
	declaresState := n.usesGeneralModule() && n.spec.Purpose == module.State
	if !declaresState || guess.argumentsGuessed || guess.footprint.Reads == traits.Anything {
		return false
	}
	if n.isRescueTask() || n.task.OnFailure != Stop { // The task may never run, or the run continues after its failure.
		return false
	}
	// An earlier change may fix the error. Look for one in the whole system, and not only in the task's own paths.
	reader := guess.whatItReads
	reader.Reach = traits.System
	possibleFix := p.changed.Affecting(reader, p.comesBefore(n, s.name))
	return possibleFix == nil
}

// keepGuessForComparison stores the guessed changes in a deferral, where the user does not see them. If the plan is saved, and
// somebody else then alters the output from which they were computed, the saved plan is refused as stale.
func (p *planner) keepGuessForComparison(n *node, changes []module.Change, deferred *HostPlan) {
	deferred.keepHiddenValues(n, changes) // The values of a sensitive task are stored separately.
	deferred.deferredChanges = n.shown(changes, p.e.cfg.Secrets)
}

// conditionText is the task's condition as a plan shows it.
func (n *node) conditionText() string {
	block := n.handlingBlocks.RescueOf()
	switch {
	case block == nil:
		return n.ownConditionText()
	case n.task.When == nil:
		return rescueCondition(block)
	}
	return rescueCondition(block) + ", and " + n.ownConditionText()
}

func (n *node) ownConditionText() string {
	if n.task.Condition == "" || n.task.Sensitive {
		return "if its condition is true"
	}
	return "if " + n.task.Condition
}

// describeAssumption is the condition of changes that were planned from likely results.
func (n *node) describeAssumption() string {
	return "based on the expected result of " + n.describeUsedTasks()
}

// describeUsedTasks names the tasks whose results the task uses.
func (n *node) describeUsedTasks() string {
	var names []string
	for _, r := range n.referencedResults() {
		names = lists.AppendNew(names, path.Base(r.Path))
	}
	if len(names) == 0 {
		return "an earlier task"
	}
	return "task " + humanize.Few(names, 3)
}
