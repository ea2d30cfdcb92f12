package report_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/stretchr/testify/require"
)

// rollout is the plan of a block over some nodes, each with packages of its own, in which some guests stop.
func rollout(nodes, stops int) *engine.Plan {
	task := engine.TaskPlan{Step: "own/patch", Module: "any", Block: "all"}
	table := module.Table{Columns: []module.Column{{Name: "node"}, {Name: "reason", Detail: true}}}
	block := engine.BlockPlan{Name: "all", Rounds: nodes, Impact: module.Impact{Takes: time.Duration(nodes) * time.Hour}}
	for i := range nodes {
		host := fmt.Sprint("pve", i+1)
		task.Hosts = append(task.Hosts, engine.HostPlan{Host: host, Changes: []module.Change{{
			Action: module.Update, Summary: fmt.Sprint("upgrade ", i),
			Impact: module.Impact{Packages: []module.Version{{Package: fmt.Sprint("lib", i), After: "2"}, {Package: "old-tool", Before: "1"}}},
		}}})
		block.Order, table.Rows = append(block.Order, host), append(table.Rows, []string{host, "a detail"})
	}
	for i := range stops {
		block.Impact.Stops = append(block.Impact.Stops, module.Stop{Guest: fmt.Sprint("vm ", 1000+i), For: time.Duration(i) * time.Second})
	}
	block.Showing = &module.Showing{Tables: []module.Table{table}}
	return &engine.Plan{Runbook: "own", Tasks: []engine.TaskPlan{task}, Blocks: []engine.BlockPlan{block}}
}

func shortPlan(t *testing.T, p *engine.Plan, width int) string {
	t.Helper()
	var out strings.Builder
	require.NoError(t, report.ShortPlan(&out, p, report.Look{Width: width}))
	return out.String()
}

func TestTheShortPlanOfALargeClusterFitsAScreen(t *testing.T) {
	for _, width := range []int{80, 100} {
		lines := strings.Split(shortPlan(t, rollout(32, 1000), width), "\n")
		require.Less(t, len(lines), 38)
		for _, line := range lines {
			require.LessOrEqual(t, len(line), width, line)
		}
	}
	text := shortPlan(t, rollout(32, 1000), 0)
	require.Contains(t, text, "and similar changes on pve4, pve5, pve6 and 26 more")
	require.Contains(t, text, "Packages (not the same on all hosts): lib0")
	require.Contains(t, text, "and 26 more rows")
	require.Contains(t, text, "about 32 h\n")
	require.Contains(t, text, "1000 guests: vm 1000 for an unknown time; vm 1999, ")
	require.Contains(t, text, "992 more for at most about 17 min")
	require.NotContains(t, text, "a detail")
}

func TestAnOverrideIsNotBrokenIntoLines(t *testing.T) {
	for _, override := range []string{
		`--arg containers=restart_container or --arg guests='{ "402" = "shutdown", "405" = "shutdown" }'`,
		`guests = { "402" = "shutdown", "405" = "shutdown", "408" = "shutdown", "411" = "shutdown" }`,
	} {
		p := rollout(3, 0)
		p.Blocks[0].Refused = []*module.Refusal{{Host: "pve1", Gate: "drain", Override: override}}
		require.Contains(t, shortPlan(t, p, 60), "override: "+override+"\n")
	}
}

func TestLongHostNamesAreNotRepeated(t *testing.T) {
	p := rollout(3, 0)
	for i := range 3 {
		host := fmt.Sprint("fra1-rack12-hypervisor-prod-0", i)
		p.Blocks[0].Order[i], p.Tasks[0].Hosts[i].Host = host, host
		p.Tasks[0].Hosts[i].Changes[0].Impact.Permanent = "package upgrades"
	}
	text := shortPlan(t, p, 100)
	require.Contains(t, text, "Plan for own (3 hosts)\n")
	require.Contains(t, text, "Cannot be undone  package upgrades (all 3 hosts above)\n")
}

func TestTheShortPlanHidesNothingThatWarns(t *testing.T) {
	p := rollout(32, 0)
	p.Blocks[0].Impact.Warnings = []string{"a pool has size 2"}
	p.Blocks[0].Showing.Tables[0].Marks = map[int]string{29: "warn"}
	hosts := p.Tasks[0].Hosts
	hosts[20].Changes[0].Risk = module.RiskDestructive
	hosts[21].Changes[0].Final = "cannot be rolled back"
	hosts[22].Changes[0].Impact.Warnings = []string{"its disk is worn"}
	p.Tasks = append(p.Tasks, engine.TaskPlan{Step: "own/later", Module: "any", Deferred: "known after patch"})
	text := shortPlan(t, p, 0)
	for _, want := range []string{
		"! a pool has size 2", "! pve23: its disk is worn", "\n  pve30\n", "Removed: old-tool", "No guest stops.",
		"Cannot be undone  upgrade 20 (pve21)\n                    cannot be rolled back (pve22)\n",
		"plus 1 task without an estimate", "Not known         the changes of task later\n",
	} {
		require.Contains(t, text, want)
	}
}

func TestALongScriptIsCutAndCountedWithoutV(t *testing.T) {
	change := module.Change{Action: module.Run, Summary: "run a", Shown: "run the script:" + strings.Repeat("\n  true", 49) + "\n  last"}
	p := &engine.Plan{Tasks: []engine.TaskPlan{{Hosts: []engine.HostPlan{{Host: "a", Changes: []module.Change{change}}}}}}
	require.Contains(t, shortPlan(t, p, 80), "(31 more lines; -v shows them)")
	var out strings.Builder
	require.NoError(t, report.Plan(&out, p, report.Look{Width: 80}))
	require.Contains(t, out.String(), "last")
}
