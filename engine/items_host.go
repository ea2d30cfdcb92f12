package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

// A for_each may give each host other items, because it uses the host's inventory variables or its facts (the properties
// that are read from the host). Variables are always known. Facts must be read first, and an earlier task may still change
// them, in which case the plan treats the items as unknown.

// inventoryItems gives the items of a task for a host, if they depend on neither facts nor results.
func (n *node) inventoryItems(host *inventory.Host) (items []*Item, known bool) {
	if items, fixed := n.fixedItems(); fixed {
		return items, true
	}
	items, unknown, problems := n.evaluateItems(Scope{Host: host})
	partly := slices.ContainsFunc(items, func(item *Item) bool { return !item.Value.IsWhollyKnown() })
	if unknown != nil || problems.HasErrors() || partly {
		return nil, false
	}
	return items, true
}

// itemsMayUseFacts reports whether the facts of a host must be read before its items are evaluated.
func (n *node) itemsMayUseFacts() bool {
	_, fixed := n.fixedItems()
	return !fixed && n.task.NeedsFacts
}

func (p *planner) gatherFacts(ctx context.Context, host string) {
	if k, err := p.e.links.of(p.b.rb.Site, host); err == nil && !p.unreachable(host) {
		_ = p.e.gather(ctx, k) // reported as a warning; the expression that needs them fails
	}
}

// itemsOf gives the items of a task for a host. They are unknown if they use facts that an earlier task may change.
func (p *planner) itemsOf(ctx context.Context, n *node, host string) ([]*Item, *Unknown, diag.List) {
	if !n.itemsMayUseFacts() {
		return p.e.itemsOf(p.b, n, host, p.results.view())
	}
	p.gatherFacts(ctx, host)
	scope := p.e.scope(p.b, n, p.b.host(host), nil, p.results.view())
	p.e.gatherOtherFacts(ctx, p.b, n, scope)
	items, unknown, problems := n.evaluateItems(scope)
	ignoresEarlierTasks := !p.plan.Conditional // This is a check for drift, or the saved plan of an older version.
	if unknown != nil || ignoresEarlierTasks {
		return items, unknown, problems
	}
	// cause is an earlier change of the run that may alter the facts, or nil.
	cause := n.changeOfFacts(host, p.changed.Affecting, p.comesBefore(n, host))
	// Evaluate again without facts, to learn whether the for_each itself uses them.
	scope.Facts, scope.FactsOf = cty.NilVal, nil
	if _, needsFacts, _ := n.evaluateItems(scope); needsFacts != nil && cause != nil {
		return nil, &Unknown{Reason: "uses self.facts, which are read again after task " + p.b.nodes[cause.Task].task.Name}, nil
	}
	return items, nil, problems
}

// otherHostMayHave reports whether a task may have an item on another host than that of the scope. "--only TASK[KEY]" is a
// mistake only if no host has that key.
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
