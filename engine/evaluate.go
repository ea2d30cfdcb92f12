package engine

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

// This file evaluates the expressions of tasks. It caches a value only if no result of an earlier task was needed to
// compute it. This ensures that the run never uses a value that was read during planning.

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
	hooks            map[*Hook]any // the evaluated arguments of each hook
	facts            cty.Value     // the host facts used in the evaluation
	loopItem         cty.Value     // the value of Task.LoopItem
	probes           []module.Probe
	probed           bool
}

func (c *call) known() bool { return c.unknown == "" && !c.problems.HasErrors() }

// callOf evaluates the task for a host and item.
func (n *node) callOf(s Scope) *call {
	_, fixedItems := n.fixedItems()
	// Tasks of rolling blocks, follow-up tasks and tasks whose items vary bypass the cache.
	if n.block != nil || len(n.task.Follows) > 0 || !fixedItems {
		return n.evaluate(s, n.task.When)
	}
	if n.task.NeedsFacts && len(n.factHostsOf(s.Host.Name)) > 0 { // The cache would miss a change in other hosts' facts.
		return n.evaluate(s, n.task.When)
	}
	key := keyOf(s)
	n.mu.Lock()
	c := n.calls[key]
	n.mu.Unlock()
	if c == nil || (n.task.NeedsFacts && !sameFacts(c.facts, s.Facts)) {
		// Evaluate without results. If that succeeds, the value is valid for both the plan and the run.
		withoutResults := s
		withoutResults.Results = nil
		c = n.evaluate(withoutResults, n.task.When)
		n.mu.Lock()
		n.calls[key] = c
		n.mu.Unlock()
	}
	if c.known() || len(s.Results) == 0 {
		return c
	}
	return n.evaluate(s, n.task.When)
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

// evaluate evaluates the task without the cache. If when is nil, the task's condition is assumed to be true.
func (n *node) evaluate(s Scope, when func(Scope) (bool, *Unknown, diag.List)) *call {
	key := keyOf(s)
	c := &call{host: key.host, item: key.item, each: s.Item, facts: s.Facts}
	err := guard(n.spec.Name, func() error {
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

// evaluateCondition reports whether the condition is known to hold.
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

// itemsOf gives the items of a task for one host.
func (e *Engine) itemsOf(b *book, n *node, host string, results map[string]TaskResult) ([]*Item, *Unknown, diag.List) {
	if items, fixed := n.fixedItems(); fixed {
		return items, nil, nil
	}
	return n.evaluateItems(e.scope(b, n, b.host(host), nil, results))
}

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

// scope makes the scope of a host and item.
func (e *Engine) scope(b *book, n *node, h *inventory.Host, item *Item, results map[string]TaskResult) Scope {
	return Scope{
		Host: h, Item: item, Results: b.visibleResults(n, h.Name, results), Facts: e.links.facts(h.Name), AllHosts: n.whole() || n.once(),
		FactsOf: e.factsFor(n, h.Name),
	}
}

// visibleResults returns the results that a task's expressions can use on a host. Tasks of the same rolling block
// expose only their result for that host, because the other hosts' results depend on the order of hosts. Aggregated
// fields, such as Changed, still cover all hosts so far.
func (b *book) visibleResults(n *node, host string, results map[string]TaskResult) map[string]TaskResult {
	if n.block == nil || len(results) == 0 {
		return results
	}
	own := maps.Clone(results)
	for _, other := range b.nodes {
		if other.block != n.block || other.once() {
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
