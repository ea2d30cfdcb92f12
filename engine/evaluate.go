package engine

import (
	"context"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

// This file evaluates the condition and the arguments of a task for one host and for_each item. The result is a call.
//
// The plan and the run share a cache of calls. The run must never use a value that was read during planning, so the cache
// has only calls that were evaluated without the results of earlier tasks. A task that needs results is evaluated each time.
//
// Likewise, for_each items are cached only if they are fixed, which means that an empty scope can evaluate them. Items from facts
// are known only in the run if an earlier task may still change those facts.

type callKey struct{ host, item string }

// call is a task evaluated for one host and item.
type call struct {
	host, item string
	each       *Item  // nil without for_each
	skip       string // why it does not run
	unknown    string // why it cannot be evaluated yet
	// unknownCondition says that the unknown part is the task's when, and that the arguments were not evaluated.
	unknownCondition bool
	problems         diag.List
	args             any
	hooks            map[*Hook]any        // the evaluated arguments of each hook
	facts            cty.Value            // the host facts used in the evaluation
	loopItem         cty.Value            // the value of Task.LoopItem
	probes           map[string][]command // by host; nil until the module was asked
}

func (c *call) known() bool { return c.unknown == "" && !c.problems.HasErrors() }

// callOf evaluates the task for the scope's host and item.
func (n *node) callOf(s Scope) *call {
	if !n.mayCacheCall(s) {
		return n.evaluate(s, n.task.When)
	}
	c := n.cachedCallWithoutResults(s)
	if c.known() || len(s.Results) == 0 {
		return c
	}
	return n.evaluate(s, n.task.When)
}

// mayCacheCall excludes the tasks of rolling blocks, and those with inputs that the cache does not track.
func (n *node) mayCacheCall(s Scope) bool {
	_, itemsAreFixed := n.fixedItems()
	if n.isInRollingBlock() || n.hasFollowUpSources() || !itemsAreFixed {
		return false
	}
	usesFactsOfOtherHosts := n.task.NeedsFacts && len(n.factHostsOf(s.Host.Name)) > 0
	return !usesFactsOfOtherHosts
}

// cachedCallWithoutResults evaluates the task on first use, and again when the facts of its host have changed.
func (n *node) cachedCallWithoutResults(s Scope) *call {
	key := keyOf(s)
	n.mu.Lock()
	c := n.calls[key]
	n.mu.Unlock()
	if c == nil || (n.task.NeedsFacts && !sameFacts(c.facts, s.Facts)) {
		s.Results = nil
		c = n.evaluate(s, n.task.When)
		n.mu.Lock()
		n.calls[key] = c
		n.mu.Unlock()
	}
	return c
}

func keyOf(s Scope) callKey {
	key := callKey{host: s.Host.Name}
	if s.Item != nil {
		key.item = s.Item.Key
	}
	return key
}

func sameFacts(a, b cty.Value) bool {
	if a.IsNull() || b.IsNull() {
		return a.IsNull() == b.IsNull()
	}
	return a.RawEquals(b)
}

// callIfItRuns evaluates a task. With assume, a condition that only the run knows is taken to hold.
func (n *node) callIfItRuns(s Scope, assume bool) *call {
	c := n.callOf(s)
	if c.unknownCondition && assume {
		return n.evaluate(s, nil)
	}
	return c
}

// evaluate evaluates the task without the cache. If when is nil, the task's condition is assumed to be true.
func (n *node) evaluate(s Scope, when func(Scope) (bool, *Unknown, diag.List)) *call {
	key := keyOf(s)
	c := &call{host: key.host, item: key.item, each: s.Item, facts: s.Facts}
	err := guard(n.spec.Name, func() error { // guard turns a panic into an error.
		if when == nil || c.evaluateCondition(s, when) {
			n.evaluateArguments(s, c)
		}
		return nil
	})
	if err != nil {
		c.problems = diag.Error("Task cannot be evaluated", err.Error(), n.task.Range)
	}
	return c
}

// evaluateCondition reports whether the condition is known to hold. If not, it stores the reason in c.
func (c *call) evaluateCondition(s Scope, when func(Scope) (bool, *Unknown, diag.List)) bool {
	holds, unknown, problems := when(s)
	c.problems = problems
	switch {
	case problems.HasErrors():
	case unknown != nil:
		c.unknown = unknown.Reason
		c.unknownCondition = true
	case !holds:
		c.skip = "its condition is false"
	default:
		return true
	}
	return false
}

func (n *node) evaluateArguments(s Scope, c *call) {
	args, unknown, problems := n.task.Args(s)
	c.args = args
	c.problems = append(c.problems, problems...)
	if unknown != nil {
		c.unknown = unknown.Reason
	}
	if n.task.LoopItem != nil {
		c.loopItem = n.task.LoopItem(s)
	}
	n.evaluateHooks(s, c)
}

// argumentsOf returns the known arguments of a task, as the module's struct and as a cty value.
func (n *node) argumentsOf(s Scope) (args any, value cty.Value) {
	_ = guard(n.spec.Name, func() error { // after a panic they are not known
		if args = knownArguments(n.task, s); args != nil {
			value = n.task.Module.Args().Encode(args)
		}
		return nil
	})
	return args, value
}

// scope makes the scope of a host and item.
func (e *Engine) scope(b *book, n *node, h *inventory.Host, item *Item, results map[string]TaskResult) Scope {
	return Scope{
		Host:     h,
		Item:     item,
		Results:  b.visibleResults(n, h.Name, results),
		Facts:    e.links.facts(h.Name),
		AllHosts: n.hasOneResultForAllHosts(),
		FactsOf:  e.factsFor(n, h.Name),
	}
}

// visibleResults returns the results that a task's expressions can use on a host. Tasks of the same rolling block
// expose only their result for that host, because the other hosts' results depend on the order of hosts. Aggregated
// fields, such as Changed, still cover all hosts so far.
func (b *book) visibleResults(n *node, host string, results map[string]TaskResult) map[string]TaskResult {
	if !n.isInRollingBlock() || len(results) == 0 {
		return results
	}
	own := maps.Clone(results)
	for _, other := range b.nodes {
		if other.block != n.block || other.isRunOnceTask() { // All hosts share the result of a run_once task.
			continue
		}
		name := other.task.Name
		all, ok := results[name]
		if mine, ran := all.Hosts[host]; ran {
			all.Hosts = map[string]HostResult{host: mine}
			own[name] = all
		} else if ok && len(all.Hosts) > 0 && other.includes(host) {
			delete(own, name) // The task has run on other hosts, and has yet to run on this one.
		}
	}
	return own
}

// conditionPrecedesBlock reports whether the run can evaluate a task when its rolling block begins, because the task uses no
// result from within that block.
func (n *node) conditionPrecedesBlock(b *book) bool {
	return !slices.ContainsFunc(n.referencedResults(), func(r Ref) bool {
		source := b.byPath(r.Path)
		return source != nil && source.block == n.block
	})
}

// forgetPlannedHosts drops the hosts that the plan has chosen from results, so that the run chooses them from its own.
func forgetPlannedHosts(nodes []*node) {
	for _, n := range nodes {
		n.mu.Lock()
		if !n.fixedHosts {
			n.hosts = nil
		}
		n.mu.Unlock()
	}
}

// itemsOf gives the items of a task for one host.
func (e *Engine) itemsOf(b *book, n *node, host string, results map[string]TaskResult) ([]*Item, *Unknown, diag.List) {
	if items, fixed := n.fixedItems(); fixed {
		return items, nil, nil
	}
	return n.evaluateItems(e.scope(b, n, b.host(host), nil, results))
}

// fixedItems gives the items of a task if they depend on no result. A task without for_each has a single nil.
func (n *node) fixedItems() (items []*Item, fixed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.items == nil && !n.itemsVary {
		items, unknown, problems := n.evaluateItems(Scope{})
		partlyUnknown := slices.ContainsFunc(items, func(item *Item) bool { return item != nil && !item.Value.IsWhollyKnown() })
		n.itemsVary = unknown != nil || problems.HasErrors() || partlyUnknown
		if !n.itemsVary {
			n.items = items
		}
	}
	return n.items, !n.itemsVary
}

// evaluateItems evaluates for_each without the cache. The Unknown, if not nil, says why the items are not known yet.
func (n *node) evaluateItems(s Scope) ([]*Item, *Unknown, diag.List) {
	if n.task.Items == nil {
		return []*Item{nil}, nil, nil
	}
	all, unknown, problems := n.task.Items(s)
	if unknown != nil || problems.HasErrors() {
		return nil, unknown, problems
	}
	items := make([]*Item, len(all))
	for i := range all {
		items[i] = &all[i]
	}
	return items, nil, nil
}

// inventoryItems returns the items of a task for a host, if they depend on neither facts nor results.
func (n *node) inventoryItems(host *inventory.Host) (items []*Item, known bool) {
	if items, fixed := n.fixedItems(); fixed {
		return items, true
	}
	items, unknown, problems := n.evaluateItems(Scope{Host: host})
	hasUnknownValue := slices.ContainsFunc(items, func(item *Item) bool { return !item.Value.IsWhollyKnown() })
	if unknown != nil || problems.HasErrors() || hasUnknownValue {
		return nil, false
	}
	return items, true
}

// itemsOf returns the items that the plan shows for a task on a host, or the reason why they are unknown.
func (p *planner) itemsOf(ctx context.Context, n *node, host string) ([]*Item, *Unknown, diag.List) {
	if !n.itemsMayUseFacts() {
		return p.e.itemsOf(p.b, n, host, p.results.view())
	}
	scope := p.readFactsForItems(ctx, n, host)
	items, unknown, problems := n.evaluateItems(scope)
	if unknown != nil || !p.considersEarlierTasks() {
		return items, unknown, problems
	}
	earlierChange := n.changeOfFacts(host, p.changed.Affecting, p.comesBefore(n, host))
	if n.areItemsUnknownWithoutFacts(scope) && earlierChange != nil {
		earlierTask := p.b.nodes[earlierChange.Task].task
		return nil, &Unknown{Reason: "uses self.facts, which are read again after task " + earlierTask.Name}, nil
	}
	return items, nil, problems
}

// itemsMayUseFacts reports whether facts must be read before the items are evaluated. It is also true if only another
// expression of the task uses them.
func (n *node) itemsMayUseFacts() bool {
	_, fixed := n.fixedItems()
	return !fixed && n.task.NeedsFacts
}

// areItemsUnknownWithoutFacts tests whether the for_each itself uses facts.
func (n *node) areItemsUnknownWithoutFacts(scope Scope) bool {
	scope.Facts, scope.FactsOf = cty.NilVal, nil
	_, unknown, _ := n.evaluateItems(scope)
	return unknown != nil
}

// readFactsForItems returns a scope with the facts of the host, and of any other host that the for_each refers to.
func (p *planner) readFactsForItems(ctx context.Context, n *node, host string) Scope {
	p.gatherFacts(ctx, host)
	scope := p.e.scope(p.b, n, p.b.host(host), nil, p.results.view())
	p.e.gatherOtherFacts(ctx, p.b, n, scope)
	return scope
}

func (p *planner) gatherFacts(ctx context.Context, host string) {
	if hostLink, err := p.e.links.of(p.b.rb.Site, host); err == nil && !p.unreachable(host) {
		_ = p.e.gather(ctx, hostLink) // The error is reported as a warning, and an expression that needs the facts fails.
	}
}

// otherHostMayHave reports whether a host other than s.Host may have the item with this key. Since hosts have different
// items, "--only TASK[KEY]" is a mistake only if none of them has the key.
func (b *book) otherHostMayHave(t *Task, s Scope, key string) bool {
	if s.Host == nil || s.AllHosts {
		return false
	}
	var hosts []string
	if t.Hosts != nil {
		hosts, _, _ = t.Hosts(Scope{Results: s.Results})
	}
	if hosts == nil {
		hosts = b.hosts
	}
	return slices.ContainsFunc(hosts, func(host string) bool {
		if host == s.Host.Name {
			return false
		}
		items, unknown, _ := t.Items(Scope{Host: b.host(host), Results: s.Results})
		return unknown != nil || slices.ContainsFunc(items, hasKey(key))
	})
}
