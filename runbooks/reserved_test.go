package runbooks

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

// The module "health" plays one that came after the release: the built-in runbook health_check uses it.
func TestBuiltInRunbooksKeepABuiltInModuleThatTheSiteHides(t *testing.T) {
	all := reservedNames
	t.Cleanup(func() { reservedNames = all })
	reservedNames = slices.DeleteFunc(slices.Clone(all), func(name string) bool { return name == "health" })
	type args struct {
		Ignore []string `hcl:"ignore,optional" doc:"What to ignore."`
	}
	health := module.Define(module.Spec{Name: "health", Summary: "for tests", Scope: module.PerCluster},
		module.Funcs[args, struct{}]{
			Plan: func(context.Context, module.Target, args) ([]module.Change, error) { return nil, nil },
		})
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "site.hcl"), []byte(`
cluster "lab" {
  node "pve1" { address = "198.51.100.21" }
}
runbook "health" {
  cluster = cluster.lab
  task "health" "inner" {}
}
runbook "site" {
  cluster = cluster.lab
  task "health" "own" {}
  task "health_check" "stock" {}
}`), 0o600))
	doc, problems := Load(t.Context(), []string{dir}, Options{Modules: module.NewRegistry(health)})
	require.Empty(t, problems)
	rb, problems := doc.Runbook("site")
	require.Empty(t, problems)
	var names []string
	for _, step := range rb.Steps {
		names = append(names, step.(*engine.Task).Name)
	}
	require.Equal(t, []string{"own.inner", "stock.cluster"}, names)
}

func TestAnUpgradeWarnsOfAHiddenRollback(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "site.hcl"), []byte(`
cluster "lab" {
  node "pve1" { address = "198.51.100.21" }
}
runbook "rollback" { cluster = cluster.lab }
runbook "site" {
  cluster = cluster.lab
  task "rolling_upgrade" "all" {}
}`), 0o600))
	_, problems := Load(t.Context(), []string{dir}, Options{Modules: module.NewRegistry()})
	var summaries []string
	for _, p := range problems {
		summaries = append(summaries, p.Summary)
	}
	require.Contains(t, summaries, "The built-in rollback is hidden")
}
