package report_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/stretchr/testify/require"
)

func TestPlanListsRepairsDecisionsAndFinalSteps(t *testing.T) {
	const command = "mv /etc/sysctl.conf /etc/sysctl.d/90-local.conf && sysctl --system && echo a command that is not wrapped"
	task := engine.TaskPlan{Step: "up/all", Module: "major"}
	for _, host := range []string{"pve1", "pve2"} {
		task.Hosts = append(task.Hosts, engine.HostPlan{Host: host, Changes: []module.Change{
			{Summary: "move the kernel settings", Repair: command},
			{Summary: "install", Final: "The packages stay."},
		}})
	}
	check := engine.TaskPlan{Step: "up/check", Module: "major", Hosts: []engine.HostPlan{{Error: "refused", Refused: module.Refusals{
		{Decision: "console", Saw: "no console is known"},
		{Host: "pve1", Decision: "plugin:nas", Saw: "a storage plugin", Fix: "ask its vendor"},
		{Host: "pve2", Decision: "plugin:nas", Saw: "a storage plugin", Fix: "ask its vendor"},
		{Host: "pve2", Gate: "upgrade", Saw: "the disk is full"},
	}}}}
	var out strings.Builder
	require.NoError(t, report.Plan(&out, &engine.Plan{Runbook: "up", Tasks: []engine.TaskPlan{check, task}}, report.Look{Width: 80}))
	require.Contains(t, out.String(), `
pxrun will fix
  ~ move the kernel settings (pve1, pve2)
      `+command+`

You decide
  ? console
      no console is known
  ? plugin:nas (pve1, pve2)
      a storage plugin
      ask its vendor

  Answer each item in your own words. Put the answers in the task or pass them with --arg 'decided={...}':

    decided = {
      "console"    = ""
      "plugin:nas" = ""
    }

  Put your earlier and new answers in one map. A second map would replace the first map.

Final: cannot be undone
  ! The packages stay. (pve1, pve2)

x pve2
    refused: upgrade
      saw: the disk is full

This plan cannot be applied.`)
}
