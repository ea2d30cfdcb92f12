package engine

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// A run_once task acts on the first host that is still in the run. In a rolling block it acts once for the whole block, on
// the first host for which its condition holds. The plan cannot always know which host that will be, so:
//
//  1. planOnce plans the first host. If that host may skip the task or is unreachable, it may plan the next one too, and so on.
//  2. performOnce runs the task on one host, and gives its result to the others.
//  3. approval transfers the approved plan if that host is not one of the planned ones.

// planOnce plans a run_once task for each host that may end up running it.
func (p *planner) planOnce(n *node, hosts []string, plan func(host string) []HostPlan) (all []HostPlan) {
	for _, host := range hosts {
		hasLeftRun := p.droppedByTask(n, host) != ""
		if hasLeftRun && host != hosts[len(hosts)-1] { // The last host is planned anyway, so that the task has a plan.
			continue
		}
		plans := plan(host)
		all = append(all, plans...)
		if !p.mayFallToNextHost(n, plans) {
			break
		}
	}
	return all
}

// mayFallToNextHost reports whether the host with these plans may leave a run_once task to the next host.
func (p *planner) mayFallToNextHost(n *node, plans []HostPlan) bool {
	if isSkippedByBlock(plans) {
		return true
	}
	if n.task.OnFailure == Continue && slices.ContainsFunc(plans, n.losesOnlyItsHost) {
		return true
	}
	// The block may fail on any host, and the approval must show what the rescue would delete there.
	if n.isRescueTask() && p.showsLikelyChanges() && slices.ContainsFunc(plans, HostPlan.mayDelete) {
		return true
	}
	// Outside a rolling block, all hosts share the first host's outcome, even a skip, so a false condition passes nothing on.
	// A check for drift stops at the first host too.
	if !n.isInRollingBlock() || !p.considersEarlierTasks() {
		return false
	}
	return slices.ContainsFunc(plans, func(h HostPlan) bool {
		if conditionMayBeFalse := h.guessed; conditionMayBeFalse {
			return true
		}
		if h.result != nil && h.result.Status != event.Skipped { // The host runs the task, or has run it before the resume.
			return false
		}
		return h.isSkipped()
	})
}

// losesOnlyItsHost reports whether planning a run_once task failed because its host is unreachable, so that another
// host can run it.
func (n *node) losesOnlyItsHost(h HostPlan) bool {
	return h.Unreachable && n.task.DelegatesOf(h.Host) == nil
}

// failsForAll reports whether a task runs once and has failed in the plan, so that it fails for all of its hosts.
func (n *node) failsForAll(h HostPlan) bool {
	return n.isRunOnceTask() && h.hasError() && !n.losesOnlyItsHost(h)
}

// plannedFailure returns the plan that makes a task fail on a host, or nil. That is the host's own failed plan or, for a
// run_once task outside a rolling block, that of the host which was to run it.
func (r *run) plannedFailure(n *node, host string) *HostPlan {
	if hp := r.approved[taskHostItem{n.task.Path, host, noItemKey}]; hp != nil && hp.hasError() {
		return hp
	}
	if !n.isRunOnceTask() || n.isInRollingBlock() {
		return nil
	}
	for _, other := range r.b.hosts {
		if hp := r.approved[taskHostItem{n.task.Path, other, noItemKey}]; hp != nil && n.failsForAll(*hp) {
			return hp
		}
	}
	return nil
}

// performOnce runs a run_once task, and stores an outcome for every host in ended.
func (r *run) performOnce(ctx context.Context, n *node, hosts []string, ended map[string]*outcome) {
	n.turn.Lock() // This mutex admits one host at a time, and guards doneOnce.
	defer n.turn.Unlock()
	first := n.doneOnce // A rolling block calls this function for each host, so an earlier host may have run the task.
	if first == nil {
		first = r.perHost(ctx, n, hosts[0])
		ended[hosts[0]] = first
		if first.status != event.Skipped {
			n.doneOnce = first
		}
	}
	for _, host := range hosts {
		switch {
		case ended[host] != nil: // The host has its own outcome.
		case !n.isInRollingBlock(): // Outside a rolling block, share the outcome, but list the changes only for the host that made them.
			shared := *first
			shared.done = nil
			shared.notDone = nil
			ended[host] = &shared
		case first.err != nil: // In a rolling block, later hosts fail with the first one, or else skip the task.
			err := fmt.Errorf("the task runs once for all hosts, and has not succeeded: %w", first.err)
			ended[host] = &outcome{status: first.status, err: err, result: first.result}
		default:
			ended[host] = &outcome{status: event.Skipped, result: first.result}
		}
	}
}

// isCandidateForRunOnce reports whether a run_once task still has to run and is planned for the host. Its rolling block must then
// start that host.
func (r *run) isCandidateForRunOnce(n *node, host string) bool {
	n.turn.Lock()
	defer n.turn.Unlock()
	items, _ := n.fixedItems()
	hasForEach := len(items) != 1 || items[0] != nil // A task without for_each has a single nil item.
	// Plans are stored by item, and the items may not be known yet, so a task with for_each is assumed to be planned.
	planned := hasForEach || r.approved.of(n.task.Path, host, noItemKey) != nil
	return n.doneOnce == nil && planned
}

// approvedPlan is what the user has approved for the call, or nil. If an unplanned host runs a run_once task, it gets the plan of
// the planned host, marked as conditional. A conditional plan also covers other changes that are needed for the declared state.
func (a *attempt) approvedPlan() *HostPlan {
	hp := a.r.approved.of(a.n.task.Path, a.subject, a.call.item)
	if other := a.r.approved[taskHostItem{a.n.task.Path, a.subject, noItemKey}]; hp == nil && other != nil && other.coversNewItems {
		return other
	}
	if hp != nil || !a.n.isRunOnceTask() {
		return hp
	}
	for _, other := range a.r.b.hosts {
		if planned := a.r.approved.of(a.n.task.Path, other, a.call.item); planned != nil && !planned.hasError() && !planned.skippedByBlock {
			moved := *planned
			moved.Condition = "in place of " + other
			if moved.Code == reasons.SharedPath { // With this reason code, even a conditional plan covers only its listed changes.
				moved.Code = ""
			}
			if !slices.ContainsFunc(moved.footprint.WritePaths, certainty.IsShared) { // This host has other files.
				moved.footprint.Deletion = ""
			}
			return &moved
		}
	}
	return nil
}
