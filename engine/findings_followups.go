package engine

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// Suppose that a run changes nginx.conf, and stops before the follow-up task that reloads nginx. The next run reloads nginx
// although it changes no file, and the user should learn why. This file reports the reason as a finding: a problem that the plan
// and the summary list without stopping the run. The finding disappears once the follow-up has completed.

// followUpFinding is a finding with the key under which the run records the completion of its follow-up.
type followUpFinding struct {
	finding.Finding
	completion completionKey
}

// reportPendingFollowUps reports each change of an earlier run that the target's task has yet to follow up. hasChanges says
// whether the task has anything to do. If it has not, only its pending "after" hook is reported.
func (t *target) reportPendingFollowUps(hasChanges bool) {
	for _, change := range t.b.pendingChanges(t.n, t.key.host, t.key.item) {
		isAfterHook := change.Step == t.n.task.Path // Such a hook follows up a change of its own task.
		if hasChanges || isAfterHook {
			t.reportFollowUpOf(change)
		}
	}
}

// reportFollowUpOf emits the finding as a warning, and adds it to the runbook's list of findings. A script has no such list.
func (t *target) reportFollowUpOf(change followup.Note) {
	path, host := t.n.task.Path, t.n.hostKey(t.key.host)
	list := t.b.findings
	hasList := list != nil
	emitted := t.emitFinding(finding.Finding{
		Subject: "the follow-up in " + path, Host: host, State: finding.Pending, Severity: finding.Warning,
		Text: fmt.Sprintf("still pending: %s made a change in run %s, and its follow-up task %s has not succeeded since then",
			change.Step, change.Run, path),
	}, hasList)
	if !hasList {
		return
	}
	key := completionKey{token: change.Token, followUp: path, host: host, item: t.key.item}
	list.mu.Lock()
	list.pendingFollowUps = append(list.pendingFollowUps, followUpFinding{Finding: emitted, completion: key})
	list.mu.Unlock()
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
