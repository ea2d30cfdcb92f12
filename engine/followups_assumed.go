package engine

import (
	"slices"

	"github.com/zclconf/go-cty/cty"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// To find the follow-up tasks (handlers) that an earlier run has left pending, dueFollowUps must evaluate their hosts, items
// and conditions before any task has a result. This file builds a Scope with assumed results for that purpose, from the
// notes in which earlier runs have recorded their changes.
//
// For example, a note says that the task conf has changed host a. conf is first assumed to succeed everywhere without a change
// (unchangedResult), and the noted change is then added. "when = task.conf.changed" is now true on a, and false elsewhere.

// assumedScope returns the scope for the follow-up n. The tasks whose changes n reacts to have the changes from the notes, on
// whichever host. All other results are unknown.
func (d *dueFollowUps) assumedScope(n *node) Scope {
	s := Scope{Results: map[string]TaskResult{}}
	changes := d.changesFor(n, onAllHosts)
	for _, change := range changes {
		source := d.book.byPath(change.Step)
		testsForFailure := slices.Contains(n.task.Handles, change.Step) // Success must not be assumed then.
		if _, has := s.Results[source.task.Name]; has || testsForFailure {
			continue
		}
		if result, known := d.book.unchangedResult(source); known {
			s.Results[source.task.Name] = result
		}
	}
	return d.book.withChanges(s, changes)
}

// unchangedResult is a successful result with unknown outputs. There is none if results decide the task's items.
func (b *book) unchangedResult(n *node) (result TaskResult, known bool) {
	fields := map[string]cty.Value{"changed": cty.False}
	for _, field := range n.task.Module.Outputs().Fields() {
		fields[field.Name] = cty.DynamicVal // unknown
	}
	outputs := cty.ObjectVal(fields)
	hosts := map[string]HostResult{}
	for _, host := range b.possibleHosts(n, Scope{}) {
		items, declared := b.declaredItems(n, host)
		if !declared && n.task.Items != nil {
			return TaskResult{}, false
		}
		byKey := map[string]cty.Value{}
		for _, item := range items {
			byKey[item.Key] = outputs
		}
		hosts[host] = HostResult{Status: event.OK, Outputs: outputs, Items: cty.ObjectVal(byKey)}
	}
	return taskResult(hosts), true
}

// narrowResultsToHost narrows the assumed results for one host. If a noted change concerns the host, only the tasks with such a
// change keep their results. The others become unknown, because they may still change the host in this run.
func (d *dueFollowUps) narrowResultsToHost(all map[string]TaskResult, changes []followup.Note, host string) map[string]TaskResult {
	kept := map[string]TaskResult{}
	for _, change := range changes {
		name := d.book.byPath(change.Step).task.Name
		if result, has := all[name]; has && hostsOverlap(change.Host, host) {
			kept[name] = result
		}
	}
	if len(kept) == 0 { // With only unknown results, the follow-up would seem pending on a host that no run has changed.
		return all
	}
	return kept
}

// possibleHosts lists the hosts of a task. An expression that the scope cannot decide excludes no host.
func (b *book) possibleHosts(n *node, s Scope) (hosts []string) {
	for _, h := range b.rb.Site.Hosts {
		hosts = append(hosts, h.Name)
	}
	var ofTask, ofRolling []string // the hosts of the task and of its rolling block; nil allows all
	// n.task.Hosts would itself ask which follow-ups are due, so use the expression as the site declares it.
	if t := b.taskAsDeclared(n); t.Hosts != nil {
		ofTask, _, _ = t.Hosts(s)
	} else if !n.isInRollingBlock() && b.rb.Cluster != nil {
		ofTask = b.rb.Cluster.Nodes
	}
	if n.isInRollingBlock() {
		ofRolling, _, _ = n.block.Over(s)
	}
	allows := func(names []string, host string) bool { return names == nil || slices.Contains(names, host) }
	return lists.Filter(hosts, func(host string) bool { return allows(ofTask, host) && allows(ofRolling, host) })
}

// scopeOn returns the scope with the host of a follow-up.
func (d *dueFollowUps) scopeOn(f followUpOn, s Scope) Scope {
	s.Host = d.book.host(f.host)
	s.AllHosts = f.node.hostKey(f.host) == onAllHosts
	return s
}
