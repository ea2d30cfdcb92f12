package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// A rolling upgrade may roll back its failed hosts in a second run (rollback.go). This file records the outcome, and adds it
// to the upgrade's summary. The outcome is one of these:
//
//	rollbacks.Failed   The rollback has not finished its work on the hosts.
//	rollbacks.DoneWithProblems     The packages are rolled back, but a problem remains.
//	rollbacks.Healthy  The packages are rolled back, and there is no pending undo or incident.

// recordEnd is called on the second run. failure is why its steps are not all done, or nil. An interrupted rollback has no
// outcome yet, and a resume continues it.
func (k *rollback) recordEnd(ctx context.Context, failure error) {
	r := k.run
	if r.stopped() != nil || ctx.Err() != nil {
		return
	}
	report := r.e.rollbacks.read().Last
	// If all hosts are done, or none had anything to roll back, the packages are right despite a failure, such as of a final check.
	hasWork := func(b BlockPlan) bool { return len(b.Idle) < len(report.Hosts) } // Not all hosts are idle.
	isIncomplete := failure != nil && !k.allHostsDone && slices.ContainsFunc(r.plan.Blocks, hasWork)
	if failure == nil {
		failure = k.checkHealth(ctx)
	}
	switch {
	case isIncomplete:
		report.State = rollbacks.Failed
	case failure != nil:
		report.State = rollbacks.DoneWithProblems
	default:
		report.State = rollbacks.Healthy
	}
	report.Problem = ""
	if failure != nil { // A task's own error is more precise than the run's.
		firstTaskError := cmp.Or(lists.Map(r.b.hosts, k.failureOn)...)
		report.Problem = cmp.Or(firstTaskError, endReason(failure))
	}
	r.e.reportRollback(ctx, report)
}

// checkHealth finds what the rollback's own checks do not see: pending undos and open incidents.
func (k *rollback) checkHealth(ctx context.Context) error {
	r := k.run
	if p, found := lists.Find(r.undos.listPending(), func(p pendingUndo) bool { return p.Run == r.e.cfg.RunID }); found {
		temporaryChange := p.Left()
		return errors.New("left in place: " + temporaryChange.Describe())
	}
	for _, block := range RollingBlocks(r.b.rb.Steps) {
		if w := r.e.newBlockWatch(r.b, block, r.b.hosts, nil); w != nil { // One watch covers all hosts of the run.
			r.e.dropAllCachedReads()
			findOpenIncidents := func(t module.Target) error { return w.Remaining(ctx, t) }
			return w.runCheck(ctx, &target{e: r.e, b: r.b}, findOpenIncidents)
		}
	}
	return nil
}

// completeSummary is called on the upgrade's run. It adds the rollback to the summary, and returns the final status and error.
// An upgrade that has tried a rollback has failed, even if the rollback has succeeded.
func (k *rollback) completeSummary(s *event.Summary, status event.Status, err error) (event.Status, error) {
	history := k.run.e.rollbacks.read()
	report := history.Last
	wasTried := report.State != ""
	if k.secondRun != nil {
		own := k.secondRun.summary(k.secondRun.plan, k.secondRun.failureOrStop())
		s.Steps, s.Refused = append(s.Steps, own.Steps...), append(s.Refused, own.Refused...)
	}
	if wasTried && status != event.Cancelled {
		if _, lost := errors.AsType[*LostLeaseError](err); !lost {
			err = &RunError{Status: event.Failed, Reason: report.Outcome() + ": " + report.Cause}
		}
		status = event.Failed
	}
	// After a failure, the summary suggests a manual rollback of the hosts that still have the upgrade (Ahead).
	report.StillUpgraded = history.StillUpgraded()
	report.Flags = k.run.e.rollbackFlags()
	if wasTried || (isFailure(status) && len(report.StillUpgraded) > 0) {
		s.Rollback = &report
	}
	return status, err
}

// rollbackFlags returns the flags of that suggested command, so that it treats the cluster and its guests as this run did.
func (e *Engine) rollbackFlags() (flags string) {
	rb := e.rollbacks.upgrade
	if rb.Cluster != nil && len(rb.Site.Clusters) > 1 {
		flags = " --cluster " + rb.Cluster.Name
	}
	flags += remedy.Flags(permit.AcceptFlag, e.cfg.Invocation.Accept)
	return flags + cmp.Or(lists.Map(RollingBlocks(rb.Steps), func(b *Rolling) string { return b.RollbackFlags })...)
}
