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

// repeatVisit is one step of that search: a follow-up that will run on a host.
type repeatVisit struct {
	followUpOn
	withBlock bool // The rest of the task's block, or called runbook, must run too.
}

// markRepeated fills d.repeated from d.pending.
func (d *dueFollowUps) markRepeated() {
	visited := map[repeatVisit]bool{}
	for f := range d.pending {
		d.markDependenciesRepeated(repeatVisit{followUpOn: f, withBlock: true}, visited)
	}
}

func (d *dueFollowUps) markDependenciesRepeated(v repeatVisit, visited map[repeatVisit]bool) {
	fullVisit := repeatVisit{followUpOn: v.followUpOn, withBlock: true}
	if visited[v] || visited[fullVisit] {
		return
	}
	visited[v] = true
	for other := range d.hostsByTask {
		if !d.visitNeeds(v, other) {
			continue
		}
		withBlock := !d.isRepeatedWithoutBlock(v.node, other)
		for _, host := range d.hostsOfRepeat(v.followUpOn, other) {
			needed := followUpOn{other, host}
			d.repeated[needed] = true
			d.markDependenciesRepeated(repeatVisit{needed, withBlock}, visited)
		}
	}
}

func (d *dueFollowUps) visitNeeds(v repeatVisit, other *node) bool {
	onlySharesBlock := v.node.sharesGroupWith(other) && !d.book.usesOutputOf(v.node, other)
	if onlySharesBlock && !v.withBlock {
		return false
	}
	return d.book.needsFollowUp(v.node, other)
}

// isRepeatedWithoutBlock reports whether a task that n needs may run without the rest of its block. Only a read may.
//
// Take the block "read the version, restart". The restart uses the versions of all hosts, and is pending on one host. The read
// is repeated everywhere. If it brought its block along, every host would restart.
func (d *dueFollowUps) isRepeatedWithoutBlock(n, needed *node) bool {
	usedOutsideBlock := d.book.usesOutputOf(n, needed) && !n.sharesGroupWith(needed)
	return d.book.onlyReads(needed) && !usedOutsideBlock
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

// usesOtherHosts reports whether f uses an earlier task's outputs from other hosts. The engine cannot look into expressions, so
// it evaluates them twice with a made-up result.
func (d *dueFollowUps) usesOtherHosts(f followUpOn, earlier *node) bool {
	// First, the earlier task has succeeded everywhere. If the expressions fail even then, the experiment shows nothing.
	madeUp, known := d.book.unchangedResult(earlier)
	if !known || !d.isValidWithResult(f, earlier, madeUp) {
		return false
	}
	// Second, the other hosts have no outputs. If the expressions fail now, they use those outputs.
	for host := range madeUp.Hosts {
		if host != f.host {
			madeUp.Hosts[host] = HostResult{Status: event.Skipped}
		}
	}
	return !d.isValidWithResult(f, earlier, madeUp)
}

func (d *dueFollowUps) isValidWithResult(f followUpOn, earlier *node, result TaskResult) bool {
	task := d.book.taskAsDeclared(f.node) // The expressions of f.node.task would ask which follow-ups are due.
	s := d.scopeOn(f, Scope{Results: map[string]TaskResult{earlier.task.Name: result}})
	_, _, conditionProblems := task.evaluateWhen(s)
	_, _, argumentProblems := task.Args(s)
	return !conditionProblems.HasErrors() && !argumentProblems.HasErrors()
}
