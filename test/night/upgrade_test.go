package night_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// upgradeNightly schedules the rolling upgrade of three nodes with guests.
func (n *night) upgradeNightly(lines ...string) {
	n.threeNodes("release")
	n.nightly("rolling_upgrade", append(lines, `arguments = { bring_home = "moved", soak = "10s" }`)...)
}

func (n *night) drained(node string) bool { return n.file(node, "/var/lib/pxrun/rolling.json") != "" }

// upgraded checks that exactly these nodes are upgraded, that none is out of service, and that all guests run at home.
func (n *night) upgraded(nodes ...string) {
	n.t.Helper()
	for i, node := range n.hosts {
		require.Equal(n.t, slices.Contains(nodes, node), !n.hasManager(node, "9.1.8"), node)
		require.False(n.t, n.drained(node), node)
		require.Equal(n.t, []string{node}, n.labs[0].Guests().Where(101+i))
	}
}

// phases of a node's turn, in their order.
var phases = []string{"drain", "install", "reboot", "verify", "release"}

// untilPhase lets time pass until the turn of pve1 is in a phase.
func (n *night) untilPhase(phase string) {
	n.t.Helper()
	l := n.labs[0]
	n.fault(lab.Fault{Kind: "slow", Target: "pve1", Value: "10s", Phase: "apt:unpack"})
	reached := []func() bool{
		func() bool { return n.drained("pve1") },
		func() bool { return l.Faults()[0].Hits > 0 },
		func() bool { return !l.Machine("pve1").Up() },
		l.Machine("pve1").Up,
		func() bool {
			return strings.Contains(n.file("pve2", "/etc/pve/nodes/pve2/qemu-server/101.conf")+n.file("pve2", "/etc/pve/nodes/pve3/qemu-server/101.conf"), "lock: migrate")
		},
	}
	for _, is := range reached[:slices.Index(phases, phase)+1] {
		n.until(is)
	}
}

// untilInside delays a program on pve1 at the point that a fault selects, and lets time pass until the middle of that delay.
func (n *night) untilInside(point lab.Fault) {
	n.t.Helper()
	point.Kind, point.Target, point.Value = "slow", "pve1", "4s"
	index := len(n.labs[0].Faults())
	n.fault(point)
	n.until(func() bool { return n.labs[0].Faults()[index].Hits > 0 })
	n.pass(time.Second)
}

func TestScenarioThreeControllersUpgradeOnceAndNobodyIsWokenForAGoodNight(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.upgradeNightly(`window = "4h"`)
		n.servers("ann", "bob", "cy")
		require.Zero(t, n.ends("nightly", "changed").Takeovers)
		n.upgraded(n.hosts...)
		require.Equal(t, 1, strings.Count(n.laptop("dee").must("runs"), "rolling_upgrade"))
		n.received("pager")
		n.received("chat")
	})
}

func TestScenarioAnotherControllerTakesOverWithinThreeMinutesAndFinishes(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.upgradeNightly(`window = "4h"`)
		n.servers("ann", "bob", "cy")
		n.untilPhase("install")
		run := n.entry("nightly").Claim.Run
		n.runner().kill()
		require.Less(t, n.until(func() bool { return !n.labs[0].Machine("pve1").Up() }), 3*time.Minute, "until the next change")
		o := n.ends("nightly", "changed")
		require.Equal(t, run, o.Run)
		require.Equal(t, 1, o.Takeovers)
		n.upgraded(n.hosts...)
		n.received("pager")
		n.received("chat", "taken over")
	})
}

func TestScenarioAColleagueResumesInTheMorning(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.upgradeNightly(`window = "1h"`)
		ann := n.server("ann")
		n.untilPhase("reboot")
		ann = ann.kill()
		n.skipTo("2027-01-10 05:00")
		n.laptop("bob").must("resume", "--auto-approve")
		n.upgraded(n.hosts...)
		ann.timer = true
		n.ends("nightly", "changed")
	})
}

func TestScenarioATakeoverAfterTheWindowFinishesTheNodeAndBeginsNoOther(t *testing.T) {
	for _, phase := range phases {
		t.Run(phase, func(t *testing.T) {
			at(t, sunday, func(_ *testing.T, n *night) {
				n.upgradeNightly(`window = "20m"`)
				n.servers("ann", "bob")
				n.untilPhase(phase)
				n.runner().kill()
				n.skipTo("2027-01-10 02:21")
				n.ends("nightly", "deferred")
				n.upgraded("pve1")
				n.received("pager", "pxrun resume")
			})
		})
	}
}

func TestScenarioAControllerThatReturnsAfterATakeoverBeginsNothingMore(t *testing.T) {
	for phase, away := range map[string]time.Duration{
		"drain": 150 * time.Second, "migration": 150 * time.Second, "install": 9 * time.Minute, "reboot": 3 * time.Minute,
	} {
		t.Run(phase, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.upgradeNightly(`window = "4h"`)
				n.servers("ann", "bob")
				switch phase {
				case "drain":
					n.untilInside(lab.Fault{Match: `^mv .*/rolling\.json$`})
				case "migration": // the controller waits for the job, and learns of the takeover when it returns
					n.untilInside(lab.Fault{Phase: "migrate:locked"})
				default:
					n.untilPhase(phase)
				}
				first := n.runner()
				first.Cut(subnet)
				n.pass(away)
				first.Reconnect()
				o := n.ends("nightly", "changed")
				require.NotContains(t, o.Controller, first.user+"@")
				n.upgraded(n.hosts...)
				const takesDown = ` \| (- vm .*: pve[23] →|restart: pve[23]:)`
				since := n.log.String()[strings.Index(n.log.String(), "was taken over"):]
				require.Regexp(t, takesDown, since)
				require.NotRegexp(t, first.user+takesDown, since)
				require.Contains(t, first.must("runs"), "changed")
				if phase == "drain" { // its run fails at once, when it cannot know that another controller will go on
					n.received("pager", "connection lost")
				}
				n.received("pager")
			})
		})
	}
}

func TestANightWithoutChangesSendsNothing(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes()
		n.nightly("rolling_upgrade")
		n.server("ann")
		n.until(func() bool { return len(n.entry("nightly").History) > 0 })
		require.True(t, n.entry("nightly").History[0].Succeeded())
		n.received("pager")
		n.received("chat")
	})
}

func TestScenarioAKeptConfigurationFileSendsAMessageAlsoAfterATakeover(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.upgradeNightly()
		n.fault(lab.Fault{Kind: "conffile", Target: "pve1"})
		n.servers("ann", "bob")
		n.until(func() bool { return n.drained("pve2") })
		n.runner().kill()
		n.ends("nightly", "changed")
		n.received("pager", "/etc/vzdump.conf")
	})
}

func TestScenarioARebootThatIsStillDueSendsAMessage(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes("kernel")
		n.nightly("rolling_upgrade", `arguments = { reboot = "never", soak = "0s" }`)
		n.server("ann")
		n.ends("nightly", "changed")
		n.received("pager", "^.*(reboot|restart)")
	})
}

// The name of a subtest is its seed.
func TestAnUpgradeSurvivesRandomDeaths(t *testing.T) {
	if testing.Short() {
		t.Skip("many whole upgrades")
	}
	for seed := range uint64(16) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				random := rand.New(rand.NewPCG(seed, 0))
				n.upgradeNightly(`window = "4h"`)
				n.servers("ann", "bob", "cy")
				for deaths := range 3 {
					require.Less(t, n.until(func() bool {
						e := n.entry("nightly")
						return len(e.History) > 0 || e.Claim != nil && e.Claim.Takeovers == deaths
					}), 3*time.Minute)
					n.pass(time.Duration(random.IntN(150)) * time.Second)
					if n.entry("nightly").Claim != nil {
						n.runner().kill().timer = true
					}
				}
				n.ends("nightly", "changed")
				n.upgraded(n.hosts...)
				n.received("pager")
			})
		})
	}
}

// The successor's edited site makes a review due, while no run has the lease.
func TestARebootDuringAHandoverIsNoObstacle(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.upgradeNightly(`window = "4h"`)
		ann, bob := n.server("ann"), n.laptop("bob")
		n.until(func() bool { return !n.labs[0].Machine("pve1").Up() })
		ann.timer = false
		ann.Signal(syscall.SIGTERM)
		n.step()
		require.False(t, n.labs[0].Machine("pve1").Up())
		require.NoError(t, os.WriteFile(bob.site, []byte(strings.Replace(n.site, `"10s"`, `"11s"`, 1)), 0o600))
		bob.startTimer()
		n.ends("nightly", "changed")
		n.received("pager")
	})
}
