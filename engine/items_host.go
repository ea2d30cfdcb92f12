package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

// The for_each of a task (node) may give each host other items, for example one item for each of its disks. When those items
// are known depends on where the list comes from:
//
//   - The inventory is always known (inventoryItems).
//   - Facts, which are properties of the host, must be read first. If an earlier task may still change them, only the run
//     knows the items (itemsOf).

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
