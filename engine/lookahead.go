package engine

import "slices"

// A module's plan may depend on the other tasks of the runbook. For example, the drain module wants to know whether a later task
// will restart Ceph's daemons on a host. It asks through module.Tasks, which this file implements. t.n is the task that asks.

// RunsLater reports whether a later task may run the named module on a host.
func (t *target) RunsLater(moduleName, host string) bool {
	return slices.ContainsFunc(t.b.nodes, func(n *node) bool {
		return n.index > t.n.index && t.mayRunModule(n, moduleName, host)
	})
}

// RunsEarlierInBlock reports whether an earlier task of the same rolling block may run the named module on a host.
func (t *target) RunsEarlierInBlock(moduleName, host string) bool {
	return t.n.isInRollingBlock() && slices.ContainsFunc(t.b.nodes, func(n *node) bool {
		return n.block == t.n.block && n.index < t.n.index && t.mayRunModule(n, moduleName, host)
	})
}

// mayRunModule reports whether task n may run the named module on a host. A condition that cannot be evaluated counts as true.
func (t *target) mayRunModule(n *node, moduleName, host string) bool {
	if n.spec.Name != moduleName || n.isDeselected() {
		return false
	}
	if n.task.When == nil {
		return true
	}
	holds, unknown, problems := n.task.When(t.e.scope(t.b, n, t.b.host(host), nil, t.results))
	return holds || unknown != nil || problems.HasErrors()
}
