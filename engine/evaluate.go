package engine

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// This file evaluates the condition and the arguments of a task (node) for one host and for_each item. The result is a call.
//
// The plan and the run share a cache of calls. The run must never use a value that was read during planning, so the cache
// has only calls that were evaluated without the results of earlier tasks. A task that needs results is evaluated each time.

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
