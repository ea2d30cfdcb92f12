package engine

import (
	"slices"

	"github.com/zclconf/go-cty/cty"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// Suppose that a run changed a config file on host a in the task "conf", left a note of that change, and was interrupted before
// the follow-up "restart", which has "when = task.conf.changed". The next run must find out that the restart is pending on a.
// It evaluates the condition to do so, but at that time no task has a result yet.
//
// This file makes up the missing results. It assumes that conf has succeeded everywhere without a change, and then adds the
// change from the note. The condition is now true on a, and false on the other hosts.

// assumedScope returns the made-up results for the expressions of a follow-up. Tasks without a noted change get no result,
// which an expression treats as unknown.
func (d *dueFollowUps) assumedScope(followUp *node) Scope {
	results := map[string]TaskResult{}
	changes := d.changesFor(followUp, onAllHosts)
	for _, change := range changes {
		source := d.book.byPath(change.Step)
		if _, isAssumed := results[source.task.Name]; isAssumed {
			continue
		}
		if asksWhetherItFailed := slices.Contains(followUp.task.Handles, change.Step); asksWhetherItFailed {
			continue // Success must not be assumed then.
		}
		if result, known := d.book.unchangedResult(source); known {
			results[source.task.Name] = result
		}
	}
	return d.book.withChanges(Scope{Results: results}, changes)
}

// unchangedResult makes up the result of a task that has succeeded on all hosts and for all items, without a change.
// known is false if the task's for_each cannot be evaluated yet.
func (b *book) unchangedResult(n *node) (result TaskResult, known bool) {
	outputs := n.unknownOutputsWithoutChange()
	byHost := map[string]HostResult{}
	for _, host := range b.possibleHosts(n, Scope{}) {
		items, itemsKnown := b.declaredItems(n, host)
		if hasForEach := n.task.Items != nil; hasForEach && !itemsKnown {
			return TaskResult{}, false
		}
		byItem := map[string]cty.Value{}
		for _, item := range items {
			byItem[item.Key] = outputs
		}
		byHost[host] = HostResult{Status: event.OK, Outputs: outputs, Items: cty.ObjectVal(byItem)}
	}
	return taskResult(byHost), true
}

func (n *node) unknownOutputsWithoutChange() cty.Value {
	fields := map[string]cty.Value{"changed": cty.False}
	for _, field := range n.task.Module.Outputs().Fields() {
		fields[field.Name] = cty.DynamicVal
	}
	return cty.ObjectVal(fields)
}

// possibleHosts starts with all hosts of the site, and keeps those that both the task and its rolling block may select.
// An expression that cannot be evaluated in s excludes no host.
func (b *book) possibleHosts(n *node, s Scope) (hosts []string) {
	for _, h := range b.rb.Site.Hosts {
		hosts = append(hosts, h.Name)
	}
	// n.task.Hosts would itself ask which follow-ups are pending, so use the expression as the site declares it.
	if declared := b.taskAsDeclared(n); declared.Hosts != nil {
		ofTask, _, _ := declared.Hosts(s)
		hosts = restrictHostsTo(hosts, ofTask)
	} else if !n.isInRollingBlock() && b.rb.Cluster != nil {
		hosts = restrictHostsTo(hosts, b.rb.Cluster.Nodes)
	}
	if n.isInRollingBlock() {
		ofBlock, _, _ := n.block.Over(s)
		hosts = restrictHostsTo(hosts, ofBlock)
	}
	return hosts
}

// restrictHostsTo keeps the allowed hosts. A nil list allows all hosts.
func restrictHostsTo(hosts, allowed []string) []string {
	return lists.Filter(hosts, func(host string) bool { return allowed == nil || slices.Contains(allowed, host) })
}

// scopeOn prepares a scope for evaluating a follow-up on one host. For a follow-up that runs once for all hosts, it sets
// AllHosts, so that task.conf.changed means "changed on any host".
func (d *dueFollowUps) scopeOn(f followUpOn, s Scope) Scope {
	s.Host = d.book.host(f.host)
	s.AllHosts = f.node.hostKey(f.host) == onAllHosts
	return s
}

// narrowResultsToHost drops the assumptions that could hide a pending follow-up on one host. Suppose that the condition is
// "task.conf.changed && task.cert.changed", and that the notes have conf on host a, and cert on host b.
//
//   - On a, the result of cert becomes unknown, because cert may still change a in this run. The condition may then hold.
//   - On a host without any noted change, all results stay "unchanged", so that nothing seems pending there.
func (d *dueFollowUps) narrowResultsToHost(assumed map[string]TaskResult, changes []followup.Note, host string) map[string]TaskResult {
	changedOnHost := map[string]TaskResult{}
	for _, change := range changes {
		name := d.book.byPath(change.Step).task.Name
		if result, isAssumed := assumed[name]; isAssumed && hostsOverlap(change.Host, host) {
			changedOnHost[name] = result
		}
	}
	if len(changedOnHost) == 0 {
		return assumed
	}
	return changedOnHost
}
