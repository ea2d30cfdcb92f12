package web

import (
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAPlanShowsItsConditionsAsText(t *testing.T) {
	const condition, escaped = "if a <b> c", "if a &lt;b&gt; c"
	restart := []module.Change{{Summary: "restart cron.service", Risk: module.RiskDisruptive, Impact: module.Impact{Unit: "cron.service"}}}
	plan := &engine.Plan{Tasks: []engine.TaskPlan{
		{Step: "dump", Hosts: []engine.HostPlan{{Host: "pve1", Skipped: "any words", Code: reasons.DoneBefore}}},
		{Step: "read", Hosts: []engine.HostPlan{{Host: "pve1", Condition: condition}}},
		{Step: "cron", Deferred: "known after read", Hosts: []engine.HostPlan{
			{Host: "pve1", Condition: condition, Changes: restart}, {Host: "pve2", Condition: condition},
		}},
	}}
	ready := fleet.Plan{State: fleet.PlanReady, Plan: plan, Outlook: report.NewPlanOutlook(plan)}
	page, err := New(nil, nil).render(view{Data: ready}, "plan")
	require.NoError(t, err)
	for _, want := range []string{
		"cron.service on pve1, restarted, " + escaped,
		">done before the run was resumed<",
		">checked again in the run: " + escaped,
		"known after read",
		"pve2  checked again in the run: " + escaped,
		`restart cron.service <span class="warn">(` + escaped + ")",
	} {
		assert.Contains(t, page, want)
	}
	assert.NotContains(t, page, condition)
	assert.NotContains(t, page, "nothing to do")
}

func TestAPlanListsEachKindOfLoss(t *testing.T) {
	changes := []module.Change{
		{Summary: "harmless"},
		{Summary: "convert", Final: "first loss"},
		{Summary: "grow", Impact: module.Impact{Permanent: "second loss"}},
		{Summary: "third loss", Risk: module.RiskDestructive},
	}
	plan := &engine.Plan{Tasks: []engine.TaskPlan{{Hosts: []engine.HostPlan{{Condition: "if so", Changes: changes}}}}}
	summary, err := New(nil, nil).render(report.NewPlanPage(plan), "plan-summary")
	require.NoError(t, err)
	for _, want := range []string{"first loss, if so", "second loss, if so", "third loss, if so"} {
		assert.Contains(t, summary, want)
	}
	assert.NotContains(t, summary, "harmless")
}
