package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
)

// A follow-up task that an earlier run has left pending may need follow-ups that are already complete. In a block of "stop,
// convert, start", a pending conversion needs the stop again. This file walks from each pending follow-up through the tasks
// (nodes) that it needs, and marks them as repeated. book.needsFollowUp says which task needs which. The walk adds two rules:
//
//  1. A needed task is repeated on the same host. It is repeated on all of its hosts if the two tasks have no host in common,
//     or if its outputs from other hosts are used.
//  2. A repeated task brings the rest of its block (or called runbook) along, unless it is a read-only task that is needed
//     only within that block. Take "read the version, restart", where the restart uses the versions of all hosts and is
//     pending on one. The read is repeated everywhere, but the restart must not be.

// repeatExtent says how much is repeated along with a task. A higher value includes the lower ones.
type repeatExtent int

const (
	repeatWithoutBlock repeatExtent = iota + 1 // Of its own block, only the tasks whose outputs it uses.
	repeatWithBlock
)

// markRepeated fills d.repeated from d.pending.
func (d *dueFollowUps) markRepeated() {
	visited := map[followUpOn]repeatExtent{}
	for f := range d.pending {
		d.markDependenciesRepeated(f, repeatWithBlock, visited)
	}
}

func (d *dueFollowUps) markDependenciesRepeated(f followUpOn, extent repeatExtent, visited map[followUpOn]repeatExtent) {
	if visited[f] >= extent {
		return
	}
	visited[f] = extent
	for other := range d.hostsByTask {
		onlySharesBlock := f.node.sharesGroupWith(other) && !d.book.usesOutputOf(f.node, other)
		if extent == repeatWithoutBlock && onlySharesBlock {
			continue
		}
		if !d.book.needsFollowUp(f.node, other) {
			continue
		}
		otherExtent := d.extentOfRepeat(f.node, other)
		for _, host := range d.hostsOfRepeat(f, other) {
			needed := followUpOn{other, host}
			d.repeated[needed] = true
			d.markDependenciesRepeated(needed, otherExtent, visited)
		}
	}
}

// hostsOfRepeat applies rule 1 to a task that f needs.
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

// extentOfRepeat applies rule 2 to a task that n needs.
func (d *dueFollowUps) extentOfRepeat(n, needed *node) repeatExtent {
	usedOutsideBlock := d.book.usesOutputOf(n, needed) && !n.sharesGroupWith(needed)
	if d.book.onlyReads(needed) && !usedOutsideBlock {
		return repeatWithoutBlock
	}
	return repeatWithBlock
}

// usesOtherHosts finds out by experiment whether f uses an earlier task's outputs from other hosts. If so, its expressions are
// valid with a made-up result for all hosts, and invalid once the other hosts are skipped.
func (d *dueFollowUps) usesOtherHosts(f followUpOn, earlier *node) bool {
	result, known := d.book.unchangedResult(earlier)
	if !known || !d.isValidWithResult(f, earlier, result) {
		return false
	}
	for host := range result.Hosts {
		if host != f.host {
			result.Hosts[host] = HostResult{Status: event.Skipped}
		}
	}
	return !d.isValidWithResult(f, earlier, result)
}

func (d *dueFollowUps) isValidWithResult(f followUpOn, earlier *node, result TaskResult) bool {
	task := d.book.taskAsDeclared(f.node) // The expressions of f.node.task would ask which follow-ups are due.
	s := d.scopeOn(f, Scope{Results: map[string]TaskResult{earlier.task.Name: result}})
	_, _, conditionProblems := task.evaluateWhen(s)
	_, _, argumentProblems := task.Args(s)
	return !conditionProblems.HasErrors() && !argumentProblems.HasErrors()
}
