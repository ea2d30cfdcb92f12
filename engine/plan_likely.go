package engine

import (
	"cmp"
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// Some tasks depend on a result that is known only during the run, such as a restart with "when = task.conf.changed". The
// plan could just list them as deferred (planned during the run), but the user would then approve them unseen. So the
// planner guesses: it plans such a task (node) for each host (subject) with the likely results, which assume that every
// planned change is made.
//
// A likely result is doubtful if earlier changes will probably alter it, like the output of a read-only command that follows
// an installation. A task whose arguments use a doubtful result stays deferred, unless its changes are dangerous.

// showsLikelyChanges reports whether the plan shows the likely changes of tasks that depend on results.
func (p *planner) showsLikelyChanges() bool { return p.plan.Conditional && !p.weighs }

// planLikelyChanges plans a call (a task evaluated for one host and item) that uses a result which is not known yet. If
// only the task's condition uses the result, the task is conditional. Otherwise the plan shows its likely changes, or
// defers the task.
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
		assumed = n.evaluate(scope, nil)
	}
	evidence := certainty.Evidence{UnknownArguments: !assumed.known() || s.assumption != "", UnknownCondition: c.unknownCondition}

	// If the arguments need results too, use the likely results.
	likely := p.likelyScope(n, s, scope.Item)
	if !assumed.known() {
		deferred.Deferred = cmp.Or(assumed.unknown, deferred.Deferred)
		if n.place.RescueOf() != nil && assumed.unknown != "" {
			deferred.Deferred = c.unknown + ", and " + assumed.unknown
		}
		guess.Condition = cmp.Or(guess.Condition, n.assumption())
		assumed = n.evaluate(likely, nil)
	}
	if !assumed.known() {
		return p.withDeletion(n, scope, deferred)
	}

	p.planGuess(ctx, t, s, assumed, evidence, &guess)
	if p.reviewGuess(n, s, likely, &guess, &deferred) {
		return guess
	}
	return p.withDeletion(n, scope, deferred)
}

// planGuess asks the module for the changes of an assumed call, and stores them in guess.
func (p *planner) planGuess(ctx context.Context, t *target, s *subject, assumed *call, evidence certainty.Evidence, guess *HostPlan) {
	condition := guess.Condition
	evidence.Cause = p.evidenceOf(t.n, s, assumed, guess).Cause
	guess.guessed = true
	guess.argumentsUnknown = certainty.Decide(evidence) == certainty.Unknown
	t.sheet = nil // skip the conflict checks and gates for a task that may not run
	t.late = nil
	p.planCall(ctx, t, assumed, certainty.Evidence{UnknownCondition: true, Cause: evidence.Cause}, guess)
	guess.Condition = condition // planCall may have replaced it
}

// reviewGuess reports whether the plan shows the guess rather than the deferred task, and completes the one that is shown.
func (p *planner) reviewGuess(n *node, s *subject, likely Scope, guess, deferred *HostPlan) (showGuess bool) {
	doubtful := p.inheritDoubtfulResult(n) && !p.savedPlanPredicts(n, guess)
	expected := n.evaluate(likely, n.task.When)
	expectsRun := !doubtful && expected.runs()
	expectsSkip := !doubtful && expected.skip != ""
	isPoorGuess := doubtful || len(guess.Changes) == 0 || expectsSkip
	switch {
	case guess.Error != "" && expectsRun && p.willFail(n, s, guess):
		guess.Condition = ""
		return true
	case guess.Error != "" || guess.Deferred != "":
		return false
	case slices.ContainsFunc(guess.Changes, isDangerous): // A deletion is shown even if it is unlikely.
	case guess.argumentsUnknown && isPoorGuess:
		if expected.skip == "" && p.isDoubtfulOnlyAfterFiles(n) { // Keep the changes for the comparison with a saved plan.
			deferred.keepHiddenValues(n, guess.Changes)
			deferred.unlisted = n.shown(guess.Changes, p.e.cfg.Secrets)
		}
		return false
	case expectsSkip && len(n.task.Handles) == 0: // Nothing in the plan calls for the task.
		guess.Changes = nil
		guess.Skipped = expected.skip
		guess.Code = ""
	}
	guess.result = nil // Later tasks must not take a guessed result as certain.
	return true
}

// inheritDoubtfulResult reports whether a task uses a doubtful result. If so, it marks the task's own result as doubtful
// too.
func (p *planner) inheritDoubtfulResult(n *node) bool {
	for _, r := range n.task.refers(nil) {
		if _, doubtful := p.doubtful.Load(r.Path); doubtful {
			p.doubtful.Store(n.task.Path, true)
			return true
		}
	}
	return false
}

// isDoubtfulOnlyAfterFiles reports whether each doubtful result that a task uses is a read that follows only changes of files.
func (p *planner) isDoubtfulOnlyAfterFiles(n *node) bool {
	return !slices.ContainsFunc(n.task.refers(nil), func(r Ref) bool {
		_, doubtful := p.doubtful.Load(r.Path)
		_, afterFiles := p.afterFiles.Load(r.Path)
		return doubtful && !afterFiles
	})
}

// savedPlanPredicts reports whether the saved plan shows what a task does with the likely results. Earlier releases
// trusted more of those results, and a new plan must list the task in the same way to be compared with theirs.
func (p *planner) savedPlanPredicts(n *node, hp *HostPlan) bool {
	saved := p.e.saved[approvedKey{n.task.Path, hp.Host, hp.Item}]
	if saved == nil || saved.Deferred != "" || slices.ContainsFunc(saved.Changes, saved.isAnnouncedDeletion) {
		return false
	}
	return saved.Skipped != "" || (hp.argumentsUnknown && len(saved.Changes) > 0)
}

// willFail reports whether the planning error of a task that is expected to run must block the plan, because no
// earlier change can fix the error.
func (p *planner) willFail(n *node, s *subject, hp *HostPlan) bool {
	declaresState := n.isGeneral() && n.spec.Purpose == module.State
	if !declaresState || hp.argumentsUnknown || hp.footprint.Reads == traits.Anything {
		return false
	}
	if n.place.RescueOf() != nil { // A rescue section may never run.
		return false
	}
	reader := hp.reader
	reader.Reach = traits.System
	return n.task.OnFailure == Stop && p.changed.Affecting(reader, p.comesBefore(n, s.name)) == nil
}

// likelyScope is the scope of a host and item if every planned change is made.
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
	s.assumption = n.assumption()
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
		plans = lists.Filter(p.hosts(ctx, n, hosts, planned, n.assumption()), func(h HostPlan) bool { return h.guessed && h.Error == "" })
	}
	if len(p.b.hosts) == 0 {
		return plans
	}
	return append(plans, p.guessDeletion(n, &subject{name: p.b.hosts[0]}, plans)...)
}
