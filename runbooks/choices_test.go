package runbooks_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestChoices(t *testing.T) {
	registry := module.NewRegistry(modules.All()...)
	load := func(declaration, value string) diag.List {
		file := filepath.Join(t.TempDir(), "site.hcl")
		require.NoError(t, os.WriteFile(file, []byte(`
cluster "prod" {
  node "pve1" { address = "192.0.2.11" }
}
runbook "own" {
  argument "x" {
`+declaration+`
  }
  task "command" "say" { run = jsonencode(arg.x) }
}`), 0o600))
		_, problems := runbooks.Load(t.Context(), []string{file}, runbooks.Options{
			Modules: registry, Facts: pve.FactsType(), Runbook: "own", Arguments: []runbooks.Assignment{{Name: "x", Value: value}},
		})
		return problems
	}
	for _, c := range []struct{ declaration, value, want, fault string }{
		{"type = string\nchoices = [\"fast\", \"slow\"]", "slow", "", ""},
		{"type = string\nchoices = [\"fast\", \"slow\"]", "slw", `--arg x: "slw" is not one of fast, slow. Did you mean "slow"?`, "x"},
		{"type = string\nchoices = [\"fast\"]\nsensitive = true", "hunter2", "--arg x: is not one of fast.", "x"},
		{"type = string\nchoices = [\"fast\"]\ndescription = \"The pace\"", "unhurried", "The pace", "x"},
		{"default = 8\nchoices = [8, 9]", "9.0", "", ""},
		{"type = list(string)\nchoices = cluster.nodes", "pve1", "", ""},
		{"type = list(string)\nchoices = cluster.nodes", "pve1, web", `"web" is not one of the cluster's nodes: pve1.`, "x"},
		{"default = 7\nchoices = [8, 9]", "8", `The default "7" is not one of 8, 9.`, ""},
		{"type = bool\nchoices = [true]", "true", "Choices need the type string or number", ""},
		{"type = string\nchoices = []", "a", "Write a list of constants", ""},
		{"type = string\nchoices = [null]", "a", "Write a list of constants", ""},
		{"type = string\nchoices = var.modes", "a", "Write a list of constants", ""},
	} {
		problems := load(c.declaration, c.value)
		if c.want == "" {
			assert.Empty(t, problems, c.declaration)
		} else if assert.Len(t, problems, 1, c.declaration) {
			assert.Contains(t, problems[0].Detail, c.want)
			assert.Equal(t, c.fault, runbooks.ArgumentAtFault(problems[0]), c.declaration)
		}
	}
}
