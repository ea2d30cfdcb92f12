package runbooks_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func loadWithScript(t *testing.T, blocks, script string) (*runbooks.Document, diag.List) {
	t.Helper()
	o := runbooks.Options{Modules: module.NewRegistry(modules.All()...), Compile: scripts.CompileRunbook}
	return loadFiles(t, map[string]string{"site.hcl": twoClusters + blocks, "s.lua": script}, o)
}

func TestEachDrainOutsideItsTurnGetsTheGateBlocks(t *testing.T) {
	const gate = "gate \"pg\" {\nguests = tag(\"pg\")\nscript = \"s.lua\"\n}\n"
	doc, diags := loadWithScript(t, gate+site("cluster = cluster.a", `task "drain" "t" {}`), "pass()")
	require.Empty(t, diags)
	book, _ := doc.Runbook("site")
	written := book.Tasks()[0]
	require.Len(t, written.Gates, 1)

	made := &engine.Task{Path: "s.lua/drain", Module: written.Module, Hosts: written.Hosts}
	require.Empty(t, doc.Guard(made, "a"))
	require.Len(t, made.Gates, 1)
	require.ErrorContains(t, doc.Guard(made, "b"), "Task for another cluster")
}

func TestAScriptThatInstallsUpdatesGoesInWaves(t *testing.T) {
	for script, want := range map[string]bool{`task("upgrade")`: true, `task("rolling_upgrade")`: true, `task("drain")`: false} {
		doc, diags := loadWithScript(t, site(`clusters = "*"`, `script = "s.lua"`)+`wave "all" { clusters = "*" }`, script)
		require.Empty(t, diags)
		require.Equal(t, want, doc.Runbooks[len(doc.Runbooks)-1].InWaves, script)
	}
}

func TestAScriptOfASiteWithSeveralClustersSaysWhereItRuns(t *testing.T) {
	_, diags := loadWithScript(t, site("", `script = "s.lua"`), "")
	require.ErrorContains(t, diags, "Which cluster?")
}
