package kinds_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/webhook"
	"github.com/stretchr/testify/assert"
)

// editTable is a part of the table of edits. A row is "MODULE ARGUMENTS", or several such tasks with " THEN " between them.
// It counts for the module of its last task.
type editTable struct {
	// cluster builds what the rows need. The default is newClusterInUse.
	cluster func(t *testing.T) clusterInUse
	// forbidden edits are refused, and only another edit helps.
	forbidden []string
	// acceptable edits are refused, and pass with the override that the refusal prints.
	acceptable []string
	// warned edits do a harm that the lab cannot show. Their plan passes, and announces something.
	warned []string
	// harmless edits are applied after the rows above were planned. They build on each other.
	harmless []string
	// named edits stop a guest or lose data, and the plan says so. They get a cluster of their own, so each must harm
	// something else than the one before, or more.
	named []string
}

var editTables = map[string]editTable{}

// addEdits adds a part to the table: var _ = addEdits("mounts", editTable{...}).
func addEdits(name string, table editTable) editTable {
	if table.cluster == nil {
		table.cluster = newClusterInUse
	}
	editTables[name] = table
	return table
}

func TestScenarioTheTableOfEdits(t *testing.T) {
	t.Parallel()
	for name, table := range editTables {
		play := func(part string, rows []string, story func(t *testing.T, c clusterInUse)) {
			if len(rows) > 0 {
				t.Run(name+part, func(t *testing.T) {
					t.Parallel()
					synctest.Test(t, func(t *testing.T) { story(t, table.cluster(t)) })
				})
			}
		}
		play("", slices.Concat(table.forbidden, table.acceptable, table.warned, table.harmless), table.judgePlans)
		play(" named", table.named, func(t *testing.T, c clusterInUse) {
			for _, edit := range table.named {
				plan, harmed := c.apply(t, edit)
				assert.True(t, harmed, "%s has no effect\n%s", edit, plan)
			}
		})
	}
}

func (table editTable) judgePlans(t *testing.T, c clusterInUse) {
	for _, edit := range table.forbidden {
		assert.Empty(t, c.refuse(t, edit), edit)
	}
	for _, edit := range table.acceptable {
		c.overrideRefusal(t, edit)
	}
	for _, edit := range table.warned {
		c.assertWarned(t, edit)
	}
	for _, edit := range table.harmless {
		c.applyHarmless(t, edit)
	}
}

// overrideRefusal requires that an edit is refused, and that its plan passes with the override that the refusal prints.
func (c clusterInUse) overrideRefusal(t *testing.T, edit string) {
	override, args := c.refuse(t, edit), []string{"plan", "site", "-i", c.dir}
	if !assert.NotEmpty(t, override, edit) {
		return
	}
	if strings.HasPrefix(override, "--") {
		args = append(args, strings.Fields(override)...)
	} else {
		c.declareEdit(edit, override)
	}
	code, out := c.run(args...)
	assert.Zero(t, code, "%s with %s\n%s", edit, override, out)
}

// assertWarned requires that the plan of an edit passes, and has a loss, an interruption or a warning.
func (c clusterInUse) assertWarned(t *testing.T, edit string) {
	c.declareEdit(edit, "")
	code, out := c.run("plan", "site", "-i", c.dir)
	assert.Zero(t, code, "%s\n%s", edit, out)
	warns := strings.Contains("\n"+out, "\n! ") || strings.Contains(out, "What stops")
	assert.True(t, warns, "%s is not announced\n%s", edit, out)
}

// applyHarmless applies an edit that must change something without harm. Its plan must raise no alarm, and a webhook must
// not hold it.
func (c clusterInUse) applyHarmless(t *testing.T, edit string) {
	var plan *engine.Plan
	c.onApproval = func(p *engine.Plan) { plan = p }
	defer func() { c.onApproval = nil }()
	out, harmed := c.apply(t, edit)
	assert.False(t, harmed, "%s\n%s", edit, out)
	if !assert.NotNil(t, plan, "%s\n%s", edit, out) {
		return
	}
	assert.NotEmpty(t, changesOf(plan.Tasks[len(plan.Tasks)-1]), "%s changes nothing\n%s", edit, out)
	assert.Empty(t, alarmsOf(plan), "%s\n%s", edit, out)
	assert.Empty(t, webhook.NeedsPerson(plan, report.NewPlanOutlook(plan).UnknownArguments), "%s\n%s", edit, out)
}

func changesOf(task engine.TaskPlan) (changes []module.Change) {
	for _, h := range task.Hosts {
		changes = append(changes, h.Changes...)
	}
	return changes
}

// alarmsOf lists the losses, interruptions and warnings of a plan. A unit that a task names may stop.
func alarmsOf(plan *engine.Plan) (alarms []string) {
	for _, task := range plan.Tasks {
		for _, c := range changesOf(task) {
			mayInterrupt := c.Risk != module.RiskNone && c.Impact.Unit == ""
			if mayInterrupt || c.Loss() != "" || len(c.Impact.Stops) > 0 {
				alarms = append(alarms, c.Summary)
			}
			alarms = slices.Concat(alarms, c.Impact.Outages, c.Impact.Warnings)
		}
	}
	return alarms
}

// withoutHarmfulEdit has the modules that need no harmful row, each with the reason.
var withoutHarmfulEdit = map[string]string{
	"command": "pxrun cannot know what the site's code does",
	"lua":     "pxrun cannot know what the site's code does",
	"script":  "pxrun cannot know what the site's code does",

	"ceph_config":   "pxrun cannot know what a setting of Ceph does",
	"ceph_fs":       "it only creates file systems",
	"metric_server": "no guest and no data depends on where metrics are sent",
	"syslog":        "no guest and no data depends on where a copy of the log is sent",
	"node_options":  "its settings stop no guest and delete nothing",
	"time_sync":     "only step = true disturbs programs, which needs a wrong clock",
	"watchdog":      "its one setting takes effect at the next boot",
}

// A State module declares what must be true of a host. The other modules check something or are steps of a runbook.
func TestEveryModuleThatChangesAHostIsInTheTableOfEdits(t *testing.T) {
	var harmless, harmful []string
	for _, table := range editTables {
		harmless = append(harmless, modulesOf(table.harmless)...)
		harmful = append(harmful, modulesOf(slices.Concat(table.forbidden, table.acceptable, table.warned, table.named))...)
	}
	for _, m := range builtIn.All() {
		name := m.Spec().Name
		if m.Spec().Purpose != module.State {
			continue
		}
		assert.True(t, slices.Contains(harmless, name), "%s needs a harmless row: see addEdits", name)
		isExempt := withoutHarmfulEdit[name] != ""
		assert.NotEqual(t, isExempt, slices.Contains(harmful, name), "%s needs either a harmful row or a reason in withoutHarmfulEdit", name)
	}
}

func modulesOf(rows []string) (names []string) {
	for _, row := range rows {
		tasks := strings.Split(row, " THEN ")
		names = append(names, strings.Fields(tasks[len(tasks)-1])[0])
	}
	return names
}
