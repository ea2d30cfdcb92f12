package runbooks_test

import (
	"context"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

// written stands in for the interpreter: the text of a module says what is made of it.
func written(_ context.Context, file module.Script) (module.Module, diag.List) {
	file.Uses("shared.lua", []byte("shared"))
	switch string(file.Text) {
	case "wrong":
		return nil, append(diag.Error("Invalid module", "one thing", diag.Line(file.Path, file.Text, 1)), diag.Error("Invalid module", "another", diag.Range{})...)
	case "careless":
		return define[struct {
			When string `hcl:"when" doc:"When."`
		}, none](file.Module, module.PerHost), nil
	}
	return define[commandArgs, commandOutputs](file.Module, module.PerHost), nil
}

func TestModulesOfTheFilesAreUsedLikeBuiltInOnes(t *testing.T) {
	const src = `module "mine" {}
module "other" { source = "other.lua" }
host "web" { address = "198.51.100.21" }
runbook "mine" {
  hosts = [host.web]
  task "mine" "a" { run = "x" }
  task "other" "b" { run = task.a.stdout }
}`
	load := func(text string) *runbooks.Document {
		files := map[string]string{"site.hcl": src, "modules/mine.lua": text, "other.lua": ""}
		doc, diags := loadFiles(t, files, runbooks.Options{Modules: testModules(), Scripted: written})
		require.Empty(t, show(diags, doc.Files))
		return doc
	}
	doc := load("")
	require.Subset(t, doc.Modules.Names(), []string{"command", "mine", "other"})
	require.Equal(t, "mine", doc.ModuleDecls[0].Name)
	require.NotEqual(t, doc.Digest(nil), load("changed").Digest(nil), "a plan made with another text is stale")
}

func TestMistakesInModulesAreToldAtTheirPlace(t *testing.T) {
	for src, want := range map[string]string{
		`module "mine" { source = "wrong.lua" }`:    "/wrong.lua:1,1\n  one thing\nerror: Invalid module\n  at site.hcl:1,26 \"wrong.lua\"\n  another\n",
		`module "mine" { source = "careless.lua" }`: "The module \"mine\" declares the argument \"when\", which is reserved for all tasks. Rename the argument.",
		`module "mine" {}`:                          "error: No such module\n  at site.hcl:1,8 \"mine\"\n",
		`module "command" {}`:                       `"command" is already the name of a built-in module.`,
		`module "rolling_upgrade" {}`:               `"rolling_upgrade" is already the name of a built-in runbook.`,
		`module "mine" { sorce = "wrong.lua" }`:     `Did you mean "source"?`,
	} {
		files := map[string]string{"site.hcl": src + "\nrunbook \"site\" { hosts = [] }\n", "wrong.lua": "wrong", "careless.lua": "careless"}
		doc, diags := loadFiles(t, files, runbooks.Options{Modules: testModules(), Scripted: written})
		require.Contains(t, show(diags, doc.Files), want, src)
	}
}
