package runbooks_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The manual of a module says which argument defaults to the task's name. The warning must agree with it.
func TestEveryNameFromATaskIsWarnedOf(t *testing.T) {
	registry, file := module.NewRegistry(modules.All()...), filepath.Join(t.TempDir(), "site.hcl")
	warns := func(kind, body string) bool {
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `
cluster "c" {
  node "n" { address = "192.0.2.11" }
}
runbook "inner" {
  task %q "x" { %s }
}
runbook "site" {
  task "inner" "outer" {}
}`, kind, body), 0o600))
		_, problems := runbooks.Load(t.Context(), []string{file}, runbooks.Options{Modules: registry, Facts: pve.FactsType()})
		return slices.ContainsFunc(problems, func(d *hcl.Diagnostic) bool { return d.Summary == "Names get a prefix" })
	}
	fromTask := regexp.MustCompile(`(?i)default.{0,30}\btask\b`)
	var kinds []string
	for _, m := range modules.All() {
		kind, named := m.Spec().Name, false
		for _, f := range m.Args().Fields() {
			if fromTask.MatchString(f.Doc) && f.Type == "string" {
				kinds, named = append(kinds, kind), true
				assert.False(t, warns(kind, f.Name+` = "own"`), "%s with %s", kind, f.Name)
				assert.True(t, warns(kind, f.Name+" = null"), "%s with a null %s", kind, f.Name)
			}
		}
		assert.Equal(t, named, warns(kind, ""), kind)
	}
	assert.Subset(t, kinds, []string{"vm", "container", "pool", "storage"})
}
