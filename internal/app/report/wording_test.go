package report

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/stretchr/testify/require"
)

func TestAWarningWrapsUnlessItHasACommand(t *testing.T) {
	l := Look{Width: 20}
	require.Equal(t, "! corosync has only\n  one link", l.Warning("corosync has only one link"))
	require.Equal(t, "! to continue: pxrun resume R", l.Warning("to continue: pxrun resume R"))
}

func TestManyBlockedVersionsAreCounted(t *testing.T) {
	all := make([]health.Rejected, fewVersions+1)
	for i := range all {
		all[i].Package, all[i].Version = "libc6", "2"
	}
	require.Contains(t, Look{}.rejectedLines(all)[0], "4 package versions were rolled back and are blocked (-v lists them). Newer")
	require.Contains(t, Look{}.rejectedLines(all[:1])[0], "1 package version was rolled back and is blocked: libc6=2. Newer")
	lines := Look{Whole: true, Width: 80}.rejectedLines(all)
	require.Equal(t, len(all), strings.Count(strings.Join(lines, " "), "libc6=2"))
	for _, line := range lines {
		require.LessOrEqual(t, len(line), 80)
	}
}

func TestARollbackExplainsSkippedNodes(t *testing.T) {
	for runbook, want := range map[string]string{"rollback": "the update is not installed there", "site": "nothing to do"} {
		v := planView{plan: &engine.Plan{Runbook: runbook}}
		v.idle(engine.BlockPlan{Idle: map[string]string{"pve1": "nothing to do"}})
		require.Contains(t, v.String(), "Skipping pve1: "+want)
	}
}

func TestAnAbandonedRunListsNoTasks(t *testing.T) {
	steps := []event.StepSummary{{Step: "site/motd", Status: event.NotRun, Reason: "the saved plan is stale"}}
	require.Empty(t, transcript{}.notDone(event.Summary{Steps: steps}))
}
