package night_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

// marking adds a runbook that leaves a file on each host. attributes are those of its rolling block.
func (n *night) marking(name, attributes string) {
	n.site += fmt.Sprintf(`runbook %[1]q {
  rolling "each" {
    over = [host.web1, host.web2]
    %[2]s
    task "file" "mark" {
      path    = "/root/%[1]s"
      content = %[1]q
    }
  }
}
`, name, attributes)
}

// marks shows which of the runbooks a and b have been on web1 and web2.
func (n *night) marks() string {
	return n.file("web1", "/root/a") + n.file("web1", "/root/b") + "," + n.file("web2", "/root/a") + n.file("web2", "/root/b")
}

func (c *controller) start(args ...string) { c.Processes.Go(func() { c.run(args...) }) }

func (c *controller) script(text string) string {
	file := filepath.Join(filepath.Dir(c.site), "script.lua")
	require.NoError(c.n.t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// asked waits for the next message, which must be a question.
func (n *night) asked(pattern string) {
	n.t.Helper()
	n.until(func() bool { return len(n.subjects("pager")) > 0 })
	n.received("pager", "is waiting: an approval is "+pattern)
}

func (n *night) reject() {
	n.t.Helper()
	n.laptop("dee").must("approve", "--reject")
	n.pass(15 * time.Second)
	n.received("pager", "^.*rejected by dee.*resume to request approval again")
}

func TestARejectionBindsEveryWayOfRunningTheRunbookFromAnotherMachine(t *testing.T) {
	apply := func(name string) func(*controller) {
		return func(c *controller) { c.start("apply", name, "--auto-approve") }
	}
	script := func(c *controller) { c.start("run", c.script(`task("a", {})`), "--auto-approve") }
	renamed := func(c *controller) { apply("a")(c.rewrite(`rolling "each"`, `rolling "hosts"`)) }
	limited := func(c *controller) {
		c.must("apply", "a", "--auto-approve", "--limit", "web1")
		apply("a")(c)
	}
	for name, ways := range map[string][2]func(*controller){
		"again": {apply("a"), apply("a")}, "as a task": {apply("a"), apply("weekly")}, "after a task": {apply("weekly"), apply("a")},
		"from Lua": {apply("a"), script}, "after Lua": {script, apply("a")}, "renamed": {apply("a"), renamed},
		"after a limited run": {apply("a"), limited},
	} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.plainHosts()
				n.marking("a", `pause = "after_first"`)
				n.site += "runbook \"weekly\" {\n task \"a\" \"all\" {}\n}\n"
				ways[0](n.laptop("ann"))
				n.asked("needed before web2")
				n.reject()
				ways[1](n.laptop("bob"))
				n.asked("needed before web1, web2; approving overrides the rejection by dee")
				require.Equal(t, "a,", n.marks())
				n.laptop("dee").must("approve")
				n.until(func() bool { return n.marks() == "a,a" })
			})
		})
	}
}

func TestARejectionBindsAScriptThatTriesAgainButNoOtherRunbook(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.marking("a", `pause = "after_first"`)
		n.marking("b", `pause = "after_first"`)
		ann, dee := n.laptop("ann"), n.laptop("dee")
		ann.start("run", ann.script(`pcall(task, "a", {}) pcall(task, "a", {}) task("b", {})`), "--auto-approve")
		n.asked("needed before web2")
		dee.must("approve", "--reject")
		n.asked("needed before web1, web2; approving overrides the rejection by dee")
		dee.must("approve", "--reject")
		n.asked("needed before web2\n")
		require.Equal(t, "ab,", n.marks())
	})
}

func TestARejectionBindsTheResumeOfAnOlderRun(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes()
		n.site = strings.NewReplacer("over =", "pause = \"after_first\"\n over =", "sleep 50", "test ! -e /root/bad").Replace(n.site)
		n.nightly("visit")
		files, ann := n.labs[0].Machine("pve2").FS, n.server("ann")
		require.NoError(t, files.WriteFile("/root/bad", nil, 0o600))
		n.asked("needed before pve2, pve3")
		n.laptop("dee").must("approve")
		run := n.ends("nightly", "failed").Run
		n.received("pager", "failed at pve2")
		require.NoError(t, files.Remove("/root/bad"))

		n.laptop("bob").start("apply", "visit", "--auto-approve")
		n.asked("needed before pve2, pve3")
		n.reject()
		ann.start("resume", run, "--auto-approve")
		n.asked("needed before pve3; approving overrides the rejection by dee")
		require.Empty(t, n.file("pve3", "/root/visits"))
	})
}

func TestTwoRunbooksOfARunHaveTheirOwnTermsAfterATakeover(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.marking("a", "")
		n.marking("b", `pause = "before_node"`)
		n.site += "runbook \"both\" {\n task \"a\" \"first\" {}\n task \"b\" \"second\" {}\n}\n"
		n.nightly("both")
		ann, dee := n.server("ann"), n.laptop("dee")
		n.asked("needed before web1")
		require.Contains(t, dee.must("schedule", "list"), "which is waiting: an approval is needed before web1")
		ann.kill()
		n.pass(3 * time.Minute)
		code, out := dee.run("approve")
		require.NotZero(t, code)
		require.Contains(t, out, "was interrupted while it waited")

		n.server("bob") // it has never seen the firing
		n.pass(3 * time.Minute)
		n.received("chat", "taken over")
		require.Equal(t, "a,a", n.marks())
		dee.must("approve")
		n.asked("needed before web2")
		require.Equal(t, "ab,a", n.marks())
	})
}

func TestANewControllerThatLooksForADeadRunStartsNoPastFiring(t *testing.T) {
	at(t, "2027-01-10 03:00", func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", `window = "4h"`)
		ann := n.server("ann")
		n.pass(time.Minute)
		before := ann.Connections()
		require.NotZero(t, before)
		n.pass(5 * time.Minute)
		require.Equal(t, before, ann.Connections())
		require.Equal(t, ",", n.visits())
		n.received("pager")
	})
}

func TestScenarioAFailedHookBetweenNodesHoldsTheNextFiringBack(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes("release")
		n.site += `hook "rolling_upgrade" "between_nodes" {
  task "command" "well" { run = "test ! -e /root/bad" }
}
`
		n.schedule("nightly", "rolling_upgrade", "0,7,10 2 * * *", `arguments = { bring_home = "moved", soak = "10s" }`)
		files := n.labs[0].Machine("pve1").FS
		require.NoError(t, files.WriteFile("/root/bad", nil, 0o600))
		n.server("ann")
		n.ends("nightly", "failed", "failed")
		n.upgraded("pve1")
		require.NoError(t, files.Remove("/root/bad"))
		n.ends("nightly", "failed", "failed", "changed")
		n.upgraded(n.hosts...)
	})
}

func TestASuccessorThatCannotKeepTheRecordSaysSoAtTheEndOfTheWindow(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", `window = "5m"`)
		ann := n.server("ann")
		n.untilVisits("(,")
		ann.kill()
		require.NoError(t, os.WriteFile(filepath.Join(n.server("bob").state, "runs"), nil, 0o600))
		n.pass(9 * time.Minute)
		n.received("pager", `is late\n.*bob@\S+ cannot read the record`)
	})
}

func TestScenarioAnUpgradeByHandInMidRunSendsAMessage(t *testing.T) {
	for _, node := range []string{"pve1", "pve2"} { // the first is done by then, the other is still to come
		t.Run(node, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.threeNodes("release")
				n.nightly("rolling_upgrade", `arguments = { soak = "0s" }`)
				ann := n.server("ann")
				n.until(func() bool { return n.drained("pve3") })
				n.pass(40 * time.Second) // the guests have moved: libc restarts services
				require.NoError(t, n.labs[0].AddUpdates(nil, "libc"))
				ann.Processes.Go(func() {
					n.labs[0].Machine(node).Shell(t.Context(), "apt-get update && apt-get -y install libc6", machine.Proc{})
				})
				n.ends("nightly", "changed")
				n.received("pager", `package versions differ\n(?s:.*)now differ in .*libc6.*; \S+ on `+node+`\)`)
			})
		})
	}
}

func TestScenarioAHoldInMidRunSendsAMessage(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes("release", "libc")
		n.nightly("rolling_upgrade", `arguments = { soak = "0s" }`)
		n.server("ann")
		n.until(func() bool { return n.drained("pve1") })
		n.labs[0].Machine("pve2").Shell(t.Context(), "apt-mark hold libc6", machine.Proc{})
		n.ends("nightly", "changed")
		n.received("pager", "package versions differ\n(?s:.*)pve2 did not get .*libc6")
	})
}
