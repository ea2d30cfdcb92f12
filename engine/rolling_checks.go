package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
)

// The site's checks after a host's work must not be lost. They also run after the last host, and one that has failed holds
// every later run of the block, until it passes, is removed from the site, or is accepted by its name.

// servesCheck reports whether a task judges the host, or provides a result that a check judges.
func (b *book) servesCheck(n *node, host string) bool {
	if n.spec.Purpose == module.Check {
		return n.spec.Name != "pause"
	}
	if known := n.task.KnownArgs; known != nil && isRead(n.footprint(known(Scope{Host: b.host(host)}))) {
		return true
	}
	return slices.ContainsFunc(b.nodes, func(check *node) bool {
		return check.spec.Purpose == module.Check && check.refersToTaskAt(n.task.Path)
	})
}

// checksAfterLastHost are the steps between hosts that also follow the last one.
func (b *book) checksAfterLastHost(block *Rolling, host string) []Step {
	return lists.Filter(block.Between, func(s Step) bool {
		return !slices.ContainsFunc(b.under(s), func(n *node) bool { return !b.servesCheck(n, host) })
	})
}

// findTaskAfterWork finds one of the site's gates and hook tasks that follow the beginning of a block's work.
func (b *book) findTaskAfterWork(block *Rolling, matches func(*node) bool) *node {
	tasks, _ := b.partsOf(block)
	n, _ := lists.Find(b.nodes, func(n *node) bool {
		followsWork := len(tasks.work) > 0 && n.index > tasks.work[0].index
		return n.block == block && n.task.Aside && followsWork && matches(n)
	})
	return n
}

// checkProblem names the failure of the task on a host.
func (n *node) checkProblem(host string) checks.Problem {
	return sitegate.Problem(host, cmp.Or(n.task.Gate, n.task.Label, n.task.Name))
}

// findFailedCheck returns the task after the work that another run has left failed on a host, or nil.
func (e *Engine) findFailedCheck(b *book, block *Rolling, host string) *node {
	earlier := e.earlierTerms().Of(block.Name, host)
	if !earlier.Unclosed || !earlier.Open {
		return nil
	}
	n := b.findTaskAfterWork(block, func(n *node) bool { return n.task.Name == earlier.FailedTask })
	t := &target{e: e, b: b, hosts: b.inventory([]string{host})}
	if n == nil || t.AcceptPolicy().Allows(n.checkProblem(host)) {
		return nil
	}
	return n
}

// failedHookTasks are the tasks that repeat a hook which has failed on a host in another run. The host is in service by now, so of
// a hook before its return, only the failed task and the checks run.
func (e *Engine) failedHookTasks(b *book, tasks parts, host string) []*node {
	block := tasks.work[0].block
	failed := e.findFailedCheck(b, block, host)
	if failed == nil || failed.task.Point == nil { // The tasks between hosts run for any host that is unfinished.
		return nil
	}
	followsReturn := !slices.ContainsFunc(tasks.returnToService(), func(n *node) bool { return n.index > failed.index })
	return lists.Filter(b.tasksForEachHost(block), func(n *node) bool {
		isLeft := n == failed || followsReturn && n.index > failed.index
		return n.task.Point == failed.task.Point && (isLeft || b.servesCheck(n, host))
	})
}

// refuseFailedChecks refuses a block whose limit excludes a host with a failed check, since the check could not be repeated.
func (e *Engine) refuseFailedChecks(b *book, block *Rolling) (refused module.Refusals) {
	for _, h := range e.earlierTerms().Hosts {
		if h.Block != block.Name || e.limitAllows(h.Host) || b.host(h.Host) == nil {
			continue
		}
		if n := e.findFailedCheck(b, block, h.Host); n != nil {
			refused = append(refused, refuseExcludedCheck(n.checkProblem(h.Host)))
		}
	}
	return refused
}

func refuseExcludedCheck(problem checks.Problem) *module.Refusal {
	return accept.Named(&module.Refusal{
		Host: problem.Node, Gate: "the check " + problem.Subject, Saw: "the check failed in an earlier run, and --limit excludes the node",
		Want: "a check that passes", Fix: "add " + problem.Node + " to --limit, so that the check runs again",
	}, problem)
}
