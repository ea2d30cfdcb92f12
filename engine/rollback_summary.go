package engine

import (
	"cmp"
	"errors"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/remedy"
)

// The summary of a failed upgrade tells the user about the rollback of its packages. If pxrun has tried an automatic rollback,
// the summary shows its steps and outcome. If hosts still have the new packages, it suggests a command that rolls them back.

// completeSummary adds that to s, the summary of k.run. It takes the run's status and error, and returns the final ones:
// an upgrade that has tried a rollback has failed, even if the rollback has succeeded.
func (k *rollback) completeSummary(s *event.Summary, status event.Status, err error) (event.Status, error) {
	history := k.run.e.rollbacks.read()
	if rollbackRun := k.secondRun; rollbackRun != nil {
		added := rollbackRun.summary(rollbackRun.plan, rollbackRun.failureOrStop())
		s.Steps = append(s.Steps, added.Steps...)
		s.Refused = append(s.Refused, added.Refused...)
	}

	report := history.Last
	wasTried := report.State != ""
	if wasTried && status != event.Cancelled {
		status = event.Failed
		if _, lostLease := errors.AsType[*LostLeaseError](err); !lostLease {
			err = &RunError{Status: event.Failed, Reason: report.Outcome() + ": " + report.Cause}
		}
	}

	report.StillUpgraded = history.StillUpgraded()
	report.Flags = k.run.e.rollbackFlags()
	suggestsCommand := isFailure(status) && len(report.StillUpgraded) > 0
	if wasTried || suggestsCommand {
		s.Rollback = &report
	}
	return status, err
}

// rollbackFlags returns the flags of the suggested command, so that it treats the cluster and its guests as the upgrade did.
func (e *Engine) rollbackFlags() (flags string) {
	rb := e.rollbacks.upgrade
	if rb.Cluster != nil && len(rb.Site.Clusters) > 1 {
		flags = " --cluster " + rb.Cluster.Name
	}
	flags += remedy.Flags(permit.AcceptFlag, e.cfg.Invocation.Accept)
	return flags + cmp.Or(lists.Map(RollingBlocks(rb.Steps), func(b *Rolling) string { return b.RollbackFlags })...)
}
