package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
)

// A follow-up is a task that runs after another task's change. Suppose that a block has the follow-ups "stop the service",
// "convert its data" and "start the service", and that the conversion has failed. The next run finds the conversion pending. It
// must also repeat the stop, although the stop is complete.
//
// This file finds the follow-ups to repeat. It begins at each pending one, and visits the tasks (nodes) that it needs, then the
// tasks that those need, and so on. A task needs, above all, the rest of its block and the tasks whose outputs it uses.
//
// "Block" here means any group of follow-ups: a block, a rolling block or a called runbook (see sharesGroupWith).

// repeatVisit is one step of the search: a follow-up that will run on a host.
type repeatVisit struct {
	followUpOn
	alone bool // The task is a read that is repeated without the rest of its block.
}

// markRepeated fills d.repeated from d.pending.
func (d *dueFollowUps) markRepeated() {
	visited := map[repeatVisit]bool{}
	for f := range d.pending {
		d.markDependenciesRepeated(repeatVisit{followUpOn: f}, visited)
	}
}

// markDependenciesRepeated marks everything that v needs, in a depth-first search.
func (d *dueFollowUps) markDependenciesRepeated(v repeatVisit, visited map[repeatVisit]bool) {
	// If the task was already visited together with its block, visiting it alone finds nothing new.
	visitWithBlock := repeatVisit{followUpOn: v.followUpOn, alone: false}
	if visited[v] || visited[visitWithBlock] {
		return
	}
	visited[v] = true
	for other := range d.hostsByTask { // This map has the follow-ups, and the hosts on which each may run.
		if !d.visitNeeds(v, other) {
			continue
		}
		alone := d.isRepeatedAlone(other, v.node)
		for _, host := range d.hostsOfRepeat(v.followUpOn, other) {
			needed := followUpOn{other, host}
			d.repeated[needed] = true
			d.markDependenciesRepeated(repeatVisit{needed, alone}, visited)
		}
	}
}

// visitNeeds reports whether the search continues from v to the task other.
func (d *dueFollowUps) visitNeeds(v repeatVisit, other *node) bool {
	onlySharesBlock := v.node.sharesGroupWith(other) && !d.book.usesOutputOf(v.node, other)
	if onlySharesBlock && v.alone {
		return false
	}
	return d.book.needsFollowUp(v.node, other)
}

// isRepeatedAlone reports whether task is a read that is repeated without the rest of its block. There are two cases:
//
//   - Normally a read is repeated alone. In the block "read the version, restart", a pending restart on pve1 may use the
//     version of pve2. Reading that version again must not restart pve2.
//   - If neededBy is outside the block and uses the read's output, the whole block is repeated. In the block "stop the
//     service, read its data, start it", nothing else would stop the service for the read.
func (d *dueFollowUps) isRepeatedAlone(task, neededBy *node) bool {
	usedOutsideBlock := d.book.usesOutputOf(neededBy, task) && !neededBy.sharesGroupWith(task)
	return d.book.onlyReads(task) && !usedOutsideBlock
}

// hostsOfRepeat says where a task that f needs is repeated. Normally that is f's own host. The task is repeated on all of its
// hosts if the two tasks have no host in common, or if f uses its outputs from other hosts.
func (d *dueFollowUps) hostsOfRepeat(f followUpOn, needed *node) (hosts []string) {
	sharesHost := slices.ContainsFunc(d.hostsByTask[needed], func(host string) bool { return slices.Contains(d.hostsByTask[f.node], host) })
	everywhere := !sharesHost || (d.book.usesOutputOf(f.node, needed) && d.usesOtherHosts(f, needed))
	for _, host := range d.hostsByTask[needed] {
		if everywhere || host == f.host {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// usesOtherHosts reports whether f uses an earlier task's outputs from other hosts. The engine cannot look into expressions,
// so it evaluates them with a made-up result: first with the outputs of all hosts, then with only those of f's host.
func (d *dueFollowUps) usesOtherHosts(f followUpOn, earlier *node) bool {
	// If the expressions fail even with all outputs, the comparison shows nothing.
	madeUp, known := d.book.unchangedResult(earlier)
	if !known || !d.isValidWithResult(f, earlier, madeUp) {
		return false
	}
	// Remove the other hosts' outputs. If the expressions fail now, they use those outputs.
	for host := range madeUp.Hosts {
		if host != f.host {
			madeUp.Hosts[host] = HostResult{Status: event.Skipped}
		}
	}
	return !d.isValidWithResult(f, earlier, madeUp)
}

// isValidWithResult reports whether f's condition and arguments can be evaluated if the earlier task has the given result.
func (d *dueFollowUps) isValidWithResult(f followUpOn, earlier *node, result TaskResult) bool {
	task := d.book.taskAsDeclared(f.node) // The expressions of f.node.task would ask for the result of this very search.
	s := d.scopeOn(f, Scope{Results: map[string]TaskResult{earlier.task.Name: result}})
	_, _, conditionProblems := task.evaluateWhen(s)
	_, _, argumentProblems := task.Args(s)
	return !conditionProblems.HasErrors() && !argumentProblems.HasErrors()
}
