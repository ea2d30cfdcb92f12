package runbooks_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/assert"
)

// withCall is a site that reaches the runbook "inner" through "outer". In steps, CALL stands for the call of "outer".
// A semicolon starts a line.
func withCall(steps, inner string) string {
	text := `cluster "c" {; node "a" { address = "192.0.2.1" }; node "b" { address = "192.0.2.2" }; }; host "proxy" { address = "192.0.2.3" }; ` +
		`runbook "site" {; task "command" "list" { run = "ls" }; ` + steps + `; }; ` +
		`runbook "outer" {; plain_names = true; task "inner" "nested" {}; }; runbook "inner" {; ` + inner + `; }; `
	return strings.NewReplacer("; ", "\n", "CALL", `task "outer" "call" {}`).Replace(text)
}

func TestUnsafeCallsAreRefused(t *testing.T) {
	const (
		rolling  = `rolling "all" {; over = cluster.nodes; CALL; }`
		parallel = `parallel {; CALL; }`
		hook     = `}; hook "rolling_upgrade" "before_drain" {; CALL`
		loop     = `task "outer" "call" { for_each = split(" ", task.list.stdout) }`
		drains   = `rolling "own" {; over = cluster.nodes; task "drain" "out" {}; task "release" "back" {}; }`
		command  = `task "command" "x" {; run = "true"; `
	)
	for _, c := range []struct{ steps, inner, want string }{
		{rolling, drains, "Nested rolling block"},
		{`task "rolling_upgrade" "up" {}; ` + hook, drains, "Nested rolling block"},
		{rolling, `task "rolling_reboot" "x" {}`, "Built-in runbook not allowed here"},
		{parallel, `task "cluster_stop" "x" {}`, "Built-in runbook not allowed here"},
		{loop, `task "rolling_upgrade" "x" {}`, "Built-in runbook not allowed here"},
		{rolling, `task "apply_runbook" "x" { name = "last" }; }; runbook "last" {; ` + command + `}`, "Step not allowed in this block"},
		{rolling, `task "power_off" "x" {}`, "Task not allowed in this call"},
		{rolling, command + `delegate_to = "b"; }`, "Task not allowed in this call"},
		{parallel, drains, "Task not allowed in this call"},
		{loop, drains, "Task not allowed in this call"},
		{loop, `task "pool" "x" {}`, "Task not allowed in this call"},
		{rolling, command + `hosts = "proxy"; }`, "No hosts"},
		{rolling, command + `delegate_to = "proxy"; }`, ""},
		{rolling, command + `delegate_to = "b"; read_only = true; }`, ""},
		{rolling, `task "health_check" "x" {}`, ""},
	} {
		doc, diags := load(t, withCall(c.steps, c.inner), runbooks.Options{Modules: module.NewRegistry(modules.All()...)})
		if c.want == "" {
			assert.Empty(t, diags, c)
		} else if assert.Len(t, diags, 1, "%v\n%s", c, show(diags, doc.Files)) {
			assert.Equal(t, c.want, diags[0].Summary, c)
			assert.Regexp(t, `\.hcl:\d+.*"outer"`, diags[0].Detail, "the place of the call")
		}
	}
}

func TestMistakesInOutputs(t *testing.T) {
	const use = `task "inner" "call" {}; task "command" "use" { run = task.call.text }`
	const valid = `output "text" { value = task.x.stdout }; `
	for outputs, want := range map[string]string{
		`output "txet" { value = 1 }`:                         "Missing output",
		`output "text" { value = task.y.stdout }`:             "Unknown task",
		`output "text" { value = task.x.stdot }`:              "Unknown attribute",
		`output "text" {}`:                                    "value",
		`output "text" {; value = "x y"; sensitive = true; }`: "secret",
		valid + valid:                            "Duplicate output",
		valid + `output "changed" { value = 1 }`: "Reserved output name",
	} {
		_, diags := load(t, withCall(use, `task "command" "x" { run = "ls" }; `+outputs), runbooks.Options{})
		assert.ErrorContains(t, diags, want, outputs)
	}
}
