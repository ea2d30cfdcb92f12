package programs_test

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// blockCase is a runbook for three hosts, of which the second is broken. In its text, `log NAME` is a task that logs its
// name, `try NAME` one that then fails on the broken host, and `read NAME` a read that fails there. Attributes may follow.
// A semicolon starts a line.
type blockCase struct {
	steps, others string
	args          []string
	exit          int
	// logs are those of the three hosts, and handled the failures that the summary lists.
	logs, handled string
	// killed says that the run is also killed after each task, and resumed.
	killed bool
}

var blockCases = map[string]blockCase{
	"rescued": {
		steps: `block "b" {; log a; try f; log c; rescue {; log r when = task.f.exit == 1; log s; }; always {; log y; log z; }; }; log e when = task.f.failed`,
		logs:  "a f c y z|a f r s y z e|a f c y z", handled: "rescued f", killed: true,
	},
	"failed rescue": {
		steps: `block "b" {; try f; rescue {; try r; log s; }; always {; log y; log z; }; }; log e`,
		logs:  "f y z|f r y z|f y z", exit: 5, killed: true,
	},
	"read that fails after a change": {
		steps: `block "b" {; log a; read f; log c; always {; log y; }; }; log e`,
		logs:  "a c y|a y|a c y", exit: 5, killed: true,
	},
	"continue": {
		steps: `block "b" {; read f on_failure = "continue"; log c; always {; log y; }; }; log e`,
		logs:  "c y e|y|c y e", exit: 5,
	},
	"keep_going": {
		steps: `block "b" {; try f on_failure = "keep_going"; log c; always {; log y; }; }; log e`,
		logs:  "f c y e|f y e|f c y e", exit: 5,
	},
	"nested": {
		steps: `block "o" {; block "i" {; try f; always {; log y; }; }; block "n" {; log n; always {; log m; }; }; rescue {; log r run_once = true; }; }`,
		logs:  "f y n m|f y r|f y n m", handled: "rescued f",
	},
	"failures that the plan sees": {
		steps: `read p on_failure = "ignore"; block "b" {; task "assert" "f" { that = [task.p.exit == 0] }; log c; rescue {; log r; }; }; log e`,
		logs:  "c e|r e|c e", handled: "ignored p, rescued f", killed: true,
	},
	"unrescued failure that the plan sees": {steps: `block "b" {; read f; always {; log y; }; }`, logs: "||", exit: 1},
	"ignored items": {
		steps: `try f on_failure = "ignore", for_each = ["1","2"]; log e when = task.f.failed; log z`,
		logs:  "f f z|f f e z|f f z", handled: "ignored f", killed: true,
	},
	"in a rolling block": {
		steps: `rolling "all" {; over = group.web.hosts; block "b" {; try f; log c; rescue {; log r; }; always {; log y; }; }; }; log e when = task.f.failed`,
		logs:  "f c y|f r y e|f c y", handled: "rescued f", killed: true,
	},
	"unrescued in a rolling block": {
		steps: `rolling "all" {; over = group.web.hosts; block "b" {; try f; always {; log y; }; }; log e; }`,
		logs:  "f y e|f y|", exit: 5,
	},
	"around a rolling block": {
		steps: `block "b" {; rolling "all" {; over = group.web.hosts; try f; }; log c; always {; log y when = !task.c.changed; }; }; log e`,
		logs:  "f y|f y|y", exit: 5,
	},
	"before a rolling block": {
		steps: `block "b" {; try f; rolling "all" {; over = group.web.hosts; log c; }; always {; log y; }; }`,
		logs:  "f y|f y|f y", exit: 5,
	},
	"in parallel": {
		steps: `parallel {; block "b" {; hosts = ["web1", "web2"]; try f; log c; rescue {; log r; }; }; log p hosts = ["web3"]; }`,
		logs:  "f c|f r|p", handled: "rescued f",
	},
	"when and tags": {
		steps: `block "b" {; when = self.name != "web1"; tags = ["t"]; log a; log c when = self.name != "web2"; }; log e`,
		args:  []string{"--tags", "t"}, logs: "|a|a c",
	},
	"switched off": {steps: `block "b" {; when = false; hosts = ["nobody"]; log a for_each = null; }; log e`, logs: "e|e|e"},
	"rescue left out by tags": {
		steps: `block "b" {; try f; rescue {; log r tags = ["t"]; }; }`, args: []string{"--skip-tags", "t"}, logs: "f|f|f", exit: 5,
	},
	"only a task": {
		steps: `block "b" {; log a; try f; rescue {; log r; }; always {; log y; }; }; block "c" {; log d; }; log e`,
		args:  []string{"--only", "f", "--only", "c"}, logs: "f y d|f r y d|f y d", handled: "rescued f",
	},
	"used runbook": {
		steps: `block "b" {; task "part" "u" { when = self.name != "web1" }; rescue {; log r when = task.u.failed; }; }` +
			`; log e when = task.u.changed`,
		others: `runbook "part" {; log a; try f; }`,
		logs:   "|a f r e|a f e", handled: "rescued u/f", killed: true,
	},
	"used runbook for each item": {
		steps: `task "part" "u" {; for_each = toset(["web1", "web3"]); hosts = [each.key]; when = each.key != "web3"; }` +
			`; log e when = task.u.items["web1"].changed && !task.u.changed`,
		others: `runbook "part" {; log a; }`, logs: "a||e",
	},
	"used runbook without valid arguments": {
		steps: `task "part" "u" {; when = local.none != null; x = local.none.x; }; task "part" "v" {; when = can(self.vars.x); x = self.vars.x; }` +
			`; log e when = !task.u.changed && task.v.status == "skipped"`,
		others: `locals { none = null }; runbook "part" {; argument "x" {}; log a for_each = arg.x; log b when = arg.x != ""; }`, logs: "e|e|e",
	},
	"unreachable host": {
		steps:  `block "b" {; hosts = ["gone"]; log a on_failure = "ignore"; rescue {; log r; }; }`,
		others: `host "gone" { address = "198.51.100.29" }`, logs: "||", exit: 4,
	},
	"argument named when": {
		steps: `task "part" "u" { when = false }`, others: `runbook "part" {; argument "when" {}; log a when = !arg.when; }`, logs: "a|a|a",
	},
}

var shortTask = regexp.MustCompile(`(?m)^(log|try|read) (\w+)(.*)$`)

func expandTasks(text string) string {
	return shortTask.ReplaceAllStringFunc(strings.ReplaceAll(text, "; ", "\n"), func(line string) string {
		parts := shortTask.FindStringSubmatch(line)
		run := map[string]string{
			"log":  `"echo NAME >>/root/log"`,
			"try":  `"echo NAME >>/root/log; test ! -e /root/broken"`,
			"read": `"test ! -e /root/broken"` + "\nread_only = true",
		}[parts[1]]
		return fmt.Sprintf("task \"command\" %q {\nrun = %s\n%s\n}", parts[2], strings.ReplaceAll(run, "NAME", parts[2]), strings.ReplaceAll(parts[3], ", ", "\n"))
	})
}

// blockSite is the lab of a case. apply is its command.
type blockSite struct {
	*site
	hosts, apply []string
}

func (c blockCase) start(t *testing.T) blockSite {
	t.Helper()
	s, hosts, inventory := webHosts(t)
	s.write("site.hcl", inventory+expandTasks(`runbook "site" {; hosts = group.web; `+c.steps+`; }; `+c.others+"\n"))
	s.shell(hosts[1], "touch /root/broken")
	return blockSite{s, hosts, append([]string{"apply", "-i", s.path("site.hcl"), "--auto-approve"}, c.args...)}
}

// takeLogs returns the logs, and empties them.
func (s blockSite) takeLogs() string {
	var logs []string
	for _, host := range s.hosts {
		logs = append(logs, strings.Join(strings.Fields(s.shell(host, "touch /root/log; cat /root/log; rm /root/log")), " "))
	}
	return strings.Join(logs, "|")
}

func handledIn(p *process) string {
	var all []string
	for _, e := range p.events {
		done, _ := e.Body.(event.RunDone)
		for _, step := range done.Summary.Steps {
			for _, h := range step.Hosts {
				if h.Status == event.Rescued || h.Status == event.Ignored {
					all = append(all, string(h.Status)+" "+strings.TrimPrefix(step.Step, "site/"))
				}
			}
		}
	}
	return strings.Join(all, ", ")
}

func TestBlocks(t *testing.T) {
	for name, c := range blockCases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := c.start(t)
				p := s.pxrun(t.TempDir(), s.apply...)
				require.Equal(t, c.exit, p.exit)
				require.Equal(t, c.logs, s.takeLogs())
				require.Equal(t, c.handled, handledIn(p))
				for n := 1; c.killed && c.checkResume(t, s, n); {
					n++
				}
			})
		})
	}
}

// checkResume kills a run when its n-th task has ended. It reports false if there is no such task.
func (c blockCase) checkResume(t *testing.T, s blockSite, n int) bool {
	t.Helper()
	require.NoError(t, s.lab.Clock().Sleep(t.Context(), 3*time.Minute)) // the lease of an earlier kill expires
	ending := "step_done"
	if strings.HasPrefix(c.steps, "rolling") {
		ending = "host_done"
	}
	running := false
	p := s.killAt(func(e event.Event) bool {
		running = running || beginsTask(e)
		if running && e.Body.Kind() == ending {
			n--
		}
		return n == 0
	}, t.TempDir(), s.apply...)
	if p.killed == nil {
		return false
	}
	p = s.pxrun(p.state, "resume", p.killed[0].Run, "--auto-approve")
	require.Equal(t, c.logs, s.takeLogs())
	require.Equal(t, c.exit != 0, p.exit != 0)
	require.Equal(t, c.handled, handledIn(p))
	return true
}

func TestBlocksStartOverAfterTheyHaveFailed(t *testing.T) {
	for steps, want := range map[string]string{
		`log p; block "b" {; log a; try f; log c; always {; log y; }; }; log e`:                               "e|a f c y e|e",
		`block "b" {; log a; try f; log c; rescue {; task "assert" "no" { that = [false] }; }; }; log e`:      "e|f c e|e",
		`block "b" {; log a; always {; try y; log z; }; }`:                                                    "|y z|",
		`block "b" {; try f; rescue {; log r; }; }; try g`:                                                    "|g|",
		`block "b" {; log a; rolling "all" {; over = group.web.hosts; try f; }; always {; log y; }; }; log e`: "a y e|a f y e|a f y e",
	} {
		synctest.Test(t, func(t *testing.T) {
			s := blockCase{steps: steps}.start(t)
			p := s.pxrun(t.TempDir(), s.apply...)
			require.NotZero(t, p.exit)
			s.takeLogs()
			s.shell(s.hosts[1], "rm /root/broken")
			resume := []string{"resume", p.events[0].Run, "--auto-approve"}
			if mayHavePrepared := strings.HasPrefix(steps, "log p"); mayHavePrepared {
				assert.Equal(t, 6, s.pxrun(p.state, resume...).exit, steps)
				resume = append(resume, "--on-doubt=continue")
			}
			assert.Zero(t, s.pxrun(p.state, resume...).exit, steps)
			assert.Equal(t, want, s.takeLogs(), steps)
		})
	}
}

func TestBlocksInPlans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := blockCase{steps: `read p on_failure = "ignore"; block "b" {; task "file" "f" {; path = "/root/f"; content = "x"; }; rescue {; log r; }; }`}.start(t)
		state, site := t.TempDir(), s.path("site.hcl")
		plan := s.pxrun(state, "plan", "-i", site, "--out", s.path("plan"))
		assert.True(t, slices.ContainsFunc(plan.events, func(e event.Event) bool {
			planned, _ := e.Body.(event.StepPlanned)
			return e.Step == "site/r" && planned.Condition == "if block b fails" && len(planned.Changes) == 1
		}))
		require.Zero(t, cmp.Or(plan.exit, s.pxrun(state, "apply", "-i", site, s.path("plan")).exit))
		assert.Zero(t, s.pxrun(state, "drift", "-i", site).exit)
		s.shell(s.hosts[1], "rm /root/broken")
		assert.Zero(t, s.pxrun(state, "plan", "-i", site, "--detailed-exitcode").exit, "a rescue alone is no work")
	})
}

func TestBlocksKeepAFollowUpThatTheyBypass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := blockCase{
			steps:  `task "part" "u" {}; block "b" {; read f; log restart when = task.u.changed; rescue {; log r; }; }`,
			others: `runbook "part" {; task "file" "conf" {; path = "/root/conf"; content = "x"; }; }`,
		}.start(t)
		for _, want := range []string{"restart|r|restart", "|restart|", "||"} {
			require.Zero(t, s.pxrun(t.TempDir(), s.apply...).exit)
			require.Equal(t, want, s.takeLogs())
			s.shell(s.hosts[1], "rm -f /root/broken")
		}
	})
}

func TestBlocksAroundABuiltInRunbook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lab, hosts, inventory := outdated(nil).start(t)
		s := blockSite{site: lab, hosts: hosts}
		s.write("site.hcl", inventory+expandTasks(`runbook "site" {; task "file" "conf" {; when = self.name == "pve2"; path = "/root/conf"; content = "x"; }`+
			`; block "b" {; task "rolling_upgrade" "up" { when = task.conf.changed }; always {; log y when = task.up.changed && !task.up.failed; }; }; }; `))
		for _, host := range hosts {
			s.shell(host, refresh)
		}
		for _, want := range []string{"y|y|y", "||"} {
			require.Zero(t, s.pxrun(t.TempDir(), "apply", "-i", s.path("site.hcl"), "--auto-approve").exit)
			require.Equal(t, want, s.takeLogs())
			assert.Equal(t, "9.1.9 ", s.shell("pve3", managerVersion))
			assert.Empty(t, s.shell("pve2", "ls /var/lib/pxrun/owed 2>/dev/null; true"))
		}
	})
}

func TestBlocksThatCannotBeSafe(t *testing.T) {
	const rolling = `rolling "all" {; over = cluster.nodes; `
	for steps, want := range map[string]string{
		`block "b" {; task "rolling_upgrade" "u" {}; rescue {; log r; }; }`:                           "cannot be rescued",
		`block "b" {; log a; always {; task "rolling_upgrade" "u" {}; }; }`:                           "must not start after a failure",
		`task "rolling_upgrade" "u" { when = self.name == "pve1" }`:                                   "cannot run partially",
		`block "b" {; hosts = ["pve1"]; task "rolling_upgrade" "u" {}; }`:                             "cannot run partially",
		rolling + `task "drain" "d" { on_failure = "ignore" }; }`:                                     "cannot be ignored or rescued",
		rolling + `task "drain" "d" {}; block "b" {; task "upgrade" "u" {}; rescue {; log r; }; }; }`: "cannot be ignored or rescued",
		rolling + `block "b" {; log a; always {; task "release" "r" {}; }; }; }`:                      "Move these tasks out",
		`block "b" {; always {; log y; }; log a; }`:                                                   "Wrong order",
	} {
		synctest.Test(t, func(t *testing.T) {
			s, _, _ := webHosts(t)
			s.write("site.hcl", expandTasks(`cluster "lab" {; node "pve1" { address = "192.0.2.11" }; }; runbook "site" {; `+steps+`; }; `))
			assert.Equal(t, 3, s.pxrun(t.TempDir(), "validate", "-i", s.path("site.hcl")).exit, steps)
			assert.Contains(t, s.log.String(), want)
		})
	}
}

func TestBlocksInAHookThatAReleaseRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := blockCase{
			steps: `rolling "all" {; over = group.web.hosts; try f; }`,
			others: `hook "site" "before_f" {; log a; }; hook "site" "after_f" {; block "b" {; log c; rescue {; log never; }; }` +
				`; block "d" {; try g; rescue {; log r; }; }; }`,
		}.start(t)
		p := s.pxrun(t.TempDir(), s.apply...)
		require.Equal(t, "a f c g|a f|", s.takeLogs())
		require.Zero(t, s.pxrun(p.state, "release", p.events[0].Run, "-i", s.path("site.hcl")).exit)
		assert.Equal(t, "|c g r|", s.takeLogs())
	})
}
