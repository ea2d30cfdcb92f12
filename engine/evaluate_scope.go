package engine

import (
	"maps"
	"slices"

	"github.com/pxrun/pxrun/inventory"
)

// The expressions of a task (node) are evaluated in a Scope: a host, a for_each item, facts, and the results of earlier
// tasks. This file decides which results a task may see.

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
