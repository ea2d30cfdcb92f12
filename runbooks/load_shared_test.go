package runbooks_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

const sharedRunbooks = `
secret "there" { env = "THERE" }
secret "absent" { env = "ABSENT" }
runbook "all" {
  clusters = "*"
  argument "word" { default = "none" }
  task "command" "a" { run = "echo ${arg.word} ${file("${cluster.name}.txt")} ${env(cluster.name)} ${self.name}" }
}
runbook "some" {
  clusters = "prod-*"
  task "command" "a" {
    run   = "echo ${cluster.vars.word}"
    stdin = secret.there
  }
}
runbook "own" {
  cluster = cluster.prod-a
  task "command" "a" {
    run   = "echo ${file("own.txt")}"
    stdin = secret.absent
  }
  task "rolling_upgrade" "b" {}
}
`

// told is what a caller can learn from a load.
func told(doc *runbooks.Document, problems diag.List) []any {
	key := []byte("key")
	all := []any{fmt.Sprint(problems.Errs()), len(problems), doc.Digest(key), doc.Inputs(key), len(doc.Files)}
	if problems.HasErrors() {
		return all
	}
	for _, rb := range doc.Builds() {
		all = append(all, rb.Name, rb.Cluster.Name, doc.Sources(rb, "salt"), len(rb.Tasks()))
		host, _ := doc.Site.Host(rb.Cluster.Nodes[0])
		task := rb.Tasks()[0]
		if rb.Name == "all" {
			args, _, _ := task.Args(engine.Scope{Host: &host})
			all = append(all, encoded(task.Module, args))
		}
	}
	return all
}

func TestScenarioSharedLoadsAreLikeSingleOnes(t *testing.T) {
	t.Parallel()
	for name, more := range map[string]string{
		"sound":         "",
		"wrong for all": `locals { a = local.b }`,
		"wrong for one cluster": `runbook "x" {
  clusters = "*"
  task "command" "a" { run = { test = "id", prod-b = "id" }[cluster.name] }
}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			write := func(name, text string) {
				require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
			}
			write("site.hcl", threeClusters+sharedRunbooks+more)
			write("own.txt", "own")
			o := runbooks.Options{
				Modules: module.NewRegistry(modules.All()...), ResolveSecrets: true,
				Environ: []string{"THERE=a secret", "test=1", "prod-a=2", "prod-b=3"},
			}
			var loads []runbooks.Options
			for _, o.Cluster = range []string{"test", "prod-a", "prod-b"} {
				write(o.Cluster+".txt", o.Cluster)
				for _, o.Runbook = range []string{"all", "some", "own", "rolling_upgrade"} {
					o.SecretsOf, o.Arguments = []string{o.Runbook}, nil
					if o.Runbook == "all" {
						o.Arguments = []runbooks.Assignment{{Name: "word", Value: o.Cluster}}
					}
					loads = append(loads, o)
				}
			}
			load := runbooks.Shared(t.Context())
			got := wait.All(loads, len(loads), func(o runbooks.Options) []any { return told(load([]string{dir}, o)) })
			for i, o := range loads {
				require.Equal(t, told(runbooks.Load(t.Context(), []string{dir}, o)), got[i], "%s on %s", o.Runbook, o.Cluster)
			}
			_, problems := load([]string{dir}, loads[0])
			require.Equal(t, name == "wrong for all", problems.HasErrors(), "%v", problems)
		})
	}
}

func TestScenarioSharedLoadsGrowWithTheClusters(t *testing.T) {
	allocations := func(clusters int) float64 {
		var site strings.Builder
		for i := range clusters {
			fmt.Fprintf(&site, `
cluster "c%[1]d" {
  node "n%[1]d" { address = "192.0.2.%[1]d" }
}
runbook "own%[1]d" {
  cluster = cluster.c%[1]d
  task "command" "a" { run = "id" }
}`, i+1)
		}
		file := filepath.Join(t.TempDir(), "site.hcl")
		require.NoError(t, os.WriteFile(file, []byte(site.String()), 0o600))
		o := runbooks.Options{Modules: module.NewRegistry(modules.All()...), Runbook: "rolling_upgrade"}
		return testing.AllocsPerRun(1, func() {
			load := runbooks.Shared(t.Context())
			for i := range clusters {
				o.Cluster = fmt.Sprint("c", i+1)
				_, problems := load([]string{file}, o)
				require.Empty(t, problems)
			}
		})
	}
	require.Less(t, allocations(50), 12*allocations(5))
}
