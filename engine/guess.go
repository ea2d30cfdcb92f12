package engine

import (
	"cmp"
	"context"
	"maps"
	"path"
	"reflect"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
)

// This file predicts results, and shows what a task that depends on them will probably do. Neither reaches the run.

// guesses reports whether the plan shows the likely changes of tasks that depend on results.
func (p *planner) guesses() bool { return p.plan.Conditional && !p.weighs }

// guess plans a task that uses a result which only the run has. If that is only its condition, the task is conditional.
// Otherwise it is deferred, and the plan shows the changes that follow if every planned change is made.
func (p *planner) guess(ctx context.Context, t *target, s *subject, scope Scope, c *call) HostPlan {
	n := t.n
	deferred := HostPlan{Host: s.name, Item: c.item, Deferred: cmp.Or(c.unknown, s.assumption)}
	if !p.guesses() {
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
	t.sheet = nil // a task that may not run claims nothing, and asks no gates
	t.late = nil
	p.planCall(ctx, t, asked, certainty.Evidence{UnknownCondition: true, Cause: evidence.Cause}, &hp)
	doubtful := p.usesDoubtful(n)
	expected := n.evaluate(likely, n.task.When)
	dangerous := slices.ContainsFunc(hp.Changes, isDangerous)
	switch {
	case hp.Error != "" && !doubtful && expected.known() && expected.skip == "" && p.willFail(n, s, &hp):
		hp.Condition = ""
		return hp
	case hp.Error != "" || hp.Deferred != "":
		return p.withDeletion(n, scope, deferred)
	case hp.argumentsUnknown && !dangerous && (doubtful || len(hp.Changes) == 0 || expected.skip != ""):
		return p.withDeletion(n, scope, deferred)
	case expected.skip != "" && !dangerous && !doubtful && len(n.task.Handles) == 0:
		hp.Changes = nil // nothing in the plan calls for the task
		hp.Skipped = expected.skip
	}
	hp.Condition = condition
	hp.result = nil
	return hp
}

// isDangerous reports whether a change must be shown even if the plan has little reason to expect it.
func isDangerous(c module.Change) bool {
	return c.Action == module.Delete || c.Risk == module.RiskDestructive || c.Final != ""
}

// usesDoubtful reports whether a task uses a result that the plan can only guess poorly. Its own result is then no better.
func (p *planner) usesDoubtful(n *node) bool {
	for _, r := range n.task.refers(nil) {
		if _, doubtful := p.doubtful.Load(r.Path); doubtful {
			p.doubtful.Store(n.task.Path, true)
			return true
		}
	}
	return false
}

// withDeletion replaces the plan of a deferred task with a deletion, if its arguments say that it is one.
func (p *planner) withDeletion(n *node, scope Scope, deferred HostPlan) HostPlan {
	if n.task.Values == nil {
		return deferred
	}
	hp := HostPlan{Host: deferred.Host, Item: deferred.Item, Condition: "depends on the result of " + n.sources()}
	args, _ := n.argumentsOf(scope)
	hp.footprint = n.footprint(args)
	hp.reader = n.readerOf(n.actsOn(p.b, hp.Host).Name, hp.footprint)
	if hp.footprint.Deletion = n.deletionOf(n.task.Values(scope)); hp.footprint.Deletion == "" {
		return deferred
	}
	hp.guessed = true
	hp.argumentsUnknown = true
	hp.Changes = announceDeletion(&hp)
	return hp
}

// guessDeletion is withDeletion for a task whose items or hosts are not known, unless its plans show a deletion already.
func (p *planner) guessDeletion(n *node, s *subject, plans []HostPlan) []HostPlan {
	shown := func(h HostPlan) bool { return slices.ContainsFunc(h.Changes, isDangerous) }
	if !p.guesses() || slices.ContainsFunc(plans, shown) {
		return nil
	}
	hp := p.withDeletion(n, p.e.scope(p.b, n, p.b.host(s.name), nil, p.results.view()), HostPlan{Host: s.name})
	if !hp.guessed {
		return nil
	}
	hp.Item = "*"
	return []HostPlan{hp}
}

// willFail reports whether the problem of a task that the planned changes call for must stop the plan, since none of
// them can fix it.
func (p *planner) willFail(n *node, s *subject, hp *HostPlan) bool {
	if !n.isGeneral() || n.spec.Purpose != module.State || hp.argumentsUnknown || hp.footprint.Reads == traits.Anything {
		return false
	}
	reader := hp.reader
	reader.Reach = traits.System
	return n.task.OnFailure == Stop && p.changed.Affecting(reader, p.comesBefore(n, s.name)) == nil
}

// conditionText is the task's condition as a plan shows it.
func (n *node) conditionText() string {
	if n.task.Condition == "" || n.task.Sensitive {
		return "if its condition holds"
	}
	return "if " + n.task.Condition
}

// assumption is the condition of changes that were planned from likely results.
func (n *node) assumption() string { return "as expected from the result of " + n.sources() }

// sources names the tasks whose results the task uses.
func (n *node) sources() string {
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
	if !p.guesses() {
		return nil
	}
	s.assumption = n.assumption()
	items, _, _ := p.e.itemsOf(p.b, n, s.name, p.likely.view()) // the run reports what is wrong with them
	return items
}

// guessHosts plans a task whose hosts are not known yet for its likely hosts.
func (p *planner) guessHosts(ctx context.Context, n *node, planned []module.Planned) []HostPlan {
	if !p.guesses() {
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

func (p *planner) putSkipped(n *node, hosts []string) {
	skipped := make(map[string]HostResult, len(hosts))
	for _, host := range hosts {
		skipped[host] = HostResult{Status: event.Skipped}
	}
	p.results.put(n.task, skipped)
	if !n.task.Unreferenced {
		p.likely.put(n.task, skipped)
	}
}

// putResults makes the predicted results of a task known to the later ones. The plans of a host stand together.
func (p *planner) putResults(n *node, hosts []string, plans []HostPlan) {
	if n.task.Unreferenced && !p.b.scripted {
		return
	}
	certain := make(map[string]HostResult, len(hosts))
	likely := make(map[string]HostResult, len(hosts))
	open := 0
	for len(plans) > 0 {
		host := plans[0].Host
		count := slices.IndexFunc(plans, func(h HostPlan) bool { return h.Host != host })
		if count < 0 {
			count = len(plans)
		}
		certain[host], likely[host] = n.joinPredictions(plans[:count])
		if p.lacksResult(n, plans[:count]) {
			open++
		}
		plans = plans[count:]
	}
	if n.whole() || n.once() {
		spreadResult(certain, hosts)
		spreadResult(likely, hosts)
	}
	p.likely.put(n.task, likely)
	_, begun := p.results.view()[n.task.Name]
	someKnown := open < len(hosts) && (open == 0 || !(n.whole() || n.once()))
	if begun || (someKnown && (open == 0 || p.plan.Conditional || n.block != nil)) {
		p.results.put(n.task, certain)
	}
}

// lacksResult reports whether nothing at all is known of a task's result on a host, not even the keys of its items.
func (p *planner) lacksResult(n *node, plans []HostPlan) bool {
	if n.task.Items != nil && p.plan.Conditional {
		return plans[0].itemsUnknown
	}
	return slices.ContainsFunc(plans, func(h HostPlan) bool { return h.result == nil })
}

// spreadResult gives all hosts the result of the one that acts for them. That is the last one that was planned.
func spreadResult(results map[string]HostResult, hosts []string) {
	var shared HostResult
	for _, host := range hosts {
		if r, planned := results[host]; planned && !shared.Forecast {
			shared = r
		}
	}
	for _, host := range hosts {
		results[host] = shared
	}
}

// joinPredictions gives the result of a task on one host: as far as it is certain, and if its planned changes are made.
func (n *node) joinPredictions(plans []HostPlan) (certain, likely HostResult) {
	if len(plans) == 0 || plans[0].itemsUnknown {
		return n.unknownResult(), n.unknownResult()
	}
	items := make([]*Item, len(plans))
	certains := make([]HostResult, len(plans))
	likelies := make([]HostResult, len(plans))
	for i, h := range plans {
		if n.task.Items != nil && (h.Item != "" || len(plans) > 1) {
			items[i] = &Item{Key: h.Item}
		}
		if h.result == nil {
			certains[i] = n.unknownResult()
		} else {
			certains[i] = *h.result
		}
		likelies[i] = h.likelyResult(certains[i])
	}
	return joinResults(items, certains), joinResults(items, likelies)
}

func (h HostPlan) likelyResult(certain HostResult) HostResult {
	switch {
	case !certain.Forecast || h.Deferred != "" || h.Error != "":
		return certain
	case len(acts(h.Changes)) > 0:
		return HostResult{Status: event.Changed, Changed: true, Outputs: certain.Outputs}
	case h.Skipped != "":
		return HostResult{Status: event.Skipped}
	case h.found != nil && !h.found.Forecast:
		return *h.found
	}
	return HostResult{Status: event.OK, Outputs: certain.Outputs}
}

// unknownResult is the result of a task of which the plan knows nothing.
func (n *node) unknownResult() HostResult {
	outputs := map[string]cty.Value{}
	for _, f := range n.task.Module.Outputs().Fields() {
		outputs[f.Name] = cty.DynamicVal
	}
	r := HostResult{Status: event.Deferred, Forecast: true, Outputs: cty.ObjectVal(outputs)}
	if n.task.Items != nil {
		r.Items = cty.DynamicVal
	}
	return r
}

// warnOfOldReading names the hosts on which a task would have acted differently when changed, failed and status still
// meant "on any host".
func (p *planner) warnOfOldReading(ctx context.Context, n *node, plans []HostPlan) {
	if p.weighs || p.e.cfg.Compare || n.whole() || n.once() {
		return
	}
	results := p.likely.view()
	if hosts := p.readDifferently(n, p.sourcesOutside(n, n.task.Follows), plans, results); len(hosts) > 0 {
		p.warn(ctx, owner{n: n}, "task "+n.task.Name+" follows only the changes of its own host. Earlier versions of pxrun would also "+
			"have acted on "+humanize.Few(hosts, 5)+". If you want that, write any_changed in place of changed")
		return
	}
	sources := lists.Filter(p.sourcesOutside(n, n.task.Handles), func(source *node) bool {
		certain, known := p.results.view()[source.task.Name]
		return source.task.OnFailure != Stop && len(results[source.task.Name].Hosts) > 1 && (!known || certain.Forecast)
	})
	results = maps.Clone(results)
	for _, source := range sources {
		failed := results[source.task.Name]
		failed.Failed = true
		failed.Status = event.Failed
		results[source.task.Name] = failed
	}
	if hosts := p.readDifferently(n, sources, plans, results); len(hosts) > 0 {
		p.warn(ctx, owner{n: n}, "task "+n.task.Name+" reacts only to a failure on its own host. Earlier versions of pxrun would have acted on "+
			humanize.Few(hosts, 5)+" after a failure on any host. If you want that, write any_failed in place of failed")
	}
}

// sourcesOutside are the tasks with these paths that do not share a rolling block with n. Those that do have always
// answered for one host.
func (p *planner) sourcesOutside(n *node, paths []string) (sources []*node) {
	for _, path := range paths {
		if source := p.b.byPath(path); source != nil && (n.block == nil || source.block != n.block) {
			sources = append(sources, source)
		}
	}
	return sources
}

// readDifferently lists the hosts for which the results of the sources on all hosts lead to another call than their own.
func (p *planner) readDifferently(n *node, sources []*node, plans []HostPlan, results map[string]TaskResult) (hosts []string) {
	if len(sources) == 0 {
		return nil
	}
	for _, host := range slices.Compact(lists.Map(plans, func(h HostPlan) string { return h.Host })) {
		if p.dropped[host] != "" {
			continue
		}
		own := p.e.scope(p.b, n, p.b.host(host), nil, results)
		all := own
		all.AllHosts = true
		items, _, _ := n.evaluateItems(own)
		differs := func(item *Item) bool {
			own.Item = item
			all.Item = item
			now, before := n.evaluate(own, n.task.When), n.evaluate(all, n.task.When)
			return now.known() && before.skip == "" && !before.problems.HasErrors() && !before.unknownCondition && !reflect.DeepEqual(now.args, before.args)
		}
		if slices.ContainsFunc(items, differs) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}
