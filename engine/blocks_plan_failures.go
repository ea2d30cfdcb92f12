package engine

import (
	"cmp"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// The body, rescue and always sections of a block work like try, catch and finally. Suppose that the body reads a file, and the
// rescue section creates it. To predict whether the rescue runs, the planner must know whether the read will fail. It therefore
// notes after each task (node) of a block whether the task is certain to fail, or may fail.

// plannedFailures holds the task failures in blocks that the plan predicts. The planner uses them to decide which
// body, rescue and always tasks will run. Every certain failure is also listed as possible.
type plannedFailures struct{ certain, possible blockFailures }

// noteBlockFailures records how a task may fail, for the later tasks of its block.
func (p *planner) noteBlockFailures(n *node, hosts []string, plans []HostPlan) {
	if !n.isInBlock() || n.task.OnFailure == Ignore { // An ignored failure counts as a success.
		return
	}
	for _, h := range plans {
		concerned := []string{h.Host}
		if n.hasOneResultForAllHosts() && !h.Unreachable {
			concerned = hosts
		}
		for _, host := range concerned {
			p.noteBlockFailureOn(n, host, h)
		}
	}
}

// noteBlockFailureOn records what the plan h means for one host.
func (p *planner) noteBlockFailureOn(n *node, host string, h HostPlan) {
	// With Continue, the run continues without the failed host. With KeepGoing, even that host continues.
	hostStays := n.task.OnFailure == KeepGoing
	runContinues := n.task.OnFailure == Continue || hostStays
	hasRescue := n.handlingBlocks.Rescuer() != nil
	failure := blockFailure{node: n, host: host, rescued: h.handled}

	switch {
	case h.failsForCertain():
		// The task fails now and will fail in the run. Its error was taken out of the plan, so that the block can deal with it.
		p.failures.addCertain(failure)
		if !failure.rescued && !hostStays && !n.isInRollingBlock() { // A rolling block handles its failed hosts itself.
			p.dropped[host] = cmp.Or(p.dropped[host], n.task.Path)
		}
	case h.hasError() && runContinues:
		// The error is still in the plan. dropFailedHosts decides whether the host leaves the run, as it does outside blocks.
		p.failures.addCertain(failure)
	case p.hasWorkThatMayFail(h) && (hasRescue || runContinues):
		// No error is known yet, so assume one that a rescue section can catch.
		failure.rescued = true
		p.failures.possible.add(failure)
	}
}

func (f *plannedFailures) addCertain(failure blockFailure) {
	f.certain.add(failure)
	f.possible.add(failure)
}

func (p *planner) hasWorkThatMayFail(h HostPlan) bool {
	mayHaveWork := len(h.Changes) > 0 || h.isDeferred() || h.isConditional()
	return mayHaveWork && !h.skippedByBlock && !p.e.cfg.Compare // A drift comparison performs no work.
}

// noteUnknownHosts records that a task whose hosts only the run knows may fail on any host.
func (p *planner) noteUnknownHosts(n *node) {
	deferred := lists.Map(p.b.hosts, func(host string) HostPlan { return HostPlan{Host: host, Deferred: noHosts} })
	p.noteBlockFailures(n, p.b.hosts, deferred)
}

// droppedByTask returns the path of the failed task that removes a host from the run before task n. It returns "" if
// the host still runs n. A failed host that is reachable finishes the block in which it has failed.
func (p *planner) droppedByTask(n *node, host string) string {
	step := p.dropped[host]
	if step != "" && n.isInBlock() && n.mustFinishBlockAfter(p.b.byPath(step)) && !p.unreachable(host) {
		return ""
	}
	return step
}
