package runbooks_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

const threeClusters = `
cluster "test" {
  vars = { zone = "UTC", word = "try" }
  node "t1" { address = "192.0.2.1" }
}
cluster "prod-a" {
  vars = { zone = "Asia/Tokyo", word = "${cluster.test.vars.word} again" }
  node "a1" { address = "192.0.2.2" }
}
cluster "prod-b" {
  vars = { zone = "Europe/Berlin", word = "cluster" }
  node "b1" {
    address = "192.0.2.3"
    vars    = { word = "node" }
  }
}
`

func loadMany(t *testing.T, text, runbook, cluster string) (*runbooks.Document, diag.List) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "site.hcl")
	require.NoError(t, os.WriteFile(file, []byte(threeClusters+text), 0o600))
	return runbooks.Load(t.Context(), []string{file},
		runbooks.Options{Modules: module.NewRegistry(modules.All()...), Runbook: runbook, Cluster: cluster})
}

// commandsOf are those of a runbook on the first node of its cluster.
func commandsOf(t *testing.T, text, runbook, cluster string) (commands []string) {
	t.Helper()
	doc, problems := loadMany(t, text, runbook, cluster)
	require.Empty(t, problems)
	rb, _ := doc.Runbook(runbook)
	require.Equal(t, cluster, rb.Cluster.Name)
	host, _ := doc.Site.Host(rb.Cluster.Nodes[0])
	for _, task := range rb.Tasks() {
		args, _, problems := task.Args(engine.Scope{Host: &host})
		require.Empty(t, problems)
		commands = append(commands, encoded(task.Module, args))
	}
	return commands
}

func encoded(m module.Module, args any) string {
	return m.Args().Encode(args).GetAttr("run").AsString()
}

func TestABaselineHasTheVarsOfEachCluster(t *testing.T) {
	const text = `runbook "base" {
	  clusters = ["prod-*", cluster.test]
	  task "command" "say" { run = "echo ${cluster.name}: ${cluster.vars.word}, ${self.vars.word}" }
	}`
	doc, problems := loadMany(t, text, "", "")
	require.Empty(t, problems)
	require.Equal(t, []string{"prod-a", "prod-b", "test"}, doc.Runbooks[0].Clusters)
	require.Equal(t, []string{"echo prod-a: try again, try again"}, commandsOf(t, text, "base", "prod-a"))
	require.Equal(t, []string{"echo prod-b: cluster, node"}, commandsOf(t, text, "base", "prod-b"))
}

func TestARunbookUsesRunbooksOfDifferentClusters(t *testing.T) {
	const text = `runbook "base" {
	  clusters = "prod-*"
	  task "command" "say" { run = "echo base" }
	}
	runbook "own" {
	  cluster = cluster.prod-b
	  task "command" "say" { run = "echo own" }
	}
	runbook "trial" {
	  cluster = cluster.test
	  task "command" "say" { run = "echo trial" }
	}
	runbook "site" {
	  task "trial" "trial" {}
	  task "base" "base" {}
	  task "own" "own" {}
	}`
	doc, _ := loadMany(t, text, "", "")
	require.Equal(t, []string{"test", "prod-a", "prod-b"}, doc.Runbooks[3].Clusters)
	require.Equal(t, []string{"echo trial"}, commandsOf(t, text, "site", "test"))
	require.Equal(t, []string{"echo base"}, commandsOf(t, text, "site", "prod-a"))
	require.Equal(t, []string{"echo base", "echo own"}, commandsOf(t, text, "site", "prod-b"))
}

const twoWaves = `
wave "first" {
  clusters = cluster.test
  soak     = "72h"
}
wave "rest" { clusters = "*" }
`

func TestAScheduleOfSeveralClustersIsOneForEach(t *testing.T) {
	doc, problems := loadMany(t, twoWaves+`schedule "up" {
	  runbook     = runbook.rolling_upgrade
	  clusters    = ["prod-*", "test"]
	  cron        = "mon 02:00"
	  later_waves = "03:00"
	  timezone    = cluster.vars.zone
	}
	schedule "look" {
	  runbook  = runbook.health_check
	  clusters = "prod-a"
	  cron     = "daily"
	}`, "", "")
	require.Empty(t, problems)
	var got []string
	for _, s := range doc.Schedules[:3] {
		got = append(got, fmt.Sprint(s.Name, " ", s.Wave.Name, " ", s.Cron, " ", s.Location))
	}
	require.Equal(t, []string{
		"up.test first mon 02:00 UTC", "up.prod-a rest 03:00 Asia/Tokyo", "up.prod-b rest 03:00 Europe/Berlin",
	}, got)
	require.Equal(t, 72*time.Hour, doc.Waves[0].Soak)
	require.Nil(t, doc.Schedules[3].Wave, "only upgrades go in waves")
}

func TestMistakesWithSeveralClustersAreNamed(t *testing.T) {
	const base = "runbook \"base\" {\nclusters = \"prod-*\"\ntask \"command\" \"c\" { run = \"true\" }\n}\n"
	upgrade := func(lines string) string {
		return "schedule \"up\" {\nrunbook = runbook.rolling_upgrade\ncron = \"daily\"\n" + lines + "\n}\n"
	}
	for want, text := range map[string]string{
		`No cluster matches "prd-*"`:         `runbook "r" { clusters = "prd-*" }`,
		"clusters\" is empty":                `runbook "r" { clusters = [] }`,
		"must be a list of clusters":         `runbook "r" { clusters = [host.t1] }`,
		"cannot be used together":            "runbook \"r\" {\nclusters = \"*\"\ncluster = cluster.test\n}",
		`on the cluster "test"`:              base + "runbook \"r\" {\ncluster = cluster.test\ntask \"base\" \"b\" {}\n}",
		"this schedule would run it":         base + "schedule \"s\" {\nrunbook = runbook.base\ncron = \"daily\"\nclusters = \"*\"\n}",
		"are in earlier waves":               twoWaves + `wave "late" { clusters = "prod-b" }`,
		`"prod-a", which is not in any wave`: `wave "w" { clusters = ["test", "prod-b"] }` + "\n" + upgrade(`clusters = "*"`),
		"later_waves needs \"wave\" blocks":  upgrade("clusters = \"*\"\nlater_waves = \"daily\""),
		"This affects prod-a and prod-b.":    upgrade("clusters = \"*\"\ntimezone = { try = \"UTC\" }[cluster.vars.word]"),
		"but no cluster is set here":         `locals { word = cluster.vars.word }`,
		"a schedule with a single cluster": upgrade(`clusters = "*"`) + "schedule \"s\" {\nrunbook = runbook.health_check\n" +
			"cron = \"daily\"\ncluster = cluster.test\nafter { schedule = schedule.up }\n}",
	} {
		_, problems := loadMany(t, text, "", "")
		require.Len(t, problems.Errs(), 1, "%s: %v", want, problems)
		require.ErrorContains(t, problems.Errs()[0], want)
	}
	_, problems := loadMany(t, base, "base", "test")
	require.ErrorContains(t, problems, `is for prod-a and prod-b, but this run would run it on the cluster "test"`)
}
