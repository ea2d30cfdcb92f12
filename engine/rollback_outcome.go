package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// If a rolling upgrade fails, it may install the previous packages again, in a second run (rollback.go). This file records how
// that second run has ended. Throughout the file, k.run is the second run.
//
//	rollbacks.Failed            The rollback has not finished its work on the hosts.
//	rollbacks.DoneWithProblems  The packages are rolled back, but a problem remains, such as a failed final check.
//	rollbacks.Healthy           The packages are rolled back, and there is no pending undo or open incident.

// recordEnd records the outcome. failure is the run's error, or nil.
func (k *rollback) recordEnd(ctx context.Context, failure error) {
	if k.run.stopped() != nil || ctx.Err() != nil {
		return // An interrupted rollback has no outcome yet. A resume continues it.
	}
	report := k.run.e.rollbacks.read().Last // The latest progress report names the hosts to roll back.
	failedOnHosts := failure != nil && k.hasUnfinishedHosts(report.Hosts)
	if failure == nil {
		failure = k.checkHealth(ctx)
	}
	switch {
	case failure == nil:
		report.State, report.Problem = rollbacks.Healthy, ""
	case failedOnHosts:
		report.State, report.Problem = rollbacks.Failed, k.describeProblem(failure)
	default:
		report.State, report.Problem = rollbacks.DoneWithProblems, k.describeProblem(failure)
	}
	k.run.e.reportRollback(ctx, report)
}

// hasUnfinishedHosts is false if all hosts are done, or if the plan lists them all as idle, with nothing to roll back.
func (k *rollback) hasUnfinishedHosts(hosts []string) bool {
	return !k.allHostsDone && slices.ContainsFunc(k.run.plan.Blocks, func(b BlockPlan) bool { return len(b.Idle) < len(hosts) })
}

// describeProblem prefers a task's own error, which is more precise than the run's.
func (k *rollback) describeProblem(failure error) string {
	firstTaskError := cmp.Or(lists.Map(k.run.b.hosts, k.failureOn)...)
	return cmp.Or(firstTaskError, endReason(failure))
}

// checkHealth finds what the rollback's own checks do not see: pending undos and open incidents.
func (k *rollback) checkHealth(ctx context.Context) error {
	r := k.run
	if p, found := lists.Find(r.undos.listPending(), func(p pendingUndo) bool { return p.Run == r.e.cfg.RunID }); found {
		return errors.New("left in place: " + p.Left().Describe())
	}
	// A rolling block may have a watch, which looks for incidents. The first watch suffices, because it is given all hosts.
	for _, block := range RollingBlocks(r.b.rb.Steps) {
		if w := r.e.newBlockWatch(r.b, block, r.b.hosts, nil); w != nil {
			r.e.dropAllCachedReads()
			findOpenIncidents := func(t module.Target) error { return w.Remaining(ctx, t) }
			return w.runCheck(ctx, &target{e: r.e, b: r.b}, findOpenIncidents)
		}
	}
	return nil
}
