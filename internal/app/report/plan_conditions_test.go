package report_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/stretchr/testify/require"
)

const (
	afterConvert   = "if needed after task convert"
	optionsChanged = "if task.options.changed"
	doneBefore     = "done before the run was resumed"
)

func restartOf(unit string) module.Change {
	return module.Change{Summary: "restart " + unit, Action: module.Update, Risk: module.RiskDisruptive, Impact: module.Impact{Unit: unit}}
}

func onHost(host, condition string, changes ...module.Change) engine.HostPlan {
	return engine.HostPlan{Host: host, Condition: condition, Changes: changes}
}

func taskOf(kind, name string, hosts ...engine.HostPlan) engine.TaskPlan {
	return engine.TaskPlan{Step: "site/" + name, Module: kind, Hosts: hosts}
}

func sitePlan(tasks ...engine.TaskPlan) *engine.Plan {
	return &engine.Plan{Runbook: "site", Tasks: tasks}
}

// conditionalPlan has each form of a condition, and work that was done before a resume.
func conditionalPlan() *engine.Plan {
	edit := module.Change{Summary: "write /etc/default/cron", Action: module.Update, Before: "A=1\n", After: "A=2\n"}
	convert := module.Change{Summary: "run convert-all", Action: module.Run, Impact: module.Impact{Opaque: true}}
	remove := module.Change{Summary: "remove /var/tmp/a-folder-with-a-rather-long-name", Action: module.Delete, Risk: module.RiskDestructive}
	forecast := module.Change{Summary: "start app.service", Action: module.Update, Predicted: "an earlier task may create the unit"}
	stop := module.Change{
		Summary: "stop old.service", Action: module.Update, Risk: module.RiskDisruptive,
		Impact: module.Impact{Unit: "old.service", Off: "old.service"},
	}
	done := func(host string) engine.HostPlan {
		return engine.HostPlan{Host: host, Skipped: doneBefore, Code: reasons.DoneBefore}
	}
	later := taskOf("service", "retire", onHost("pve1", "based on the expected result of task read", stop))
	later.Deferred = "known after read: its hosts"
	return sitePlan(
		taskOf("command", "dump", done("pve1"), done("pve2")),
		taskOf("package", "tools", onHost("pve1", ""), onHost("pve2", "")),
		taskOf("command", "convert", done("pve1"), onHost("pve2", "", convert)),
		taskOf("command", "read", onHost("pve1", afterConvert), onHost("pve2", afterConvert)),
		taskOf("file", "options", onHost("pve1", "", edit), onHost("pve2", afterConvert, edit), onHost("pve3", afterConvert)),
		taskOf("service", "cron", engine.HostPlan{Host: "pve1", Skipped: "its when is false"},
			onHost("pve2", optionsChanged, restartOf("cron.service"))),
		taskOf("package", "install", onHost("pve1", ""), engine.HostPlan{Host: "pve2", Condition: optionsChanged, Skipped: "its when is false"}),
		taskOf("file", "clean", onHost("pve2", "if it exists after task convert", remove)),
		taskOf("service", "app", onHost("pve2", afterConvert, forecast)),
		later,
	)
}

func TestEveryFormOfAPlanShowsItsConditions(t *testing.T) {
	var out strings.Builder
	look, plan := report.Look{Width: 80, Unicode: true}, conditionalPlan()
	whole, summary := look, look
	whole.Whole, summary.Summary = true, true
	rolling := conditionalPlan()
	rolling.Blocks = []engine.BlockPlan{{Name: "nodes", Order: []string{"pve1", "pve2"}, Rounds: 2}}
	south := sitePlan(taskOf("service", "cron", onHost("pve7", "", restartOf("cron.service"))))
	clusters := []report.ClusterPlan{{Row: report.Row{Cluster: "north"}, Plan: plan}, {Row: report.Row{Cluster: "south"}, Plan: south}}
	heading := func(text string) { fmt.Fprintf(&out, "\n===== %s\n", text) }

	heading("plan")
	require.NoError(t, report.ShortPlan(&out, plan, look))
	heading("-v")
	require.NoError(t, report.Plan(&out, plan, look))
	heading("-q")
	require.NoError(t, report.Plan(&out, plan, summary))
	heading("with a rolling block")
	require.NoError(t, report.ShortPlan(&out, rolling, look))
	heading("several clusters")
	require.NoError(t, report.Plans(&out, "site", clusters, look))
	heading("several clusters, -v")
	require.NoError(t, report.Plans(&out, "site", clusters, whole))
	golden(t, "plan-conditions.txt", out.String())
}

func TestAFoldedPlanKeepsCertainAndConditionalChangesApart(t *testing.T) {
	write := func(host string) module.Change { return module.Change{Summary: "write /etc/" + host + ".conf"} }
	plan := large()
	plan.Tasks = append(plan.Tasks,
		taskOf("file", "conf", onHost("n1", "", write("n1")), onHost("n2", afterConvert, write("n2")), onHost("n3", optionsChanged, write("n3"))),
		taskOf("command", "read", onHost("n1", afterConvert)))
	out := shortPlan(t, plan, 100)
	require.Regexp(t, `n1 +write /etc/n1.conf\n.*n2 +write /etc/n2.conf \(if needed\)\n.*n3.conf \(if task.options.changed\)\n`, out)
	require.Contains(t, out, "? checked again in the run: site/read\n")
	require.NotContains(t, out, "nothing to do")
}

func TestAConditionalForecastIsMarkedWhereItsReasonIsLeftOut(t *testing.T) {
	remove := module.Change{Summary: "remove /tmp/x", Action: module.Delete, Risk: module.RiskDestructive, Predicted: "a command may make it"}
	plan := large()
	plan.Tasks = append(plan.Tasks, taskOf("file", "clean", onHost("n1", afterConvert, remove)))
	require.Regexp(t, `(?s)remove /tmp/x \(if needed\).*Cannot be undone  remove /tmp/x, if needed after task convert`, shortPlan(t, plan, 100))
	require.Regexp(t, `remove /tmp/x\n.*\n.*forecast: `, shortPlan(t, plan, 0))
}

func TestAForecastKeepsTheConditionOfItsTask(t *testing.T) {
	restart := restartOf("app.service")
	restart.Predicted = "an earlier task may create the unit"
	out := shortPlan(t, sitePlan(taskOf("service", "app", onHost("pve1", optionsChanged, restart))), 80)
	require.Contains(t, out, "restart app.service  (if task.options.changed)\n")
}

func TestAlikeItemsShareOnlyTheirOwnCondition(t *testing.T) {
	task := taskOf("user", "all")
	for i := range 12 {
		add := module.Change{Action: module.Create, Summary: fmt.Sprint("add user ", i), After: map[string]any{"uid": i}}
		task.Hosts = append(task.Hosts, engine.HostPlan{Host: "pve1", Item: fmt.Sprint(i), Changes: []module.Change{add}})
	}
	task.Hosts[11].Condition = afterConvert
	out := shortPlan(t, sitePlan(task), 80)
	require.Regexp(t, `(?s)10 more like 0, each with the same steps;.*user 2;.*user 10;.*user 11  \(if needed after task convert\)`, out)
}

func TestWhatStopsIsShortOnManyHosts(t *testing.T) {
	cron, monitors := taskOf("service", "cron"), taskOf("service", "monitors")
	for i := range 100 {
		host := fmt.Sprint("pve", i+1)
		cron.Hosts = append(cron.Hosts, onHost(host, optionsChanged, restartOf("cron.service"), restartOf("atd.service")))
		monitors.Hosts = append(monitors.Hosts, onHost(host, "", restartOf("mon@"+host+".service")))
	}
	var summary, whole strings.Builder
	require.NoError(t, report.Plan(&summary, sitePlan(cron, monitors), report.Look{Summary: true}))
	require.Contains(t, summary.String(), "cron.service, atd.service on pve1, pve2, pve3 and 97 more, restarted, if task.options.changed\n")
	require.Contains(t, summary.String(), "and 93 more units\n")
	require.NotContains(t, summary.String(), "may be interrupted")
	require.NoError(t, report.Plan(&whole, sitePlan(cron, monitors), report.Look{}))
	require.Contains(t, whole.String(), "mon@pve100.service on pve100, restarted\n")
}

func TestALossOfDataIsNotAnInterruption(t *testing.T) {
	for action, interrupts := range map[module.Action]bool{module.Create: false, module.Update: false, module.Run: true} {
		c := module.Change{Action: action, Summary: "change nas", Risk: module.RiskDestructive, Final: "older backups"}
		out := shortPlan(t, sitePlan(taskOf("storage", "nas", onHost("pve1", "", c))), 100)
		require.Regexp(t, "Cannot be undone +older backups", out)
		require.Equal(t, interrupts, strings.Contains(out, "may be interrupted"), out)
	}
}

func TestAConditionCannotControlTheTerminalOrLeaveItsCodeBlock(t *testing.T) {
	const condition = "if x == \"\x1b[2J\n```\n@all\""
	plan := sitePlan(taskOf("service", "cron", onHost("pve1", condition, restartOf("cron.service")), onHost("pve2", condition)))
	var text, markdown strings.Builder
	require.NoError(t, report.Plan(&text, plan, report.Look{}))
	require.NotContains(t, text.String(), "\x1b")
	require.Equal(t, 3, strings.Count(text.String(), "if x == \" ``` @all\""))
	require.NoError(t, report.Review{Plan: plan}.Markdown(&markdown, report.Look{}))
	require.Regexp(t, "(?s)\n````text\n.*@all.*\n````\n", markdown.String())
}

func TestTheEndOfARunAccountsForConditionalChanges(t *testing.T) {
	summary := func(done ...string) string {
		var s story
		s.tell("", "", event.RunStarted{Command: "apply", Runbook: "site", Tasks: 1})
		s.tell("site/cron", "", event.StepStarted{Planning: true})
		for host, condition := range map[string]string{"pve1": "", "pve2": optionsChanged, "pve3": optionsChanged} {
			s.tell("site/cron", host, event.StepPlanned{Changes: []module.Change{restartOf("cron.service")}, Condition: condition})
		}
		s.tell("site/cron", "", event.StepStarted{})
		steps := []event.StepSummary{{Step: "site/cron", Hosts: []event.HostSummary{{Host: "pve1", Done: done}}}}
		s.tell("", "", event.RunDone{Status: event.Changed, Summary: event.Summary{Steps: steps}})
		var out strings.Builder
		sink := report.NewPlain(&out, report.Options{Level: report.Verbose})
		for _, e := range s.events {
			require.NoError(t, sink.Handle(t.Context(), e))
		}
		return out.String()
	}
	require.Contains(t, summary("a"), "That is 3 planned, minus 2 conditional changes not needed (tasks: cron).")
	require.NotContains(t, summary("a", "b", "c"), "That is")
}
