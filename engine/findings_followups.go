package engine

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/finding"
)

// If an earlier run made a change and stopped before its follow-up task (handler), the user should learn why that task runs
// now. This file reports it as a finding: a problem that the plan and the summary list without stopping the run.

// followUpFinding reports a pending follow-up task. It is listed until that task has completed.
type followUpFinding struct {
	finding.Finding
	completion completion
}

// reportPendingFollowUps reports the target's task if it is a pending follow-up and has changes to make. A pending after hook,
// which follows a change of its own task, is always reported.
func (t *target) reportPendingFollowUps(hasChanges bool) {
	all, path, host := t.b.findings, t.n.task.Path, t.n.hostKey(t.key.host)
	listed := all != nil // A script has no list, and only emits a warning.
	for _, change := range t.b.pendingChanges(t.n, t.key.host, t.key.item) {
		if isAfterHook := change.Step == path; !hasChanges && !isAfterHook {
			continue
		}
		f := t.emitFinding(finding.Finding{
			Subject: "the follow-up in " + path, Host: host, State: finding.Pending, Severity: finding.Warning,
			Text: fmt.Sprintf("still pending: %s made a change in run %s, and its follow-up task %s has not succeeded since then",
				change.Step, change.Run, path),
		}, listed)
		if listed {
			all.mu.Lock()
			all.pendingFollowUps = append(all.pendingFollowUps, followUpFinding{f, completion{change.Token, path, host, t.key.item}})
			all.mu.Unlock()
		}
	}
}

// pendingFollowUpFindings returns the findings of the follow-ups that have not completed since they were reported.
func (b *book) pendingFollowUpFindings() (pending []finding.Finding) {
	for _, reported := range b.findings.pendingFollowUps {
		if !b.followUps.completed[reported.completion] {
			pending = append(pending, reported.Finding)
		}
	}
	slices.SortFunc(pending, func(a, b finding.Finding) int { return cmp.Compare(a.Line(), b.Line()) })
	return pending
}
