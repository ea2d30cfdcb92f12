package programs_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests use the notation of blockCase.
const (
	inRolling = `rolling "all" {; over = group.web.hosts; `
	// readList gives the items x and y on web1, y and z on web2, and none on web3. makeList gives them only in the run.
	readList = `task "command" "list" {; run = "cat /root/list"; read_only = true; }; `
	makeList = `task "command" "list" { run = "cat /root/list" }; `
	overList = `for_each = toset(compact(split(" ", task.list.stdout))); max_items = 3; `

	calledRunbooks = `
runbook "say" {
  argument "word" { default = "w" }
  task "command" "a" { run = "echo a${arg.word} >>/root/log && echo ${self.name}${arg.word}" }
  task "command" "b" { run = "echo b${arg.word} >>/root/log" }
  output "said" { value = task.a.stdout }
  output "host" { value = self.name }
  output "os" { value = self.facts.os.id }
}
runbook "risky" {
  argument "word" { default = "z" }
  task "command" "a" { run = "echo a${arg.word} >>/root/log" }
  task "command" "f" { run = "test ${arg.word} != z -o ! -e /root/broken && echo f${arg.word} >>/root/log" }
}
runbook "caller" {; hosts = keys(host); task "configure" "c" {}; task "say" "s" {}; }
runbook "configure" {
  argument "word" { default = "z" }
  task "file" "conf" {; path = "/root/${arg.word}.conf"; content = "new"; }
  task "risky" "restart" {; word = arg.word; when = task.conf.changed; }
  output "written" { value = task.conf.changed }
}
`
)

func logValue(expression string) string {
	return `task "command" "use" { run = "echo ${` + expression + `} >>/root/log" }`
}

var callCases = map[string]blockCase{
	"rolling": {
		steps: inRolling + `task "say" "c" {}; ` + logValue("task.c.said") + `; }`,
		logs:  "aw bw web1w|aw bw web2w|aw bw web3w", killed: true,
	},
	"failure in a rolling block": {steps: inRolling + `task "risky" "c" {}; log e; }`, logs: "az fz e|az|", exit: 5},
	"own hosts in a rolling block": {
		steps:  `rolling "all" {; over = [host.web1, host.web2]; task "some" "c" {}; log e when = task.c.changed; }`,
		others: `runbook "some" {; hosts = [host.web2, host.web3]; log s; task "say" "n" {}; }`,
		logs:   "|s aw bw e|",
	},
	"rescue in a rolling block": {
		steps: inRolling + `block "b" {; task "risky" "c" {}; rescue {; task "say" "r" {}; }; }; }`,
		logs:  "az fz|az aw bw|az fz",
	},
	"hooks": {
		steps: inRolling + `task "say" "c" { word = task.h.host }; between {; task "say" "m" { word = "m" }; }; }`,
		others: `hook "site" "before_c" {; task "say" "h" { word = "h" }; }; hook "site" "after_c" {; log e; }; ` +
			`hook "site" "between_nodes" {; task "say" "n" { word = "n" }; }`,
		logs: "ah bh aweb1 bweb1 e am bm an bn|ah bh aweb2 bweb2 e am bm an bn|ah bh aweb3 bweb3 e",
	},
	"parallel": {
		steps: `parallel {; task "say" "c" { hosts = host.web1 }; task "say" "d" {; hosts = host.web2; for_each = [1, 2]; word = each.value; }; }; ` +
			logValue("task.c.host"),
		logs: "aw bw web1|a1 b1 a2 b2 web1|web1",
	},
	"outputs of other hosts": {
		steps: `task "say" "c" {}; ` + logValue(`task.c.results["web2"].said`),
		logs:  "aw bw web2w|aw bw web2w|aw bw web2w",
	},
	"nested outputs of a skipped call": {
		steps:  `locals { os = try(task.c.os, "none") }; task "outer" "c" { when = self.name != "web2" }; ` + logValue("local.os"),
		others: `runbook "outer" {; task "say" "n" {}; output "os" { value = task.n.os }; }`,
		logs:   "aw bw debian|none|aw bw debian",
	},
	"loop over a read": {
		steps: readList + `task "say" "c" {; ` + overList + `word = each.key; }; ` + logValue(`join("-", [for k, c in task.c.items : "${k}${c.said}"])`),
		logs:  "ax bx ay by xweb1x-yweb1y|ay by az bz yweb2y-zweb2z|",
	},
	"loop over a change": {
		steps: makeList + `task "say" "c" {; ` + overList + `word = each.key; when = each.key != "x"; }; ` +
			logValue(`join("-", [for c in task.c.items : c.said])`),
		logs: "ay by web1y|ay by az bz web2y-web2z|", killed: true,
	},
	"loop in a rolling block": {
		steps: inRolling + makeList + `task "say" "c" {; ` + overList + `word = each.key; }; }`,
		logs:  "ax bx ay by|ay by az bz|",
	},
	"rolling block in a loop": {
		steps:  makeList + `task "roll" "c" {; ` + overList + `word = each.key; }`,
		others: `runbook "roll" {; argument "word" {}; ` + inRolling + `task "say" "n" { word = arg.word }; }; }`,
		logs:   "ax bx ay by|ay by az bz|",
	},
	"loop over items": {
		steps: `task "command" "n" {; for_each = toset(["p", "q"]); run = "echo ${each.key}${each.key}"; }; ` +
			`task "say" "c" {; for_each = task.n.items; word = each.value.stdout; hosts = host.web1; }`,
		logs: "app bpp aqq bqq||",
	},
	"loops in a loop": {
		steps: makeList + `task "twice" "c" {; ` + overList + `words = [each.key, upper(each.key)]; }`,
		others: `runbook "twice" {; argument "words" {}; log l for_each = arg.words; ` +
			`task "say" "n" {; for_each = arg.words; max_items = 2; word = each.value; when = each.key == "1"; }; }`,
		logs: "l l aX bX l l aY bY|l l aY bY l l aZ bZ|",
	},
	"loop that selects hosts": {
		steps: `task "command" "list" {; run = "echo web3 web1"; run_once = true; }; task "say" "c" {; ` + overList + `hosts = each.key; }`,
		logs:  "aw bw||aw bw",
	},
	"guarded loop": {
		steps: `block "b" {; when = self.name == "web1"; ` + makeList + `}; task "say" "c" {; ` + overList + `word = each.key; when = task.list.changed; }`,
		logs:  "ax bx ay by||",
	},
	"too many items": {
		steps: makeList + `task "say" "c" {; for_each = compact(split(" ", task.list.stdout)); max_items = 1; }`,
		logs:  "||", exit: 5,
	},
}

func startWithCalls(t *testing.T, c blockCase) blockSite {
	t.Helper()
	c.others += calledRunbooks
	s := c.start(t)
	for i, list := range []string{"x y", "y z", ""} {
		s.shell(s.hosts[i], "echo "+list+" >/root/list")
	}
	return s
}

func TestScenarioCallsWorkWhereverATaskDoes(t *testing.T) {
	for name, c := range callCases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startWithCalls(t, c)
				state := t.TempDir()
				require.Zero(t, s.pxrun(state, "plan", "-i", s.path("site.hcl"), "--out", s.path("plan")).exit)
				require.Equal(t, "||", s.takeLogs())
				require.Equal(t, c.exit, s.pxrun(state, "apply", "-i", s.path("site.hcl"), s.path("plan")).exit)
				require.Equal(t, c.logs, s.takeLogs())
				for n := 1; c.killed && c.checkResume(t, s, n); {
					n++
				}
			})
		})
	}
}

func TestCallsContinueAfterAFailure(t *testing.T) {
	const loop = readList + `task "configure" "c" {; ` + overList + `word = each.key; }`
	const changed = `task "file" "n" {; for_each = toset(["x", "y", "z"]); path = "/root/${each.key}"; content = ""; }; ` +
		`task "risky" "c" {; for_each = [for k, n in task.n.items : k if n.changed]; word = each.value; }`
	for name, c := range map[string]struct {
		steps, before, repair, want string
		resumes, refused            bool
	}{
		"rolling":   {steps: inRolling + `task "risky" "c" {}; }`, resumes: true, want: "|fz|az fz"},
		"loop":      {steps: makeList + `task "risky" "c" {; ` + overList + `word = each.key; }`, resumes: true, want: "|fz|"},
		"follow-up": {steps: loop, want: "|az fz|"},
		"output":    {steps: `task "configure" "c" { word = "x" }; try f when = task.c.written`, want: "|f|"},

		"list that the loop shortens": {
			steps: readList + `task "take" "c" {; ` + overList + `word = each.key; }; }; runbook "take" {; argument "word" {}; ` +
				`task "configure" "n" { word = arg.word }; task "command" "done" { run = "sed -i 's/${arg.word}//' /root/list" }`,
			resumes: true, want: "|fz|",
		},
		"follow-up of a moved item":  {steps: loop, repair: "echo z zz >/root/list", refused: true, want: "||"},
		"completion of a moved item": {steps: changed, before: "touch /root/x", repair: "rm /root/x", want: "az fz|ax fx ay fy az fz|az fz"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startWithCalls(t, blockCase{steps: c.steps})
				s.shell("web2", c.before)
				p := s.pxrun(t.TempDir(), s.apply...)
				require.Equal(t, 5, p.exit)
				s.takeLogs()
				s.shell("web2", "rm /root/broken\n"+c.repair)
				again := s.apply
				if c.resumes {
					again = []string{"resume", p.events[0].Run, "--auto-approve"}
				}
				assert.Equal(t, c.refused, s.pxrun(p.state, again...).exit != 0)
				assert.Equal(t, c.want, s.takeLogs())
			})
		})
	}
}

func TestCallsInTheHooksOfAnUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lab, hosts, inventory := outdated(nil).start(t)
		s := blockSite{site: lab, hosts: hosts}
		s.write("site.hcl", inventory+expandTasks(calledRunbooks+`hook "rolling_upgrade" "before_drain" {; task "say" "out" {}; }; `+
			`hook "rolling_upgrade" "after_release" {; task "say" "in" { word = task.out.said }; task "health_check" "well" {}; }; `))
		for _, host := range hosts {
			s.shell(host, refresh)
		}
		s.shell("pve2", upgrade)
		require.Zero(t, s.pxrun(t.TempDir(), "apply", "rolling_upgrade", "-i", s.path("site.hcl"), "--auto-approve").exit)
		assert.Equal(t, "aw bw apve1w bpve1w||aw bw apve3w bpve3w", s.takeLogs())
	})
}

func TestCallsFromAScript(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := callCases["loop in a rolling block"]
		c.others = `runbook "script" {; hosts = group.web; script = "s.lua"; }`
		c.args = []string{"script"}
		s := startWithCalls(t, c)
		s.write("s.lua", `task("site", {})`)
		require.Zero(t, s.pxrun(t.TempDir(), s.apply...).exit)
		assert.Equal(t, c.logs, s.takeLogs())
	})
}

func TestAStopBeforeMaxFailedIsExplained(t *testing.T) {
	for settings, warns := range map[string]bool{`max_failed = 1`: true, `max_failed = 0`: false, `max_failed = 1; on_node_failure = "skip"`: false} {
		synctest.Test(t, func(t *testing.T) {
			s := blockCase{steps: inRolling + settings + `; try f; }`}.start(t)
			isWarning := func(e event.Event) bool { return e.Body.Kind() == event.Warning{}.Kind() }
			assert.Equal(t, warns, slices.ContainsFunc(s.pxrun(t.TempDir(), s.apply...).events, isWarning), settings)
		})
	}
}
