package engine

import (
	"cmp"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// The body, rescue and always sections of a block work like try, catch and finally. To predict which of them run, the
// planner notes after each task (node) of a block whether the task will fail, or may fail. Only a failure that the run
// survives is of interest to later tasks. The run survives if the failure is rescued, or if Task.OnFailure is one of these:
//
//   - Ignore: the task counts as successful.
//   - Continue: the failed host leaves the run, and the others continue.
//   - KeepGoing: even the failed host continues.

// plannedFailures holds the task failures in blocks that the plan predicts. The planner uses them to decide which
// body, rescue and always tasks will run. Every certain failure is also listed as possible.
type plannedFailures struct{ certain, possible blockFailures }

// failurePrediction is what the plan of a task for one host says about its failure.
type failurePrediction struct {
	certain   bool // The task fails now, and will fail in the run.
	possible  bool // The failure is certain, or the task has work that could go wrong.
	rescued   bool // A rescue section, if there is one, catches the failure.
	dropsHost bool // The host leaves the run after the block.
}

// noteBlockFailures records how a task may fail, for the later tasks of its block.
func (p *planner) noteBlockFailures(n *node, hosts []string, plans []HostPlan) {
	if !n.isInBlock() || n.task.OnFailure == Ignore {
		return
	}
	for _, h := range plans {
		predicted := p.predictBlockFailure(n, h)
		concerned := []string{h.Host}
		if n.hasOneResultForAllHosts() && !h.Unreachable {
			concerned = hosts
		}
		for _, host := range concerned {
			p.addPredictedFailure(n, host, predicted)
		}
	}
}

func (p *planner) predictBlockFailure(n *node, h HostPlan) failurePrediction {
	hostStays := n.task.OnFailure == KeepGoing
	runContinues := n.task.OnFailure == Continue || hostStays
	// A planning error was either deferred to the run, or has stayed in a plan that it does not block.
	failsInRun, failsInPlan := h.failsForCertain(), h.hasError() && runContinues
	certain := failsInRun || failsInPlan

	mayHaveWork := len(h.Changes) > 0 || h.isDeferred() || h.isConditional()
	mayFail := mayHaveWork && !h.skippedByBlock && !p.e.cfg.Compare // A drift comparison performs no work.
	hasRescue := n.handlingBlocks.Rescuer() != nil

	errorIsRescued := h.handled
	return failurePrediction{
		certain:   certain,
		possible:  certain || (mayFail && (hasRescue || runContinues)),
		rescued:   errorIsRescued || !certain,                  // An error that is not known yet is assumed to be one that can be rescued.
		dropsHost: failsInRun && !errorIsRescued && !hostStays, // dropFailedHosts deals with failsInPlan.
	}
}

func (p *planner) addPredictedFailure(n *node, host string, predicted failurePrediction) {
	f := blockFailure{node: n, host: host, rescued: predicted.rescued}
	if predicted.certain {
		p.failures.certain.add(f)
	}
	if predicted.possible {
		p.failures.possible.add(f)
	}
	if predicted.dropsHost && !n.isInRollingBlock() { // A rolling block handles its failed hosts itself.
		p.dropped[host] = cmp.Or(p.dropped[host], n.task.Path)
	}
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
