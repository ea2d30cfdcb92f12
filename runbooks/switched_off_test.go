package runbooks_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

// optionSite has a task of a module with the given lines. The option var.mail is null.
func optionSite(module string, lines ...string) string {
	return twoHosts + "variable \"mail\" {\ntype = string\ndefault = null\n}\n" +
		"locals {\non = var.mail != null\nports = { ssh = 22 }\n}\n" +
		runbookText("r", `hosts = "all"`, `argument "on" { default = false }`, `argument "needed" { type = bool }`,
			`task "command" "first" { run = "x" }`, `task "`+module+`" "t" {`, strings.Join(lines, "\n"), "}")
}

func TestTheValuesOfASkippedTaskNeedNotBeValid(t *testing.T) {
	const run = "run = \"x\"\n"
	for name, c := range map[string]struct{ module, body string }{
		"null in a template":   {"command", `run = "to ${var.mail}"`},
		"null for a required":  {"command", `run = var.mail`},
		"a missing key":        {"command", `run = local.ports.http`},
		"a missing file":       {"command", `run = file("missing")`},
		"a missing host value": {"command", `run = self.vars.mail`},
		"a value of an item":   {"command", "for_each = [{}]\nrun = each.value.mail"},
		"for_each over null":   {"command", "for_each = var.mail\nrun = each.value"},
		"a check block":        {"command", run + `check "c" { script = "${var.mail}.lua" }`},
		"a nested block":       {"ceph_init", "network = \"n\"\npool \"p\" { size = local.ports.http }"},
		"a dynamic block": {
			"ceph_init", "network = \"n\"\ndynamic \"pool\" {\nfor_each = local.ports.http\nlabels = [pool.key]\ncontent { size = 3 }\n}",
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, off := range []string{
				"var.mail != null", "local.on", "arg.on", "arg.needed", "self.vars.n > 2", "local.on && task.first.changed",
			} {
				_, diags := load(t, optionSite(c.module, c.body, "when = "+off), runbooks.Options{})
				require.Empty(t, diags, off)
			}
			for _, on := range []string{"true", "self.vars.n == 2", "task.first.changed"} {
				_, diags := load(t, optionSite(c.module, c.body, "when = "+on), runbooks.Options{})
				require.True(t, diags.HasErrors(), on)
			}
		})
	}
}

func TestTheSettingsOfASkippedTaskNeedNotBeValid(t *testing.T) {
	for _, setting := range []string{
		"hosts = var.mail", `delegate_to = "mx-${var.mail}"`, "timeout = local.ports.http", "for_each = var.mail\nhosts = each.value",
		"for_each = [null]\nhosts = each.value",
	} {
		_, diags := load(t, optionSite("command", `run = "x"`, setting, "when = local.on"), runbooks.Options{})
		require.Empty(t, diags, setting)
		_, diags = load(t, optionSite("command", `run = "x"`, setting, "when = !local.on"), runbooks.Options{})
		require.True(t, diags.HasErrors(), setting)
	}
}

func TestASkippedTaskGivesTheEngineNothingInvalid(t *testing.T) {
	for _, c := range [][2]string{{"false", "hosts = null"}, {"self.vars.n > 2", ""}} {
		rb := runbookOf(t, runbookText("r", "hosts = host.a", `task "command" "t" {`, "run = each.value", "for_each = null",
			"when = "+c[0], c[1], "}"))
		items, unknown, diags := rb.Tasks()[0].Items(engine.Scope{})
		require.Empty(t, items)
		require.Nil(t, unknown)
		require.Empty(t, diags)
		_, unknown, diags = rb.Tasks()[0].Hosts(engine.Scope{})
		require.Nil(t, unknown)
		require.Empty(t, diags)
	}
}

func TestOnlyTheHostsAndItemsThatMayRunAreChecked(t *testing.T) {
	for body, valid := range map[string]bool{
		"for_each = [null, \"x\"]\nwhen = each.value != null\nrun = \"to ${each.value}\"": true,
		"for_each = [1, 2]\nwhen = each.value == 2\nrun = \"to ${var.mail}\"":             false,
		"for_each = [1, 2]\nwhen = each.value == 3\nrun = \"to ${var.mail}\"":             true,
		"when = self.facts.os.id == \"debian\"\nrun = self.vars.mirror":                   true,
		"when = self.facts.os.id == \"debian\"\nrun = local.ports.http":                   false,
	} {
		_, diags := load(t, optionSite("command", body), runbooks.Options{})
		require.Equal(t, valid, !diags.HasErrors(), "%s: %v", body, diags)
	}
}

func TestTheNamesOfASkippedTaskAreChecked(t *testing.T) {
	for body, want := range map[string]string{
		"run = \"to ${var.mail}\"\ncraetes = \"x\"": "Unknown argument",
		"run = var.mial":                   "Unknown variable",
		"run = \"x\"\nhosts = var.mial":    "Unknown variable",
		"run = \"x\"\nfor_each = var.mial": "Unknown variable",
		`creates = "to ${var.mail}"`:       "Missing required argument",
	} {
		_, diags := load(t, optionSite("command", body, "when = local.on"), runbooks.Options{})
		require.Len(t, diags, 1, body)
		require.Equal(t, want, diags[0].Summary)
	}
}
