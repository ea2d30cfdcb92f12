package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/internal/flow"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Each host takes its own path through a block. performBlock therefore visits every step of all three sections, and each task
// skips the hosts that must not run it. A failed host stays until the end of the block. There are two kinds of failure:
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

// recordBlockFailures is called after each task, with its outcomes.
func (r *run) recordBlockFailures(n *node, byHost map[string]*outcome) {
	if !n.isInBlockOrIgnored() {
		return
	}
	clusterFailure := n.clusterWideFailure(byHost)
	for host, o := range byHost {
		switch {
		case clusterFailure != nil && o.err == nil:
			r.recordFailureOnHost(n, host, o, clusterFailure.status, clusterFailure.err)
		case isFailure(o.status):
			r.recordFailureOnHost(n, host, o, o.status, o.err)
		}
	}
}

// clusterWideFailure returns the failure of a task that runs once for the whole cluster, or nil. It counts for all hosts.
func (n *node) clusterWideFailure(byHost map[string]*outcome) *outcome {
	for _, o := range byHost {
		if n.isClusterWide() && isFailure(o.status) && o.status != event.Unreachable {
			return o
		}
	}
	return nil
}

// recordFailureOnHost notes in o whether the runbook ignores or rescues the failure. It adds the failure to r.failures, unless
// the host can simply continue with the next task.
func (r *run) recordFailureOnHost(n *node, host string, o *outcome, status event.Status, err error) {
	if status != event.Unreachable && n.handlesError(err) {
		o.handled = n.handledStatus() // event.Ignored or event.Rescued
	}
	if o.handled == event.Ignored {
		return
	}
	if isUnhandled := o.handled == ""; isUnhandled && !n.isInRollingBlock() && isPartial(err) {
		return // The task has made all of its changes, except for some on which nothing depends.
	}
	r.failures.add(blockFailure{node: n, host: host, status: status, rescued: o.handled == event.Rescued})
}

// staysForBlock reports whether a failed host still takes part in task n. failedIn is the path of the task that has failed.
func (r *run) staysForBlock(n *node, host, failedIn string) bool {
	if !n.isInBlock() {
		return false
	}
	failed := r.b.byPath(failedIn)
	if failed == nil || !n.mustFinishBlockAfter(failed) {
		return false
	}
	o := r.records[failed.index].outcomeOf(host)
	_, commandMayRun := r.e.lostCommands.Load(host)
	return o != nil && o.status != event.Unreachable && !commandMayRun
}

// mustFinishBlockAfter reports whether task n is in a block that a host has to finish despite the failed task.
func (n *node) mustFinishBlockAfter(failed *node) bool {
	block := n.handlingBlocks.Outermost()
	failedInsideBlock := slices.ContainsFunc(failed.enclosingBlocks, func(f flow.Frame) bool { return f.Block == block })
	if !failedInsideBlock { // The host starts no new block, but finishes one that runs in a parallel branch.
		runsInParallel := !n.comesAfter(failed)
		return block != nil && runsInParallel
	}
	if blockHandlesFailure := failed.handlingBlocks.Outermost() == block; blockHandlesFailure {
		return true
	}
	// The block encloses the failed task, but a rolling block or built-in runbook in between handles the failure, as in
	// "block { rolling { failed } }". The host then stays only for the block's cleanup.
	return n.cleansUpAfter(failed)
}

// outcomeOf returns how the record's task has ended on a host, or nil if it has not.
func (rec *record) outcomeOf(host string) *outcome {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.outcomes[host]
}

// skipInBlock is the outcome of a task that its block skips on a host; nil if the task runs.
func (r *run) skipInBlock(n *node, host string) *outcome {
	verdict := r.failures.decide(n, host)
	if verdict == flow.Runs {
		return nil
	}
	// A bypassed task is skipped because of a failure, unlike a rescue task that is not needed.
	o := &outcome{status: event.Skipped, result: HostResult{Status: event.Skipped}, bypassed: verdict == flow.Bypassed}
	// If the host has left the run, the summary lists its planned changes as not done.
	_, hasLeftRun := r.droppedAt(host)
	if hasLeftRun && o.bypassed && !n.isRescueTask() {
		items, _ := n.fixedItems()
		for _, item := range items {
			plannedChanges := r.promised(n, host, item)
			o.notDone = append(o.notDone, plannedChanges...)
		}
	}
	return o
}

// skipsEverywhere reports whether the block skips a task on all hosts. It is then no error if the expression that selects the
// task's hosts cannot be evaluated.
func (r *run) skipsEverywhere(n *node) bool {
	runs := func(host string) bool { return r.failures.decide(n, host) == flow.Runs }
	return n.isInBlock() && !slices.ContainsFunc(r.b.hosts, runs)
}

// summarizeHandled updates a host's summary if its failure was handled. It returns the status that the host contributes to
// the task's status. o is nil if the task has not ended on the host.
func (r *run) summarizeHandled(n *node, o *outcome, h *event.HostSummary) event.Status {
	// A resumed rolling block skips the hosts that had finished, so their handled failures come from the journal.
	errorBeforeResume := r.b.past.handledFailure(n, h.Host)
	if errorBeforeResume != "" && n.isInRollingBlock() && h.Status == event.Skipped {
		h.Error = errorBeforeResume
	} else if !r.isFullyHandled(n, o, h.Host) {
		return h.Status
	}
	h.Status = n.handledStatus()
	h.NotDone = nil
	if madeChanges := len(h.Done) > 0; madeChanges {
		return event.Changed
	}
	return event.OK
}

// isFullyHandled reports whether an outcome is a failure that was ignored, or whose rescue has succeeded.
func (r *run) isFullyHandled(n *node, o *outcome, host string) bool {
	if o == nil || o.handled == "" {
		return false
	}
	return o.handled != event.Rescued || r.hasRescued(n, host)
}

// hasRescued reports whether each rescue task for a failure of n has ended on the host, without an unhandled failure of its own.
func (r *run) hasRescued(n *node, host string) bool {
	section := flow.Frame{Block: n.handlingBlocks.Rescuer(), Section: flow.Rescue}
	for _, later := range r.records[n.index+1:] { // Each task has one record.
		inSection := slices.Contains(later.n.handlingBlocks, section)
		hadToRun := inSection && later.n.isSelectedForRun() && !later.skipped && later.n.includes(host)
		if !hadToRun {
			continue
		}
		o := later.outcomeOf(host)
		if o == nil {
			return false
		}
		succeeded := severity[o.status] <= severity[event.Changed]
		if isHandled := o.handled != ""; !succeeded && !isHandled {
			return false
		}
	}
	return true
}
