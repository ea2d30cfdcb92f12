package engine

import (
	"cmp"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// The body, rescue and always sections of a block work like try, catch and finally. Suppose that the body reads a file, and the
// rescue section creates it. To predict whether the rescue runs, the planner must know whether the read will fail. After planning
// each task (node) of a block, it therefore notes one of these cases for each host:
//
//  1. The task is certain to fail, as the read is if the file is missing. That must not keep the run from starting, so
//     deferToleratedFailure has removed the error from the task's plan. The block deals with the failure during the run.
//  2. The task's plan still has an error, but its on_failure setting lets the run continue. That failure is certain too.
//  3. The task has shown no error, but has work to do, which may fail. That matters only if the run would then continue.

// plannedFailures holds these notes. Every certain failure is also listed as possible.
type plannedFailures struct{ certain, possible blockFailures }

func (f *plannedFailures) addCertain(failure blockFailure) {
	f.certain.add(failure)
	f.possible.add(failure)
}

// noteBlockFailures makes the notes for task n, given its hosts and its plans for them.
func (p *planner) noteBlockFailures(n *node, hosts []string, plans []HostPlan) {
	if !n.isInBlock() || n.task.OnFailure == Ignore { // An ignored failure counts as a success.
		return
	}
	for _, plan := range plans {
		affectedHosts := []string{plan.Host}
		if n.hasOneResultForAllHosts() && !plan.Unreachable { // For example, a run_once task fails for all of its hosts.
			affectedHosts = hosts
		}
		for _, host := range affectedHosts {
			p.noteBlockFailureOn(n, host, plan)
		}
	}
}

// noteUnknownHosts handles a task whose hosts only the run knows. It may have work on any host, so it is treated as if its
// plan were deferred to the run on each of them.
func (p *planner) noteUnknownHosts(n *node) {
	// Deferred holds a reason. Any text will do, because these plans are never shown.
	deferred := lists.Map(p.b.hosts, func(host string) HostPlan { return HostPlan{Host: host, Deferred: noHosts} })
	p.noteBlockFailures(n, p.b.hosts, deferred)
}

func (p *planner) noteBlockFailureOn(n *node, host string, plan HostPlan) {
	runContinues := n.task.OnFailure == Continue || n.task.OnFailure == KeepGoing
	hasRescue := n.handlingBlocks.Rescuer() != nil
	rescueCatchesError := plan.handled

	switch {
	// Case 1: the error was removed from the plan, and will occur in the run.
	case plan.failsForCertain():
		p.failures.addCertain(blockFailure{node: n, host: host, rescued: rescueCatchesError})
		if !rescueCatchesError {
			p.dropHostAfterBlock(n, host)
		}
	// Case 2: the error stays in the plan. Whether the host leaves the run is decided as for a task outside blocks.
	case plan.hasError() && runContinues:
		p.failures.addCertain(blockFailure{node: n, host: host, rescued: rescueCatchesError})
	// Case 3: there is no error yet. Assume one that the rescue section catches, if there is such a section.
	case p.hasWorkThatMayFail(plan) && (hasRescue || runContinues):
		p.failures.possible.add(blockFailure{node: n, host: host, rescued: true})
	}
}

func (p *planner) hasWorkThatMayFail(h HostPlan) bool {
	mayHaveWork := len(h.Changes) > 0 || h.isDeferred() || h.isConditional()
	return mayHaveWork && !h.skippedByBlock && !p.e.cfg.Compare // A drift comparison performs no work.
}

// dropHostAfterBlock notes that a host leaves the run because task n fails on it. p.dropped keeps the first such task of each host.
func (p *planner) dropHostAfterBlock(n *node, host string) {
	hostStays := n.task.OnFailure == KeepGoing
	if !hostStays && !n.isInRollingBlock() { // A rolling block handles its failed hosts itself.
		p.dropped[host] = cmp.Or(p.dropped[host], n.task.Path)
	}
}

// droppedByTask returns the path of the failed task that keeps a host from running the later task n, or "" if there is none.
func (p *planner) droppedByTask(n *node, host string) string {
	failedTask := p.dropped[host]
	if failedTask == "" {
		return ""
	}
	// Before the host leaves, it finishes the block in which it has failed, for example by running the always section.
	finishesFailedBlock := n.isInBlock() && n.mustFinishBlockAfter(p.b.byPath(failedTask))
	if finishesFailedBlock && !p.unreachable(host) {
		return ""
	}
	return failedTask
}
