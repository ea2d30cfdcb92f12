package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/diag"
)

// The for_each items of a task (node) are fixed if they can be evaluated in an empty scope. Fixed items are cached in the
// task. Items that depend on a host or on the results of earlier tasks vary, and are evaluated on each use.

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
