package engine

import (
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/remedy"
)

// Suppose that an upgrade succeeds on pve1 and fails on pve2, and pxrun automatically reinstalls the old packages on pve2.
// That rollback is a run of its own (rollback.secondRun), but the user gets only the summary of the upgrade (rollback.run).
// This file adds to that summary how the rollback of pve2 went, and a command with which the user can roll back pve1 too.

// completeSummary extends the upgrade's summary s. It takes the upgrade's status and error, and returns the final ones.
func (k *rollback) completeSummary(s *event.Summary, status event.Status, err error) (event.Status, error) {
	e := k.run.e
	history := e.rollbacks.read()
	k.addRollbackSteps(s)

	// An upgrade that has needed a rollback has failed, even if the rollback has succeeded.
	report := history.Last // the latest report on the rollback's progress, if there is any
	triedRollback := report.State != ""
	if triedRollback && status != event.Cancelled {
		status = event.Failed
		if _, lostLease := errors.AsType[*LostLeaseError](err); !lostLease {
			err = &RunError{Status: event.Failed, Reason: report.Outcome() + ": " + report.Cause}
		}
	}

	// The command is suggested after any failure that leaves upgraded hosts, even without an automatic rollback.
	report.Ahead = history.Ahead()
	report.Flags = e.rollbackFlags()
	suggestsCommand := isFailure(status) && len(report.Ahead) > 0
	if k.hasOnlyCephFailed(k.run.b.hosts, slices.Concat(s.Refused, refusals(err))) {
		report.Ahead = nil // the flags still serve a rollback that the user decides on
	}
	if triedRollback || suggestsCommand {
		s.Rollback = &report
	}
	return status, err
}

func (k *rollback) addRollbackSteps(s *event.Summary) {
	r := k.secondRun
	if r == nil {
		return
	}
	ofRollback := r.summary(r.plan, r.failureOrStop())
	s.Steps = append(s.Steps, ofRollback.Steps...)
	s.Refused = append(s.Refused, ofRollback.Refused...)
}

// rollbackFlags returns the flags of the suggested command. They repeat the upgrade's cluster, accepted problems and arguments.
func (e *Engine) rollbackFlags() (flags string) {
	runbook := e.rollbacks.upgrade
	if runbook.Cluster != nil && len(runbook.Site.Clusters) > 1 {
		flags = " --cluster " + runbook.Cluster.Name
	}
	flags += remedy.Flags(permit.AcceptFlag, e.cfg.Invocation.Accept)
	return flags + rollbackArgumentFlags(runbook)
}

// rollbackArgumentFlags returns the --arg flags, such as guest policies, that the loader has left in the upgrade's rolling block.
func rollbackArgumentFlags(runbook *Runbook) string {
	for _, block := range RollingBlocks(runbook.Steps) {
		if block.RollbackFlags != "" {
			return block.RollbackFlags
		}
	}
	return ""
}
