package night_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// rewrite changes the site of one controller.
func (c *controller) rewrite(old, replacement string) *controller {
	text, err := os.ReadFile(c.site)
	require.NoError(c.n.t, err)
	require.Contains(c.n.t, string(text), old)
	require.NoError(c.n.t, os.WriteFile(c.site, []byte(strings.ReplaceAll(string(text), old, replacement)), 0o600))
	return c
}

// tickFor ticks each minute, also if that fails.
func (c *controller) tickFor(d time.Duration) {
	for range d / time.Minute {
		c.n.pass(time.Minute)
		c.run("schedule", "tick")
	}
	c.n.pass(5 * time.Second)
}

func TestEveryWayInWhichAFiringIsLostIsToldOnceByTheEndOfItsWindow(t *testing.T) {
	fillDisk := func(c *controller) { // no file can be made below a file, not even by root
		for _, name := range []string{"schedules", "outbox"} {
			require.NoError(c.n.t, os.RemoveAll(filepath.Join(c.state, name)))
			require.NoError(c.n.t, os.WriteFile(filepath.Join(c.state, name), nil, 0o600))
		}
	}
	loseSecret := func(c *controller) {
		c.rewrite(`user = "root"`, "user = \"root\"\n password = secret.gone").rewrite(`secret "chat"`, "secret \"gone\" { env = \"GONE\" }\nsecret \"chat\"")
	}
	cut := func(c *controller) { c.Cut(subnet) }
	for name, tt := range map[string]struct {
		spoil        []func(*controller)
		quietMinutes int
		missed       string
		want         string
	}{
		"full disk":             {[]func(*controller){fillDisk}, 5, "skip", `was missed.*\n.*ann@\S+ cannot start the run: .*not a directory`},
		"full disk, caught up":  {[]func(*controller){fillDisk}, 5, "run", `is late\n.*cannot start the run`},
		"full disk, no cluster": {[]func(*controller){fillDisk, cut}, 5, "skip", `(?s)may have been missed.*not a directory`},
		"unreadable secret":     {[]func(*controller){loseSecret}, 3, "skip", `(?s)may have been missed.*"gone" cannot be read`},
		"no cluster, caught up": {[]func(*controller){cut}, 3, "run", `(?s)may have been missed.*unreachable`},
	} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.plainHosts()
				n.nightly("visit", `window = "5m"`, fmt.Sprintf("missed = %q", tt.missed))
				ann := n.server("ann")
				ann.timer = false
				for _, spoil := range tt.spoil {
					spoil(ann)
				}
				ann.tickFor(time.Duration(tt.quietMinutes) * time.Minute)
				n.received("pager")
				ann.tickFor(2 * time.Minute)
				n.received("pager", tt.want)
				ann.tickFor(12 * time.Minute)
				n.received("pager")
				require.Equal(t, ",", n.visits())
			})
		})
	}
}

func TestTheListShowsAFiringThatNoControllerCameFor(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", `window = "1h"`)
		ann, bob := n.server("ann"), n.laptop("bob")
		n.ends("nightly", "changed")
		ann.timer = false
		for _, step := range [][2]string{
			{"2027-01-11 02:02", "now   idle"}, {"2027-01-11 02:30", "01-11 02:00 CET has not started"}, {"2027-03-02 09:00", "03-02 02:00 CET has no result"},
		} {
			n.skipTo(step[0])
			require.Contains(t, bob.must("schedule", "list"), step[1])
		}
		require.Contains(t, bob.rewrite("0 2 *", "0 4 *").must("schedule", "list"), "now   idle", "a retimed schedule has no past firings")
	})
}

func TestAFiringThatAPersonResumedCountsAsItEndedOnEveryMachine(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.failing()
		n.nightly("failing")
		n.schedule("second", "visit", "0 4 * * *", "after {\n schedule = schedule.nightly\n same_versions = false\n}")
		ann := n.server("ann")
		run := n.ends("nightly", "failed").Run
		require.NoError(t, n.labs[0].Machine("web1").FS.WriteFile("/root/mended", nil, 0o600))
		n.laptop("bob").must("resume", run, "--auto-approve")
		list := n.laptop("cy").must("schedule", "list")
		require.Contains(t, list, "02:00 CET: changed, resumed by bob@")
		require.Equal(t, list, ann.must("schedule", "list"))
		n.skipTo("2027-01-10 04:00")
		n.ends("second", "changed")
		n.ends("nightly", "changed")
	})
}

func TestScenarioEveryMachineAndThePagerKnowOfANodeThatDidNotComeBack(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes("release")
		n.nightly("rolling_upgrade", `arguments = { return_within = "1m" }`)
		n.fault(lab.Fault{Kind: "kernel-hang", Target: "pve1"})
		ann := n.server("ann")
		ann.setMute(true)
		run := n.ends("nightly", "failed").Run
		for _, c := range []*controller{ann, n.laptop("bob")} {
			_, out := c.run("status")
			require.Contains(t, out, "(run "+run+")", c.user)
			require.Contains(t, out, "have not been delivered: 1", c.user)
		}
		ann.setMute(false)
		n.pass(3 * time.Minute)
		n.received("pager", `^.*failed at pve1: node down: pve1;`)
	})
}

func TestOneWrongClockStopsNothing(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes()
		n.nightly("visit")
		n.fault(lab.Fault{Kind: "skew", Target: "pve1", Value: "10m"})
		require.Contains(t, n.laptop("ann").must("schedule", "pause", "nightly"), "paused by ann@")
	})
}

func TestAFiringWaitsForAColleaguesRunWithinItsWindow(t *testing.T) {
	for name, tt := range map[string]struct {
		cluster          bool
		window, outcome  string
		visits, pagerGot string
	}{
		"cluster":          {true, "1h", "changed", "()(),()(),()()", ""},
		"hosts":            {false, "1h", "changed", "()(),()()", ""},
		"window too short": {true, "1m", "left out", "(),(),()", `left out.*\n.*of bob@\S+ \(visit\) has the lease`},
	} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				if tt.cluster {
					n.threeNodes()
				} else {
					n.plainHosts()
				}
				n.nightly("visit", fmt.Sprintf("window = %q", tt.window))
				ann, bob := n.server("ann"), n.laptop("bob")
				n.skipTo("2027-01-10 02:00")
				bob.Processes.Go(func() { bob.run("apply", "visit", "--auto-approve") })
				n.pass(30 * time.Second)
				require.Contains(t, ann.must("schedule", "list"), "has not started: run ")
				n.ends("nightly", tt.outcome)
				n.untilVisits(tt.visits)
				if tt.pagerGot != "" {
					n.received("pager", tt.pagerGot)
				}
				n.received("pager")
			})
		})
	}
}

func TestAnApprovalIsAskedAnewWhenTheScheduleDoesSomethingElse(t *testing.T) {
	at(t, askedAt, func(t *testing.T, n *night) {
		n.plainHosts()
		n.failing()
		n.nightly("visit", `window = "3m"`, askEarly)
		ann, bob := n.server("ann"), n.laptop("bob")
		n.pass(time.Minute)
		bob.must("schedule", "approve", "nightly")
		ann.rewrite("runbook.visit", "runbook.failing")
		n.pass(2 * time.Minute)
		n.received("chat", "approval\nvisit is due", "approval\nfailing is due")
		code, out := bob.run("schedule", "approve", "nightly")
		require.Equal(t, 6, code, out)
		n.skipTo(sunday)
		n.ends("nightly", "skipped")
		require.Equal(t, ",", n.visits())
	})
}

func TestAControllerWithOtherFilesKeepsToTheAnswerAndIsReported(t *testing.T) {
	for answer, outcome := range map[string]string{"--reject": "skipped", "--reject=false": "missed"} {
		t.Run(outcome, func(t *testing.T) {
			at(t, askedAt, func(t *testing.T, n *night) {
				n.plainHosts()
				n.failing()
				n.nightly("visit", `window = "3m"`, askEarly)
				ann := n.server("ann")
				bob := n.laptop("bob").rewrite(askEarly, "").rewrite("runbook.visit", "runbook.failing")
				bob.timer = true
				n.pass(time.Minute)
				ann.must("schedule", "approve", "nightly", answer)
				ann.timer = false
				n.skipTo(sunday)
				n.ends("nightly", outcome)
				require.Equal(t, ",", n.visits())
				ann.timer = true
				n.pass(time.Minute)
				n.skipTo("2027-01-10 16:00")
				n.pass(time.Minute)
				require.Regexp(t, `(?s)have different definitions of this schedule.*bob@\S+ has failing`, ann.must("schedule", "list"))
				require.Contains(t, strings.Join(n.inbox["pager"], "\n"), "differs between controllers")
			})
		})
	}
}

func TestTheMonitorIsPingedOnceAtEachStartAndOutcome(t *testing.T) {
	for name, tt := range map[string]struct {
		runbook, more, outcome string
		want                   []string
	}{
		"success":  {"visit", "", "changed", []string{"^start", "^success\n.*changed"}},
		"failure":  {"failing", "", "failed", []string{"^start", "^failure\n.*failed"}},
		"blackout": {"visit", `blackout { dates = ["2027-01-10"] }`, "skipped", []string{"^success\n.*blackout"}},
	} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(_ *testing.T, n *night) {
				n.plainHosts()
				n.failing()
				n.site += "secret \"ping\" { env = \"PING_URL\" }\n"
				n.nightly(tt.runbook, "ping = secret.ping", tt.more)
				n.servers("ann", "bob")
				n.ends("nightly", tt.outcome)
				n.received("monitor", tt.want...)
			})
		})
	}
}

func TestAPingWhoseSecretIsGoneStopsNoRun(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.site += "secret \"ping\" { env = \"GONE\" }\n"
		n.nightly("visit", "ping = secret.ping")
		n.server("ann")
		n.ends("nightly", "changed")
		require.Contains(t, n.log.String(), "its monitoring service was not notified of the success")
	})
}

func TestAResumedRunOfStagingVouchesOnlyForThePackagesThatItLeft(t *testing.T) {
	for name, changedLater := range map[string]bool{"as it left them": false, "changed later": true} {
		t.Run(name, func(t *testing.T) {
			at(t, "2027-01-09 23:54", func(t *testing.T, n *night) {
				n.stagedWith("task \"upgrade\" \"all\" {}\ntask \"command\" \"try\" { run = \"test ! -e /root/broken\" }")
				files, bob := n.labOf("staging1").Machine("staging1").FS, n.laptop("bob")
				require.NoError(t, files.WriteFile("/root/broken", nil, 0o600))
				run := n.ends("staging", "failed").Run
				n.controllers[0].timer = false
				require.NoError(t, files.Remove("/root/broken"))
				bob.must("resume", run, "--auto-approve")
				n.skipTo("2027-01-10 12:00")
				if changedLater {
					require.NoError(t, n.labOf("staging1").AddUpdates(nil, "pve-manager=9.1.10"))
					bob.must("apply", "staging", "--auto-approve")
				}
				_, out := bob.run("schedule", "run", "prod", "--auto-approve")
				require.Equal(t, changedLater, n.hasManager("prod1", "9.1.8"), out)
			})
		})
	}
}

func TestStatusForgetsTemporaryChangesThatAnotherMachineHasReverted(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("pve", 3)
		n.site += `runbook "work" {
  cluster = cluster.pve
  rolling "one" {
    over = ["pve3"]
    task "drain" "out" {}
    task "command" "work" { run = "test -e /root/mended" }
    task "release" "back" {}
  }
}
`
		ann, bob := n.laptop("ann"), n.laptop("bob")
		ann.run("apply", "work", "--auto-approve")
		for _, c := range []*controller{ann, bob} {
			_, out := c.run("status")
			require.Contains(t, out, "Temporary changes", c.user)
		}
		require.NoError(t, n.labs[0].Machine("pve3").FS.WriteFile("/root/mended", nil, 0o600))
		n.laptop("cy").must("resume", "--auto-approve")
		for _, c := range []*controller{ann, bob, n.laptop("dee")} {
			require.NotContains(t, c.must("status"), "Temporary changes", c.user)
		}
	})
}
