package runbooks_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func runbookText(name string, lines ...string) string {
	return "runbook \"" + name + "\" {\n" + strings.Join(lines, "\n") + "\n}\n"
}

func TestAUsedRunbookRunsWhereItAndItsCallerAgree(t *testing.T) {
	const (
		work, use = `task "command" "t" { run = "x" }`, `task "used" "u" {}`
		onA, onB  = "hosts = host.a", "hosts = host.b"
		onBoth    = `hosts = ["a", "b"]`
		target    = "argument \"target\" { default = \"a\" }\nhosts = arg.target"
		cluster   = "cluster \"c\" {\nnode \"n\" { address = \"192.0.2.9\" }\n}\n"
	)
	for name, c := range map[string]struct {
		text, hosts string
		warnings    int
	}{
		"its own":             {site(onBoth, use) + runbookText("used", onB, work), "b", 1},
		"fewer of the caller": {site(onA, use) + runbookText("used", onBoth, work), "a", 0},
		"inherited":           {site(onA, use) + runbookText("used", work), "a", 0},
		"the same":            {site(`hosts = ["a", "b"]`, use) + runbookText("used", `hosts = ["b", "a"]`, work), "a b", 0},
		"tasks that name their hosts": {
			site(onA, use) + runbookText("used", onB, "task \"command\" \"t\" {\nrun = \"x\"\nhosts = host.a\n}"), "a", 0,
		},
		"a caller without hosts": {site("", use) + runbookText("used", onB, work), "b", 0},
		"the nearest caller's": {
			site(onBoth, use) + runbookText("used", onB, `task "inner" "i" {}`) + runbookText("inner", work), "b", 1,
		},
		"its argument": {site(onA, `task "used" "u" { target = "b" }`) + runbookText("used", target, work), "b", 0},
		"the caller's argument": {
			cluster + site(target, use) + runbookText("used", `argument "target" { default = "b" }`, work), "a", 0,
		},
		"each item": {
			site("hosts = [host.a, host.b]", "task \"used\" \"u\" {\nfor_each = [\"b\", \"a\"]\ntarget = each.value\n}") +
				runbookText("used", target, work), "b a", 0,
		},
		"a cluster and hosts": {
			cluster + site(`hosts = ["a", "n"]`, use) + runbookText("used", "cluster = cluster.c", "hosts = cluster.nodes", work), "n", 1,
		},
		"applied": {site(onA, `task "apply_runbook" "u" { name = "used" }`) + runbookText("used", onB, work), "b", 0},
	} {
		t.Run(name, func(t *testing.T) {
			doc, diags := load(t, twoHosts+c.text, runbooks.Options{})
			require.False(t, diags.HasErrors(), "%v", diags)
			require.Len(t, diags, c.warnings)
			book, _ := doc.Runbook("site")
			var hosts []string
			for _, task := range book.Tasks() {
				names, _, _ := task.Hosts(engine.Scope{})
				hosts = append(hosts, names...)
			}
			require.Equal(t, c.hosts, strings.Join(hosts, " "))
		})
	}
}

func TestTheWarningSaysWhereAUsedRunbookRuns(t *testing.T) {
	used := runbookText("used", "hosts = host.b", `task "command" "t" { run = "x" }`)
	_, diags := load(t, used+site(`hosts = "all"`, `task "used" "u" {}`)+twoHosts, runbooks.Options{})
	require.Len(t, diags, 1)
	require.Equal(t, 7, diags[0].Subject.Start.Line)
	require.Equal(t, `The runbook "used" is for b (site.hcl:2), but its caller runs on a and b. The runbook runs only on b. `+
		`To use all hosts of the calling runbook, remove "hosts" from the runbook "used".`, diags[0].Detail)
}

func TestAUsedRunbookForOtherHostsIsRefused(t *testing.T) {
	const cluster = "cluster \"c\" {\nnode \"n\" { address = \"192.0.2.9\" }\n}\n"
	used := runbookText("used", "hosts = host.b", `task "command" "t" { run = "x" }`)
	for _, caller := range []string{"hosts = host.a", "cluster = cluster.c"} {
		_, diags := load(t, twoHosts+cluster+used+site(caller, `task "used" "u" {}`), runbooks.Options{})
		require.True(t, diags.HasErrors())
		require.Equal(t, "Called runbook is for other hosts", diags[0].Summary)
	}
}

func TestARunbookWithoutHostsCanOnlyBeUsed(t *testing.T) {
	text := twoHosts + runbookText("used", `task "command" "t" { run = "x" }`) + site("hosts = host.a", `task "used" "u" {}`)
	_, diags := load(t, text, runbooks.Options{Runbook: "site"})
	require.Empty(t, diags)
	_, diags = load(t, text, runbooks.Options{Runbook: "used"})
	require.Equal(t, "Task without hosts", diags[0].Summary)
}

func TestARunbookHasTheTagsOfUsedRunbooksAndTheirHooks(t *testing.T) {
	tagged := func(tag string) string {
		return "task \"command\" \"" + tag + "\" {\nrun = \"x\"\ntags = [\"" + tag + "\"]\n}"
	}
	text := site("hosts = host.a", `task "middle" "m" {}`) +
		runbookText("middle", "hosts = host.a", tagged("always"), `task "inner" "i" {}`) +
		runbookText("inner", "rolling \"r\" {\nover = host.a", tagged("never"), "}") +
		"hook \"inner\" \"after_never\" {\n" + tagged("smoke") + "\n}\n"
	doc, diags := load(t, twoHosts+text, runbooks.Options{})
	require.Empty(t, diags)
	require.Equal(t, []string{"always", "never", "smoke"}, doc.Runbooks[0].Tags)
}
