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

// Some tasks depend on a result that is known only during the run. This file plans them with the likely results, which
// assume that every planned change is made. A likely result is called doubtful if earlier changes will probably alter
// it.

// showsLikelyChanges reports whether the plan shows the likely changes of tasks that depend on results.
func (p *planner) showsLikelyChanges() bool { return p.plan.Conditional && !p.weighs }

// planLikelyChanges plans a task that uses a result which is not known yet. If only the task's condition uses the
// result, the task is conditional. Otherwise the task is deferred, and the plan shows its likely changes.
func (p *planner) planLikelyChanges(ctx context.Context, t *target, s *subject, scope Scope, c *call) HostPlan {
	n := t.n
	deferred := HostPlan{Host: s.name, Item: c.item, Deferred: cmp.Or(c.unknown, s.assumption)}
	if !p.showsLikelyChanges() {
		return deferred
	}
	hp := HostPlan{Host: s.name, Item: c.item, Condition: s.assumption}
	asked := c
	if c.unknownCondition {
		hp.Condition = n.conditionText()
		asked = n.evaluate(scope, nil)
	}
	evidence := certainty.Evidence{UnknownArguments: !asked.known() || s.assumption != "", UnknownCondition: c.unknownCondition}
	likely := p.likelyScope(n, s, scope.Item)
	if !asked.known() {
		deferred.Deferred = cmp.Or(asked.unknown, deferred.Deferred)
		if n.place.RescueOf() != nil && asked.unknown != "" {
			deferred.Deferred = c.unknown + ", and " + asked.unknown
		}
		hp.Condition = cmp.Or(hp.Condition, n.assumption())
		asked = n.evaluate(likely, nil)
	}
	if !asked.known() {
		return p.withDeletion(n, scope, deferred)
	}
	condition := hp.Condition
	evidence.Cause = p.evidenceOf(n, s, asked, &hp).Cause
	hp.guessed = true
	hp.argumentsUnknown = certainty.Decide(evidence) == certainty.Unknown
	t.sheet = nil // skip the conflict checks and gates for a task that may not run
	t.late = nil
	p.planCall(ctx, t, asked, certainty.Evidence{UnknownCondition: true, Cause: evidence.Cause}, &hp)
	doubtful := p.inheritDoubtfulResult(n) && !p.savedPlanPredicts(n, &hp)
	expected := n.evaluate(likely, n.task.When)
	dangerous := slices.ContainsFunc(hp.Changes, isDangerous)
	switch {
	case hp.Error != "" && !doubtful && expected.known() && expected.skip == "" && p.willFail(n, s, &hp):
		hp.Condition = ""
		return hp
	case hp.Error != "" || hp.Deferred != "":
		return p.withDeletion(n, scope, deferred)
	case hp.argumentsUnknown && !dangerous && (doubtful || len(hp.Changes) == 0 || expected.skip != ""):
		if expected.skip == "" && p.isDoubtfulOnlyAfterFiles(n) {
			deferred.keepHiddenValues(n, hp.Changes)
			deferred.unlisted = n.shown(hp.Changes, p.e.cfg.Secrets)
		}
		return p.withDeletion(n, scope, deferred)
	case expected.skip != "" && !dangerous && !doubtful && len(n.task.Handles) == 0:
		hp.Changes = nil // nothing in the plan calls for the task
		hp.Skipped, hp.Code = expected.skip, ""
	}
	hp.Condition = condition
	hp.result = nil
	return hp
}

// inheritDoubtfulResult reports whether a task uses a result that the plan can only guess poorly. Its own result is then no better.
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
	if !n.isGeneral() || n.spec.Purpose != module.State || hp.argumentsUnknown || hp.footprint.Reads == traits.Anything {
		return false
	}
	if n.place.RescueOf() != nil {
		return false
	}
	reader := hp.reader
	reader.Reach = traits.System
	return n.task.OnFailure == Stop && p.changed.Affecting(reader, p.comesBefore(n, s.name)) == nil
}

// conditionText is the task's condition as a plan shows it.
func (n *node) conditionText() string {
	block := n.place.RescueOf()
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

// assumption is the condition of changes that were planned from likely results.
func (n *node) assumption() string { return "based on the expected result of " + n.describeUsedTasks() }

// describeUsedTasks names the tasks whose results the task uses.
func (n *node) describeUsedTasks() string {
	var names []string
	for _, r := range n.task.refers(nil) {
		names = lists.AppendNew(names, path.Base(r.Path))
	}
	if len(names) == 0 {
		return "an earlier task"
	}
	return "task " + humanize.Few(names, 3)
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
