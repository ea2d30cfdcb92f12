package runbooks_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

// The name "power_off" is not reserved, and the built-in runbook cluster_stop uses that module.
func TestBuiltInRunbooksKeepABuiltInModuleThatTheSiteHides(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "site.hcl"), []byte(`
cluster "lab" {
  node "pve1" { address = "198.51.100.21" }
}
runbook "power_off" {
  cluster = cluster.lab
  task "power_off" "inner" {}
}
runbook "site" {
  cluster = cluster.lab
  task "power_off" "own" {}
  task "cluster_stop" "stock" {}
}`), 0o600))
	doc, problems := runbooks.Load(t.Context(), []string{dir}, runbooks.Options{Modules: module.NewRegistry(modules.All()...)})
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
	_, problems := runbooks.Load(t.Context(), []string{dir}, runbooks.Options{Modules: module.NewRegistry()})
	var summaries []string
	for _, p := range problems {
		summaries = append(summaries, p.Summary)
	}
	require.Contains(t, summaries, "The built-in rollback is hidden")
}
