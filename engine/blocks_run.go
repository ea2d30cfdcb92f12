package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/flow"
)

// The body, rescue and always sections of a block work like try, catch and finally, and each host takes its own path through
// them. performBlock therefore visits every step of all three sections, and each task (node) skips the hosts that must not
// run it. There are two kinds of failure:
//
//  1. A task fails on a host. Its step still reports success, and the failure is collected in run.failures. Unless it is
//     rescued, it takes effect at the end of the outermost block (leaveBlock), or before a procedure (admitStepInBlock).
//  2. A step itself fails, as a procedure does. Then only the always section still runs.
//
// A procedure is a rolling block or a built-in runbook. If the block is itself within a rolling block, rollingHosts lists the
// hosts that are being worked on. Otherwise it is nil. All bool results say whether the work may continue.

// performBlock runs the steps of a block one after the other. Despite its name, the type Parallel also represents such blocks.
func (r *run) performBlock(ctx context.Context, s *Parallel, rollingHosts []string) bool {
	if !s.hasSections() {
		return r.steps(ctx, s.Steps, rollingHosts)
	}
	var stepFailed, alwaysFailed bool
	for i, step := range s.Steps {
		if r.stopped() != nil || ctx.Err() != nil {
			return false
		}
		// After a step has failed, only the steps of the always section run, until one of those fails too.
		inAlways := s.sectionOf(i) == flow.Always
		if !stepFailed || (inAlways && !alwaysFailed) {
			succeeded := r.admitStepInBlock(step, rollingHosts) && r.step(ctx, step, rollingHosts)
			if !succeeded {
				stepFailed = true
				alwaysFailed = inAlways
				r.markProcedureFailed(step)
			}
		}
		if stepFailed {
			r.fillMissingResults(step, rollingHosts)
		}
	}
	return r.leaveBlock(s, rollingHosts) && !stepFailed
}

// admitStepInBlock fails the run if the step would start a procedure after an unrescued failure.
func (r *run) admitStepInBlock(step Step, rollingHosts []string) bool {
	if rollingHosts != nil { // The procedure has already started.
		return true
	}
	if inner, ok := step.(*Parallel); ok && inner.hasSections() { // An inner block checks its own steps.
		return true
	}
	for _, n := range r.b.nodesOf(step) {
		if n.isSelectedForRun() && n.isInProcedureOfBlock() {
			outermost := n.enclosingBlocks.Outermost()
			return r.failRunIfAny(lists.Filter(r.failures.failuresIn(outermost), blockFailure.preventsProcedure))
		}
	}
	return true
}

// preventsProcedure reports whether the failed host would take part in a later procedure without having been rescued. With
// on_failure Continue it would not, because it leaves the run.
func (f blockFailure) preventsProcedure() bool {
	return !f.rescued && f.node.task.OnFailure != Continue
}

// endsRun reports whether the failure is neither rescued nor tolerated. Two values of on_failure tolerate it: Continue goes on
// without the host, and KeepGoing goes on with it.
func (f blockFailure) endsRun() bool {
	tolerated := f.node.task.OnFailure == Continue || f.node.task.OnFailure == KeepGoing
	return !f.rescued && !tolerated
}

// leaveBlock acts on the failures that a block has not rescued.
func (r *run) leaveBlock(s *Parallel, rollingHosts []string) bool {
	block := r.b.sections[s]
	failures := r.failures.failuresIn(block) // empty for an inner block, whose failures are listed under the outermost one
	if rollingHosts == nil {
		return r.failRunIfAny(lists.Filter(failures, blockFailure.endsRun))
	}
	// In a rolling block, a failure ends only the work on its host.
	for _, f := range failures {
		handledByLaterTask := f.node.repaired
		if !f.rescued && !handledByLaterTask && slices.Contains(rollingHosts, f.host) {
			return false
		}
	}
	return true
}

// failRunIfAny fails the run with the worst status of the failures, if there are any. The message names the first failed task.
func (r *run) failRunIfAny(failures []blockFailure) (continues bool) {
	if len(failures) == 0 {
		return true
	}
	first := failures[0].node
	var hosts []string
	status := event.Unreachable
	for _, f := range failures {
		status = worse(status, f.status)
		if f.node == first {
			hosts = append(hosts, f.host)
		}
	}
	slices.Sort(hosts)
	r.fail(status, fmt.Sprintf("the run ended after %s failed on %s", first.task.Path, strings.Join(hosts, ", ")))
	return false
}

// markProcedureFailed lets the always section see that a rolling built-in runbook has failed, even if none of its tasks has.
// It gives the last task a failed result. Work that was only postponed has not failed.
func (r *run) markProcedureFailed(step Step) {
	r.mu.Lock()
	postponed := r.failure != nil && r.failure.postponed
	r.mu.Unlock()
	nodes := r.b.nodesOf(step)
	_, isRolling := step.(*Rolling)
	isBuiltIn := len(nodes) > 0 && nodes[0].task.Procedure != ""
	if !isRolling || !isBuiltIn || postponed {
		return
	}
	failed := map[string]HostResult{}
	for _, host := range r.b.hosts {
		failed[host] = HostResult{Status: event.Failed, Failed: true}
	}
	r.results.put(nodes[len(nodes)-1].task, failed)
}

// fillMissingResults gives a result to the tasks of a step that have not run, since the always section may ask for it.
func (r *run) fillMissingResults(step Step, rollingHosts []string) {
	hosts := rollingHosts
	if hosts == nil {
		hosts = r.b.hosts
	}
	for _, n := range r.b.nodesOf(step) {
		r.completeResults(n, hosts)
	}
}
