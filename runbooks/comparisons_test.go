package runbooks_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func loadCondition(t *testing.T, condition string) diag.List {
	t.Helper()
	text := twoHosts + "variable \"text\" {\ntype = string\ndefault = \"1\"\n}\n" +
		"variable \"open\" {\ntype = any\ndefault = \"1\"\n}\n" +
		runbookText("r", `hosts = "all"`, `task "command" "c" { run = "x" }`, `task "command" "t" {`, `run = "x"`, "when = "+condition, "}")
	_, diags := load(t, text, runbooks.Options{Facts: testFacts})
	return diags
}

func TestAComparisonOfDifferentTypesIsReported(t *testing.T) {
	for condition, want := range map[string]string{
		"self.facts.pve.version == 9": "self.facts.pve.version is a string, so it never equals this number. " +
			"Put the number in quotes, or convert the string with tonumber(…).",
		"-1 != task.c.stdout":                          "task.c.stdout is a string",
		"task.c.stdout == true":                        "tobool(…)",
		"(trimspace(task.c.stdout)) == 3":              "trimspace(…) is a string",
		`self.facts.pve.major == "9"`:                  "Compare it with a number, without quotes.",
		`task.c.changed == "true"`:                     "Compare it with true or false",
		"var.text == 1":                                "var.text is a string",
		"contains([8, 9], self.facts.pve.version)":     "self.facts.pve.version is a string",
		"contains(self.groups, 1)":                     "Each element of self.groups is a string",
		"[for r in task.c.results : r.stdout == 0][0]": "r.stdout is a string",
	} {
		diags := loadCondition(t, condition)
		require.Len(t, diags, 1, condition)
		require.False(t, diags.HasErrors(), condition)
		require.Contains(t, diags[0].Detail, want)
	}
}

func TestAComparisonThatCanHoldIsNotReported(t *testing.T) {
	for _, condition := range []string{
		`self.facts.pve.version == "9"`, "self.facts.pve.version >= 9", "tonumber(task.c.stdout) == 9", "task.c.stdout != null",
		"self.vars.n == 1", "task.c.open == 1", "var.open == 1", "task.c.changed == false", `self.name == "a${1}"`,
		"contains([8, 9], self.facts.pve.major)", "[for var in [{ text = 1 }] : var.text == 1][0]",
	} {
		require.Empty(t, loadCondition(t, condition), condition)
	}
}
