package report_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/stretchr/testify/require"
)

// large is a plan with some changes, and so many new objects that a terminal folds it.
func large(changes ...module.Change) *engine.Plan {
	for i := range 40 {
		changes = append(changes, module.Change{
			Host: "a", Action: module.Create, Summary: fmt.Sprint("add thing ", i),
			After: map[string]any{"note": strings.Repeat("long ", 30)},
		})
	}
	return &engine.Plan{Tasks: []engine.TaskPlan{{Step: "s", Hosts: []engine.HostPlan{{Host: "a", Changes: changes}}}}}
}

func TestAFoldedPlanLeavesOutOnlyWhatIsNewAndHarmless(t *testing.T) {
	value := strings.Repeat("x", 90)
	fields := map[string]any{"key": value}
	for name, c := range map[string]module.Change{
		"update":      {Action: module.Update, After: fields},
		"removal":     {Action: module.Delete, Before: fields},
		"lost line":   {Action: module.Update, Before: "a\n" + value + "\n", After: "a\n"},
		"replacement": {Action: module.Create, Before: fields, After: map[string]any{}},
		"wipe":        {Action: module.Create, Risk: module.RiskDestructive, After: fields},
		"access":      {Action: module.Create, After: fields, Impact: module.Impact{Access: []string{"key"}}},
		"sudoers":     {Action: module.Create, After: value + "\n", Impact: module.Impact{Access: []string{"*"}}},
	} {
		require.Contains(t, shortPlan(t, large(c), 100), value, name)
	}
	out := shortPlan(t, large(), 100)
	require.Contains(t, out, "add thing 39 (+1)\n")
	require.Contains(t, out, "(+N)")
	require.Contains(t, shortPlan(t, large(), 0), "note: long")
}

func TestAFoldedPlanSaysWhereHostsDiffer(t *testing.T) {
	on := func(host, mtu string) module.Change {
		return module.Change{Host: host, Summary: "set up " + host, After: map[string]any{"a": 1, "b": host, "mtu": mtu}}
	}
	out := shortPlan(t, large(on("n1", "1500"), on("n2", "1500"), on("n3", "9000")), 100)
	require.Contains(t, out, "n1, n2, n3  set up n1 (shown for n1)\n    a: 1 | b: n1 | mtu: 1500\n    n3 has instead: mtu: 9000\n")
}

func TestAFoldedPlanSaysThatWhatItLeavesOutDiffers(t *testing.T) {
	plan := func(after ...any) string {
		var changes []module.Change
		for i, value := range after {
			changes = append(changes, module.Change{Host: fmt.Sprint("n", i+1), Action: module.Create, Summary: "write", After: value})
		}
		return shortPlan(t, large(changes...), 100)
	}
	out := plan("name n1\nopen\n", "name n2\nopen\n")
	require.Contains(t, out, "n1, n2  write (+2 lines)\n")
	require.Contains(t, out, "cannot determine whether it grants access")
	require.Contains(t, plan("to none\n", "to all\n"), "n1, n2  write (+1 line, differs between hosts)\n")
	require.Contains(t, plan(map[string]int{"size": 1}, map[string]int{"size": 2}, map[string]int{"size": 3}),
		"n1, n2, n3  write (+1, differs between hosts)\n")
}

func TestAFoldedPlanDoesNotMergeDiffsWhoseEndsAreCutOff(t *testing.T) {
	on := func(host, last string) module.Change {
		return module.Change{Host: host, Summary: "edit", Before: "old\n", After: strings.Repeat("same\n", 70) + last + "\n"}
	}
	require.NotContains(t, shortPlan(t, large(on("n1", "closed"), on("n2", "open")), 100), "n1, n2  edit")
}

func TestTheSummaryNamesWhatItCannotKnowBesideWhatItKnows(t *testing.T) {
	out := shortPlan(t, large(
		module.Change{Impact: module.Impact{Migrations: []module.Moved{{Guest: "vm 1", From: "a", To: "b"}}}},
		module.Change{Action: module.Run, Impact: module.Impact{Opaque: true}},
	), 100)
	require.Regexp(t, `What migrates +a -> b: vm 1\n  Not known +whether the commands in task s `, out)
}

func TestAFoldedPlanMasksASecretBeforeItReplacesTheHostsName(t *testing.T) {
	on := func(host string) module.Change { return module.Change{Host: host, After: host + "-hunter2"} }
	look := report.Look{Width: 100, Mask: strings.NewReplacer("n1-hunter2", "(secret)", "n2-hunter2", "(secret)").Replace}
	var out strings.Builder
	require.NoError(t, report.ShortPlan(&out, large(on("n1"), on("n2")), look))
	require.NotContains(t, out.String(), "hunter2")
}

func TestAWarningThatTwoTasksGiveIsShownOnce(t *testing.T) {
	var out strings.Builder
	sink := report.NewPlain(&out, report.Options{})
	for _, step := range []string{"network", "firewall"} {
		require.NoError(t, sink.Handle(t.Context(), event.Event{Step: step, Host: "a", Body: event.Warning{Text: "reverted"}}))
	}
	require.Equal(t, "! a: reverted\n", out.String())
}
