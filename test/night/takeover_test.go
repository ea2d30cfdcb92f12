package night_test

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestTwoMinutesAfterAKillNothingSaysRunningAndTheNextFiringIsNotBlocked(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", `window = "4h"`)
		ann, bob := n.server("ann"), n.laptop("bob")
		n.untilVisits("(,")
		views := [][]string{{"runs"}, {"schedule", "list"}}
		for _, view := range views {
			require.Contains(t, bob.must(view...), "running")
		}
		ann = ann.kill()
		n.pass(2 * time.Minute)
		for _, view := range views {
			require.NotContains(t, ann.must(view...)+bob.must(view...), "running")
		}
		n.skipTo("2027-01-11 02:00")
		ann.timer = true
		n.ends("nightly", "interrupted", "changed")
		require.Equal(t, "((),()", n.visits())
	})
}

func TestAControllerThatDiesBeforeItsFirstChangeIsReplaced(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes()
		n.site += "runbook \"slow\" {\n cluster = cluster.pve\n task \"command\" \"mark\" {\n run = \"echo -n x >>/root/visits\"\n unless = \"sleep 5; test -e /root/visits\"\n}\n}\n"
		n.nightly("slow")
		n.servers("ann", "bob", "cy")
		n.until(func() bool { return n.entry("nightly").Claim != nil })
		require.Empty(t, n.entry("nightly").Claim.Run)
		n.runner().kill()
		require.Equal(t, 1, n.ends("nightly", "changed").Takeovers)
		require.Equal(t, "x,x,x", n.visits())
		n.received("pager")
	})
}

func TestATakeoverDoesNotRepeatCommandsOnFinishedHosts(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes()
		n.nightly("visit")
		n.servers("ann", "bob")
		n.untilVisits("(),(,")
		n.runner().kill()
		n.ends("nightly", "changed")
		require.Equal(t, "(),(),()", n.visits())
	})
}

func TestATakeoverAfterTheWindowFinishesOnlyTheHostThatWasBegun(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes()
		n.nightly("visit", `window = "2m"`)
		n.servers("ann", "bob")
		n.untilVisits("(),(,")
		n.runner().kill()
		n.ends("nightly", "deferred")
		require.Equal(t, "(),(),", n.visits())
	})
}

func TestATakeoverAfterTheWindowBeginsNoSecondBlock(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.site += "runbook \"twice\" {\n"
		for _, name := range []string{"a", "b"} {
			n.site += fmt.Sprintf("rolling %[1]q {\n over = [host.web1]\n task \"command\" \"mark_%[1]s\" { run = \"echo -n %[1]s >>/root/visits; sleep 9\" }\n}\n", name)
		}
		n.site += "}\n"
		n.nightly("twice", `window = "1m"`)
		n.servers("ann", "bob")
		n.untilVisits("a,")
		n.runner().kill()
		n.ends("nightly", "deferred")
		require.Equal(t, "a,", n.visits())
	})
}

func TestATakeoverFinishesAHostAfterTheRunbooksOwnHours(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.site = strings.Replace(n.site, "over =", "window = \"02:00-02:01 "+zone+"\"\n over =", 1)
		n.nightly("visit")
		n.servers("ann", "bob")
		n.untilVisits("(,")
		n.runner().kill()
		n.ends("nightly", "deferred")
		require.Equal(t, "(),", n.visits())
	})
}

func TestASingleControllerResumesItsRunAfterARestart(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit")
		ann := n.server("ann")
		n.untilVisits("(,")
		ann.kill().timer = true
		n.ends("nightly", "changed")
		require.Equal(t, "(),()", n.visits())
		n.received("pager")
	})
}

func TestADeadRunIsLeftToAPersonByDay(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", `window = "4h"`)
		n.servers("ann", "bob", "cy")
		n.untilVisits("(,")
		n.runner().kill()
		n.skipTo("2027-01-10 09:00")
		o := n.ends("nightly", "interrupted")
		require.Equal(t, "(,", n.visits())
		n.received("pager", `^.*resume it\n.*pxrun resume `+o.Run+` -i /`)
		n.laptop("dee").must("resume", o.Run, "--auto-approve")
		require.Equal(t, "(),()", n.visits())
	})
}

func TestOnlyAPersonsCancelIsFinal(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit")
		n.servers("ann", "bob")
		n.untilVisits("(,")
		n.runner().must("runs", "cancel")
		n.ends("nightly", "cancelled")
		require.Equal(t, "(,", n.visits())
		n.received("pager", "pxrun resume")
	})
}

func TestAControllerThatShutsDownHandsOverByTheNextTick(t *testing.T) {
	for name, stop := range map[string]func(*controller){
		"SIGTERM":   func(c *controller) { c.Signal(syscall.SIGTERM) },
		"SIGINT":    func(c *controller) { c.Signal(os.Interrupt) },
		"hand-over": func(c *controller) { c.must("runs", "hand-over") },
	} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.plainHosts()
				n.nightly("visit")
				n.servers("ann", "bob")
				n.untilVisits("(,")
				first := n.runner()
				first.timer = false
				stop(first)
				n.pass(55 * time.Second) // the command under way ends
				first.kill()
				require.Less(t, n.until(func() bool { return n.visits() != "(," }), time.Minute)
				require.Equal(t, 1, n.ends("nightly", "changed").Takeovers)
				n.received("pager")
				n.received("chat", "shut down during visit")
			})
		})
	}
}

func TestATakeoverDoesOnlyWhatWasApproved(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit")
		ann := n.server("ann")
		n.untilVisits("(,")
		bob := n.server("bob")
		require.NoError(t, os.WriteFile(bob.site, []byte(strings.Replace(n.site, "echo -n ')'", "echo -n '!'", 1)), 0o600))
		ann.kill()
		n.ends("nightly", "interrupted")
		n.received("pager", `could not be resumed: changed since run \w+ was approved: runbook.visit`)

		code, out := bob.run("resume", "--auto-approve")
		require.Equal(t, 6, code, out)
		require.Equal(t, "(,", n.visits())
		require.Contains(t, bob.must("resume", "--auto-approve", "--accept-changes"), "runbook.visit")
		require.Equal(t, "(!,(!", n.visits())
	})
}

func TestARunIsNotForgottenWhenItsScheduleIsEditedMeanwhile(t *testing.T) {
	for edit, status := range map[string]string{`"0 3 * * *"`: "changed", "\"0 2 * * *\"\n enabled = false": "interrupted"} {
		t.Run(status, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.plainHosts()
				n.nightly("visit")
				ann := n.server("ann")
				n.untilVisits("(,")
				n.pass(10 * time.Second)
				ann = ann.kill()
				n.pass(2 * time.Minute)
				require.NoError(t, os.WriteFile(ann.site, []byte(strings.Replace(n.site, `"0 2 * * *"`, edit, 1)), 0o600))
				ann.timer = true
				n.ends("nightly", status)
			})
		})
	}
}

func TestARejectionBindsTheNextFiringOnAnotherController(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes()
		n.site = strings.Replace(n.site, "over =", "pause = \"after_first\"\n over =", 1)
		n.schedule("nightly", "visit", "0,10 2 * * *")
		ann, dee := n.server("ann"), n.laptop("dee")
		n.until(func() bool { return len(n.subjects("pager")) > 0 })
		n.received("pager", "needed before pve2, pve3")
		dee.must("approve", "--reject")
		n.ends("nightly", "failed")
		n.received("pager", "rejected by dee")

		ann.kill()
		n.server("bob")
		n.until(func() bool { return len(n.subjects("pager")) > 0 })
		n.received("pager", "needed before pve1, pve2, pve3; approving overrides the rejection by dee")
		require.Equal(t, "(),,", n.visits())
		dee.must("approve")
		n.ends("nightly", "failed", "changed")
	})
}

func TestALiveRunIsNotTakenOverBecauseItsOnlyNodeWasRestarted(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("pve", 1)
		n.site += `runbook "restart" {
  cluster = cluster.pve
  task "reboot" "node" { mode = "always" }
  task "command" "work" { run = "sleep 50" }
}
`
		n.fault(lab.Fault{Kind: "slow", Target: "pve1", Phase: "boot:start", Value: "3m"})
		n.nightly("restart")
		n.servers("ann", "bob")
		n.pass(2 * time.Minute)
		first := n.runner()
		first.Cut(subnet)
		n.skipTo("2027-01-10 02:05")
		n.pass(3 * time.Second) // the standby reaches the node first
		first.Reconnect()
		require.Zero(t, n.ends("nightly", "changed").Takeovers)
		n.received("pager")
	})
}

// outdated adds a controller whose copy of the site has the runbook visit under another name.
func (n *night) outdated(user string) {
	c := n.laptop(user)
	require.NoError(n.t, os.WriteFile(c.site, []byte(strings.ReplaceAll(n.site, "visit", "tour")), 0o600))
	c.startTimer()
}

func TestAControllerThatCannotResumeLetsAnotherTry(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit")
		ann := n.server("ann")
		n.untilVisits("(,")
		n.outdated("bob")
		ann = ann.kill()
		n.until(func() bool { return n.entry("nightly").Claim.Failure != "" })
		ann.timer = true
		require.Equal(t, 2, n.ends("nightly", "changed").Takeovers)
		n.received("pager", "differs between controllers")
	})
}

func TestWhenNoControllerCanResumeTheMessageSaysWhy(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit")
		ann := n.server("ann")
		n.untilVisits("(,")
		n.outdated("bob")
		ann.kill()
		n.ends("nightly", "interrupted")
		n.received("pager", "differs between controllers", `could not be resumed: Unknown runbook.*"visit".*pxrun resume`)
	})
}
