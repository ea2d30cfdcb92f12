package runbooks_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

const twoClusters = `cluster "a" {
  node "a1" { address = "192.0.2.11" }
}
cluster "b" {
  node "b1" { address = "192.0.2.21" }
}
runbook "of_b" {
  cluster = cluster.b
  task "command" "t" { run = "true" }
}
runbook "on_b" {
  hosts = cluster.b.nodes
  task "command" "t" { run = "true" }
}
runbook "of_none" {
  hosts = [host.web]
  task "command" "t" { run = "true" }
}
host "web" { address = "192.0.2.30" }
`

// site is a runbook whose head is in line 21, and whose step is in line 22.
func site(head, step string) string { return "runbook \"site\" {\n" + head + "\n" + step + "\n}\n" }

func TestARunbookIsKeptFromOtherClusters(t *testing.T) {
	const ofA, ofB, onB = "cluster = cluster.a", `"b" (site.hcl:8)`, `"b" (site.hcl:12)`
	between := func(step string) string { return "runbook \"between\" {\nhosts = cluster.a.nodes\n" + step + "\n}\n" }
	schedule := "schedule \"s\" {\nrunbook = runbook.of_b\ncluster = cluster.a\ncron = \"0 2 * * *\"\n}\n"
	for name, c := range map[string]struct {
		text, runbook, named string
		line                 int
	}{
		"as a task":          {text: site(ofA, `task "of_b" "t" {}`), named: ofB, line: 22},
		"nested":             {text: site(ofA, `task "between" "t" {}`) + between(`task "of_b" "t" {}`), named: ofB, line: 26},
		"applied":            {text: site(ofA, `task "apply_runbook" "t" { name = "of_b" }`), named: ofB, line: 22},
		"the caller's hosts": {text: site("hosts = cluster.a.nodes", `task "of_b" "t" {}`), named: ofB, line: 22},
		"its own hosts":      {text: site(ofA, `task "on_b" "t" {}`), named: onB, line: 22},
		"a schedule":         {text: schedule, named: ofB, line: 22},
		"a run":              {runbook: "of_b", named: ofB, line: 7},
	} {
		t.Run(name, func(t *testing.T) {
			_, diags := load(t, twoClusters+c.text, runbooks.Options{Runbook: c.runbook, Cluster: "a"})
			require.Len(t, diags, 1)
			require.Equal(t, "Runbook of another cluster", diags[0].Summary)
			require.Contains(t, diags[0].Detail, c.named)
			require.Equal(t, c.line, diags[0].Subject.Start.Line)
		})
	}
}

func TestARunbookWorksOnItsOwnClusterOrItsCallers(t *testing.T) {
	for _, used := range []string{"of_b", "on_b"} {
		for _, head := range []string{"cluster = cluster.b", "hosts = cluster.b.nodes"} {
			doc, diags := load(t, twoClusters+site(head, `task "`+used+`" "t" {}`), runbooks.Options{})
			require.Empty(t, diags)
			book, _ := doc.Runbook("site")
			hosts, _, _ := book.Tasks()[0].Hosts(engine.Scope{})
			require.Equal(t, []string{"b1"}, hosts)
		}
	}
}

func TestAUsedRunbookForOtherHostsDoesNotRunOnTheNodesOfItsCaller(t *testing.T) {
	for _, used := range []string{"on_b", "of_none"} {
		_, diags := load(t, twoClusters+site("hosts = cluster.a.nodes", `task "`+used+`" "t" {}`), runbooks.Options{})
		require.True(t, diags.HasErrors(), used)
	}
}

func TestANodeOfAnotherClusterIsRefusedOnlyToAModuleThatNeedsTheCluster(t *testing.T) {
	const ofA, refused = "cluster = cluster.a", "Task for another cluster"
	bodies := map[string]string{"command": `run = "true"`, "release": "", "user_group": ""}
	for name, text := range map[string]string{
		"a runbook's hosts": site(ofA+"\nhosts = cluster.b.nodes", "TASK\n}"),
		"a task's hosts":    site(ofA, "TASK\nhosts = [\"b1\"]\n}"),
		"delegated":         site(ofA, "TASK\ndelegate_to = \"b1\"\n}"),
		"a rolling block":   site(ofA, "rolling \"r\" {\nover = cluster.b.nodes\nTASK\n}\n}"),
		"a used runbook":    site(ofA, `task "used" "u" {}`) + "runbook \"used\" {\nTASK\nhosts = [\"b1\"]\n}\n}\n",
		"one of b":          site(ofA, `task "used" "u" {}`) + "runbook \"used\" {\ncluster = cluster.b\nTASK\nhosts = [\"b1\"]\n}\n}\n",
		"a run's cluster":   site("hosts = cluster.b.nodes", "TASK\n}"),
	} {
		for kind, body := range bodies {
			t.Run(name+"/"+kind, func(t *testing.T) {
				text := twoClusters + strings.Replace(text, "TASK", "task \""+kind+"\" \"t\" {\n"+body, 1)
				_, diags := load(t, text, runbooks.Options{Runbook: "site", Cluster: "a", Modules: module.NewRegistry(modules.All()...)})
				require.Equal(t, kind != "command", diags.HasErrors(), "%v", diags)
				require.Equal(t, kind != "command", slices.ContainsFunc(diags, func(d *hcl.Diagnostic) bool { return d.Summary == refused }))
			})
		}
	}
}

func TestANodeOfAnotherClusterIsPointedOut(t *testing.T) {
	text := site("cluster = cluster.a\nhosts = [\"a1\", \"b1\"]", "task \"command\" \"t\" { run = \"true\" }\ntask \"user_group\" \"g\" {}")
	_, diags := load(t, twoClusters+text, runbooks.Options{Modules: module.NewRegistry(modules.All()...)})
	require.Len(t, diags, 1)
	require.False(t, diags.HasErrors())
	require.Equal(t, "Node of another cluster", diags[0].Summary)
}
