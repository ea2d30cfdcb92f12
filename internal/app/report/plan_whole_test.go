package report_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/stretchr/testify/require"
)

// planOf has one change on some hosts.
func planOf(c module.Change, hosts int) *engine.Plan {
	task := engine.TaskPlan{Step: "own/edit", Module: "any"}
	for i := range hosts {
		task.Hosts = append(task.Hosts, engine.HostPlan{Host: fmt.Sprint("pve", i+1), Changes: []module.Change{c}})
	}
	return &engine.Plan{Runbook: "own", Tasks: []engine.TaskPlan{task}}
}

func TestWhatAPlanLeavesOutIsSaidAndShownWithV(t *testing.T) {
	entries := map[string]any{}
	for i := range 400 {
		entries[fmt.Sprint("entry", i)] = 1
	}
	long := strings.Repeat("block\n", 80) + "open to all\n"
	for _, c := range []struct {
		plan       *engine.Plan
		last, says string
	}{
		{planOf(module.Change{Before: "closed\n", After: long}, 1), "+open to all", "(23 more lines: 23 added, 0 removed; -v shows them)"},
		{planOf(module.Change{After: map[string]any{"rules": long}}, 1), "+open to all", "-v shows them"},
		{planOf(module.Change{After: entries}, 1), "entry399", "(400 entries; -v shows them)"},
		{planOf(module.Change{Summary: "run:\n" + long}, 1), "open to all", "-v shows them"},
		{planOf(module.Change{Summary: "edit"}, 9), "pve8, pve9", "-v shows all"},
	} {
		var whole strings.Builder
		require.NoError(t, report.Plan(&whole, c.plan, report.Look{Width: 100}))
		require.Contains(t, whole.String(), c.last)
		require.NotContains(t, whole.String(), "-v shows")
		require.Contains(t, fmt.Sprint(report.NewPlanPage(c.plan).Tasks), c.last)
		require.NotContains(t, shortPlan(t, c.plan, 100), c.last)
		require.Contains(t, shortPlan(t, c.plan, 100), c.says)
	}
}

func TestAPlanShowsDifferencesThatCannotBeSeen(t *testing.T) {
	for shown, c := range map[string]module.Change{
		"-a<CR>":            {Before: "a\r\n", After: "a\n"},
		"+a<SP>":            {Before: "a\n", After: "a \n"},
		"+<TAB>a":           {Before: "    a\n", After: "\ta\n"},
		"+a<U+001B>[8mb":    {Before: "a\n", After: "a\x1b[8mb\n"},
		`\ No newline`:      {Before: "a\n", After: "a"},
		"--- a comment":     {Before: "-- a comment\n", After: "\n"},
		`"a b" -> "a  b"`:   {Before: "a b", After: "a  b"},
		`["a, b"] -> ["a",`: {Before: []string{"a, b"}, After: []string{"a", "b"}},
		"run a<CR>b":        {Summary: "run a\rb"},
	} {
		require.Contains(t, shortPlan(t, planOf(c, 1), 100), shown)
	}
}
