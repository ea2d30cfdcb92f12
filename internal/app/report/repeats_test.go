package report_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/stretchr/testify/require"
)

func TestTheForecastOfManyTasksIsToldOnce(t *testing.T) {
	plan := &engine.Plan{Runbook: "site"}
	for i, why := range strings.Fields("cluster cluster guest cluster cluster cluster guest cluster") {
		change := module.Change{Action: module.Create, Summary: "add it", Predicted: "a task makes the " + why}
		plan.Tasks = append(plan.Tasks, engine.TaskPlan{
			Step: fmt.Sprint("site/t", i), Module: "pool", Hosts: []engine.HostPlan{{Host: "pve1", Changes: []module.Change{change}}},
		})
	}
	var out bytes.Buffer
	require.NoError(t, report.Plan(&out, plan, report.Look{}))
	require.Equal(t, 2, strings.Count(out.String(), "a task makes"), &out)
	require.Contains(t, out.String(), "  - a task makes the cluster (t0, t1, t3, t4, t5, t7)\n  - a task makes the guest (t2, t6)\n")
}

func TestTasksWithoutChangesDoNotHideWhatIsNotDone(t *testing.T) {
	steps := make([]event.StepSummary, 8)
	for i := range steps {
		steps[i] = event.StepSummary{
			Step: fmt.Sprint("site/t", i), Status: event.NotRun, Hosts: []event.HostSummary{{Host: "pve1", Status: event.NotRun}},
		}
	}
	steps[0].Hosts[0].Status, steps[4].Hosts[0].NotDone = event.Failed, []string{"add user ann", "add user ann"}
	var s story
	s.tell("", "", event.RunStarted{Command: "apply", Runbook: "site", Hosts: []string{"pve1"}, Tasks: len(steps)})
	s.tell("site/t0", "", event.StepStarted{Index: 1, Module: "pool", Hosts: []string{"pve1"}})
	s.tell("", "", event.RunDone{Status: event.Failed, Summary: event.Summary{Steps: steps}})
	var out bytes.Buffer
	play(t, report.NewPlain(&out, options(report.Normal)), s.events)
	require.Contains(t, out.String(), "Not done:\n  t4  pve1: add user ann\n  and 6 more tasks, for which the plan showed no change\n")
}
