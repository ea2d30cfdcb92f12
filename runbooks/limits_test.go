package runbooks_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

// numbered repeats a text with # as 0, 1, … and @ as the next number.
func numbered(n int, text string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(strings.ReplaceAll(strings.ReplaceAll(text, "#", fmt.Sprint(i)), "@", fmt.Sprint(i+1)))
	}
	return b.String()
}

func withTasks(tasks string) string {
	return "host \"h\" { address = \"192.0.2.1\" }\nrunbook \"r\" {\nhosts = [host.h]\n" + tasks + "\n}\n"
}

func TestTheBudgetCoversEveryPlaceOfAnExpression(t *testing.T) {
	const wide = `format("%70000000s", "x")`
	for src, want := range map[string]string{
		`locals { a = ` + wide + ` }`:                                     "Value too large",
		`variable "a" { default = ` + wide + ` }`:                         "Value too large",
		withTasks(`task "command" "t" { run = ` + wide + ` }`):            "Value too large",
		`locals { a = templatefile("wide.tpl", {}) }`:                     "Value too large",
		"locals {\n" + numbered(1001, "a# = local.a@\n") + "a1001 = 1\n}": "Reference chain too long",
	} {
		_, diags := loadFiles(t, map[string]string{"site.hcl": src, "wide.tpl": "${" + wide + "}"}, runbooks.Options{})
		require.Len(t, diags, 1, src)
		require.ErrorContains(t, diags, want, src)
	}
}

func TestAValueTooLargeDuringARunFailsOnlyThatEvaluation(t *testing.T) {
	doc, diags := load(t, withTasks(`task "command" "t" { run = indent(self.facts.n, "x") }`), runbooks.Options{Facts: cty.Object(map[string]cty.Type{"n": cty.Number})})
	require.Empty(t, diags)
	rb, _ := doc.Runbook("r")
	task, ok := rb.Steps[0].(*engine.Task)
	require.True(t, ok)
	with := func(n int64) engine.Scope {
		return engine.Scope{Host: &rb.Site.Hosts[0], Facts: cty.ObjectVal(map[string]cty.Value{"n": cty.NumberIntVal(n)})}
	}
	_, _, diags = task.Args(with(70000000))
	require.ErrorContains(t, diags, "Value too large")
	_, _, diags = task.Args(with(1))
	require.Empty(t, diags)
}

func TestScenarioRunbooksThatDoubleEachOtherAreRefused(t *testing.T) {
	_, diags := load(t, numbered(30, "runbook \"r#\" {\ntask \"r@\" \"a\" {}\ntask \"r@\" \"b\" {}\n}\n")+`runbook "r30" {}`, runbooks.Options{})
	require.ErrorContains(t, diags, "Too many tasks")
}

var growingSites = map[string]func(n int) string{
	"tasks": func(n int) string { return withTasks(numbered(n, "task \"command\" \"t#\" { run = \"true\" }\n")) },
	"parallel": func(n int) string {
		return withTasks("parallel {\n" + numbered(n, "task \"command\" \"t#\" { run = \"true\" }\n") + "}")
	},
	"between": func(n int) string {
		const task = "task \"command\" \"t#\" { run = \"true\" }\n"
		return withTasks(numbered(n, "task \"command\" \"u#\" { run = \"true\" }\nrolling \"r#\" {\nover = \"all\"\nbetween {\n"+task+"}\n}\n"))
	},
	"runbooks": func(n int) string {
		return withTasks(numbered(n, "task \"r#\" \"t#\" {}\n")) + numbered(n, "secret \"s#\" { env = \"S\" }\n"+
			"runbook \"r#\" {\ntask \"command\" \"t\" {\nrun = \"true\"\ntoken = secret.s#\n}\n}\n")
	},
	"hosts": func(n int) string {
		return numbered(n, "host \"h#\" { address = \"h#.example\" }\n") + `group "g" { hosts = [` + numbered(n, "host.h#, ") + "] }\n" +
			"runbook \"r\" {\nhosts = group.g\ntask \"command\" \"t\" { run = \"echo ${self.name}\" }\n}\n"
	},
	"groups": func(n int) string {
		return numbered(n, "host \"h#\" { address = \"h#.example\" }\ngroup \"g#\" { hosts = [host.h#] }\n")
	},
}

func TestScenarioLoadingAllocatesInProportionToTheSite(t *testing.T) {
	allocated := func(src string) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, diags := load(t, src, runbooks.Options{})
		runtime.ReadMemStats(&after)
		require.Empty(t, diags)
		return after.TotalAlloc - before.TotalAlloc
	}
	for name, site := range growingSites {
		require.Less(t, allocated(site(1000)), 14*allocated(site(100)), name)
	}
}

// The targets for validate on such a site are 2 s and 150 MB.
func BenchmarkLoadTenThousand(b *testing.B) {
	for name, site := range growingSites {
		b.Run(name, func(b *testing.B) {
			src := site(10000)
			for b.Loop() {
				_, diags := load(b, src, runbooks.Options{})
				require.Empty(b, diags)
			}
		})
	}
}

func TestCheckingStopsAfterManyErrors(t *testing.T) {
	_, diags := load(t, misspeltSite(2000), runbooks.Options{})
	require.Len(t, diags, 102)
	require.Contains(t, diags[0].Detail, `Did you mean "value0"?`)
	require.Equal(t, "There are 900 more problems, which are not shown.", diags[100].Detail)
	require.Equal(t, "Too many errors", diags[101].Summary)
}
