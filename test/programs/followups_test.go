package programs_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

const (
	confTask = `task "file" "conf" {; path = "/root/conf"; content = "x"; }; `
	// loggedRead is a read that appears in the log. A read_only command would also appear for each plan.
	loggedRead   = `log test CHANGED, changed_when = false`
	stopAndStart = `log stop; try work; always {; log start; }`
)

// startFollowUps starts a blockCase after confTask. CHANGED in the steps is the condition that the file has changed.
func startFollowUps(t *testing.T, steps, others string) blockSite {
	t.Helper()
	return blockCase{steps: confTask + strings.ReplaceAll(steps, "CHANGED", "when = task.conf.changed"), others: others}.start(t)
}

// applyAfresh applies from a machine that knows no earlier run, and returns the logs.
func (s blockSite) applyAfresh(succeeds bool) string {
	s.t.Helper()
	require.Equal(s.t, succeeds, s.pxrun(s.t.TempDir(), s.apply...).exit == 0)
	return s.takeLogs()
}

func TestANewApplyRepeatsWhatAPendingFollowUpNeeds(t *testing.T) {
	for name, c := range map[string]struct {
		steps, others, logs string
		// oldNotes reduces the notes to what earlier releases wrote.
		oldNotes bool
	}{
		"block": {steps: `block "b" {; CHANGED; ` + stopAndStart + `; }`, logs: "|stop work start|"},
		"old notes": {
			steps: `block "b" {; CHANGED; log no when = self.name == "x"; log stop; try work; rescue {; try r; }; }`,
			logs:  "|stop work|", oldNotes: true,
		},
		"unrelated task and negation": {
			steps: `log other CHANGED; log same when = !task.conf.changed; ` + loggedRead + `; try work CHANGED`, logs: "same|test work|same",
		},
		"local":                  {steps: `locals { c = task.conf.changed }; block "b" {; when = local.c; ` + stopAndStart + `; }`, logs: "|stop work start|"},
		"output":                 {steps: `log pid CHANGED; try work CHANGED, env = { P = task.pid.stdout }`, logs: "|pid work|"},
		"output in a chain":      {steps: `log pid CHANGED; try work when = task.pid.changed, env = { P = task.pid.stdout }`, logs: "|pid work|"},
		"output of another host": {steps: loggedRead + `; try work CHANGED, env = { P = task.test.results.web1.stdout }`, logs: "test|test work|test"},
		"read that runs once":    {steps: `block "b" {; CHANGED; ` + loggedRead + `, run_once = true; ` + stopAndStart + `; }`, logs: "test|stop work start|"},
		"change that runs once": {
			steps: `block "b" {; CHANGED; log stop; log once run_once = true; try work; }`, logs: "stop once work|stop work|stop work",
		},
		"delegated":           {steps: `block "b" {; CHANGED; log out delegate_to = "web3"; try work; }`, logs: "|work|out"},
		"skipped by a result": {steps: `block "b" {; CHANGED; log a; log no when = task.a.exit == 9; try work; }`, logs: "|a work|"},
		"ignored failure":     {steps: `block "b" {; CHANGED; read p on_failure = "ignore"; log a; }; try work CHANGED`, logs: "|work|"},
		"rolling":             {steps: `rolling "r" {; over = group.web.hosts; log out CHANGED; try work CHANGED; }`, logs: "|out work|out work"},
		"rolling over the changed hosts": {
			steps: `rolling "r" {; over = [for h,r in task.conf.results : h if r.changed]; log out; try work; }`, logs: "|out work|out work",
		},
		"called runbook": {steps: `task "part" "u" { CHANGED }`, others: `runbook "part" {; log stop; try work; }`, logs: "|stop work|"},
		"argument": {
			steps: `task "part" "u" { c = task.conf.changed }`, logs: "|stop work|",
			others: `runbook "part" {; argument "c" {}; log stop when = arg.c; try work when = arg.c; }`,
		},
		"loop": {steps: `block "b" {; CHANGED; log stop for_each = [1,2]; try work; }`, logs: "|stop stop work|"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := startFollowUps(t, c.steps, c.others)
				s.applyAfresh(false)
				for _, host := range s.hosts {
					if c.oldNotes {
						s.shell(host, `sed -i -e '/"finished"/d' -e 's/,"sequence":1//' /var/lib/pxrun/owed/*.paid`)
					}
				}
				s.shell(s.hosts[1], "rm /root/broken")
				require.Equal(t, c.logs, s.applyAfresh(true))
				for _, host := range s.hosts {
					s.shell(host, "test ! -e /var/lib/pxrun/owed")
				}
			})
		})
	}
}

func TestATemplateSeesThePendingChangeOfAFollowUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startFollowUps(t, `try work CHANGED; task "template" "t" {; path = "/root/seen"; source = "t.tmpl"; vars = { c = task.conf }; }`, "")
		s.write("t.tmpl", "changed: ${c.changed}")
		s.applyAfresh(false)
		s.shell(s.hosts[1], "rm /root/broken")
		require.Equal(t, "|work|", s.applyAfresh(true))
		require.Equal(t, "changed: true", s.shell(s.hosts[1], "cat /root/seen"))
	})
}

func TestAFollowUpThatIsLeftOutDoesNotRepeatItsBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startFollowUps(t, `block "b" {; CHANGED; log restart; log debug tags = ["never"]; }`, "")
		require.Equal(t, "restart|restart|restart", s.applyAfresh(true))
		require.Equal(t, "||", s.applyAfresh(true))
	})
}

func TestARepeatedBlockStaysPendingUntilItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startFollowUps(t, `block "b" {; CHANGED; log stop; try work; always {; task "command" "start" { run = "test ! -e /root/stuck" }; }; }`, "")
		s.applyAfresh(false)
		s.shell(s.hosts[1], "mv /root/broken /root/stuck")
		require.Equal(t, "|stop work|", s.applyAfresh(false))
		s.shell(s.hosts[1], "rm /root/stuck")
		require.Equal(t, "|stop work|", s.applyAfresh(true))
		require.Equal(t, "||", s.applyAfresh(true))
	})
}

func TestAPendingFollowUpMovesWithItsListItem(t *testing.T) {
	const (
		file   = `task "file" "f" {; for_each = local.all; path = "/root/f-${each.value}"; content = "x"; }; `
		reload = `task "command" "reload" {; run = "test ! -e /root/$I && echo $I >>/root/log"; `
		part   = `runbook "part" {; hosts = group.web; argument "name" {}; task "file" "f" {; path = "/root/f-${arg.name}"; content = "x"; }; ` +
			reload + `when = task.f.changed; env = { I = arg.name }; }; }`
	)
	for name, steps := range map[string]string{
		"same list":      file + reload + `for_each = local.all; when = task.f.items[each.key].changed; env = { I = each.value }; }`,
		"results":        file + reload + `for_each = task.f.items; when = each.value.changed; env = { I = local.all[each.key] }; }`,
		"filtered":       file + reload + `for_each = [for i, v in local.all : v if task.f.items[i].changed]; env = { I = each.value }; }`,
		"called runbook": `task "part" "u" {; for_each = local.all; name = each.value; }`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := startFollowUps(t, steps, `locals { all = ["first", "broken"] }; `+part)
				require.Equal(t, "first broken|first|first broken", s.applyAfresh(false))
				text, err := os.ReadFile(s.path("site.hcl"))
				require.NoError(t, err)
				s.write("site.hcl", strings.Replace(string(text), `"first", `, "", 1))
				s.shell(s.hosts[1], "rm /root/broken")
				require.Equal(t, "|broken|", s.applyAfresh(true))
			})
		})
	}
}

func TestAFollowUpWithoutItsOutputAdvisesAResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startFollowUps(t, `task "command" "key" {; run = "touch /root/key"; creates = "/root/key"; }; `+
			`try work when = task.key.changed, env = { K = task.key.stdout }`, "")
		state := t.TempDir()
		require.NotZero(t, s.pxrun(state, s.apply...).exit)
		s.takeLogs()
		s.shell(s.hosts[1], "rm /root/broken")
		require.NotZero(t, s.pxrun(t.TempDir(), s.apply...).exit, "another controller")
		advice := regexp.MustCompile("run `pxrun resume (\\w+)`\\.").FindStringSubmatch(s.log.String())
		require.NotNil(t, advice)
		require.Zero(t, s.pxrun(state, "resume", advice[1], "--auto-approve").exit)
		require.Equal(t, "|work|", s.takeLogs())
	})
}
