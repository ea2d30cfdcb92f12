package engine

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
)

// A follow-up task that an earlier run has left pending may need follow-ups that are already complete. In a block of "stop,
// convert, start", a pending conversion needs the stop again. This file marks those tasks as repeated, on the hosts on which
// they are needed. book.needsFollowUp says which task needs which.

// markDependenciesRepeated recursively marks the follow-ups that f needs as repeated. withBlock includes the other
// tasks of f's block. It is false for a read that is repeated only for its own block, because that read must not start
// the block on further hosts.
func (d *dueFollowUps) markDependenciesRepeated(f followUpOn, withBlock bool, expanded map[followUpOn]bool) {
	// expanded has the follow-ups that were visited, each with its value of withBlock.
	if hadBlock, seen := expanded[f]; seen && (hadBlock || !withBlock) {
		return
	}
	expanded[f] = withBlock
	for other, hosts := range d.hosts {
		together := f.n.runsTogetherWith(other)
		usesOutput := d.b.usesOutputOf(f.n, other)
		if skipsBlock := together && !withBlock && !usesOutput; skipsBlock || !d.b.needsFollowUp(f.n, other) {
			continue
		}
		// Usually the other task is repeated only on f's host. It is repeated on all of its hosts if the two tasks have
		// no host in common, or if f uses its outputs from other hosts.
		sharesHost := slices.ContainsFunc(hosts, func(host string) bool { return slices.Contains(d.hosts[f.n], host) })
		everywhere := !sharesHost || (usesOutput && d.usesOtherHosts(f, other))
		needsItsBlock := !d.b.onlyReads(other) || (usesOutput && !together)
		for _, host := range hosts {
			if everywhere || host == f.host {
				d.repeated[followUpOn{other, host}] = true
				d.markDependenciesRepeated(followUpOn{other, host}, needsItsBlock, expanded)
			}
		}
	}
}

// usesOtherHosts reports whether the expressions of a follow-up become invalid if an earlier task runs only on the same host.
func (d *dueFollowUps) usesOtherHosts(f followUpOn, earlier *node) bool {
	result, known := d.b.unchangedResult(earlier)
	if !known {
		return false
	}
	t := d.b.followUps.declared[f.n]
	s := d.scopeOn(f, Scope{Results: map[string]TaskResult{earlier.task.Name: result}})
	isValid := func() bool {
		_, _, inCondition := t.evaluateWhen(s)
		_, _, inArguments := t.Args(s)
		return !inCondition.HasErrors() && !inArguments.HasErrors()
	}
	validWithAll := isValid()
	// The scope shares this map, so the second evaluation sees the other hosts as skipped.
	for host := range result.Hosts {
		if host != f.host {
			result.Hosts[host] = HostResult{Status: event.Skipped}
		}
	}
	return validWithAll && !isValid()
}
