package night_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

const waves = `
wave "first" {
  clusters = cluster.staging
  soak     = "6m"
}
wave "second" { clusters = ["east", "west"] }
wave "third" { clusters = "*" }
`

// fleet adds four clusters of one node, in three waves.
func (n *night) fleet(updates ...string) {
	for _, name := range []string{"staging", "east", "west", "last"} {
		n.cluster(name, 1, append(updates, "pve-manager=9.1.9")...)
	}
	n.site += waves + "runbook \"up\" {\n clusters = \"*\"\n task \"upgrade\" \"all\" {}\n}\n"
}

// weekly begins rounds on Sunday at 02:00 and 02:55. The later waves may begin every five minutes, and wait for one.
func (n *night) weekly(lines ...string) {
	n.schedule("weekly", "up", "0,55 2 * * SUN", append(lines, `later_waves = "*/5 * * * *"`, `window = "1m"`)...)
}

// having lists the nodes that have a version of pve-manager.
func (n *night) having(version string) (hosts []string) {
	for _, host := range n.hosts {
		if n.hasManager(host, version) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

func (n *night) publish(updates ...string) {
	for _, l := range n.labs {
		require.NoError(n.t, l.AddUpdates(nil, updates...))
	}
}

func (n *night) faultOn(f lab.Fault) (remove func()) {
	l := n.labOf(f.Target)
	id, err := l.AddFault(f)
	require.NoError(n.t, err)
	return func() { require.NoError(n.t, l.ClearFault(id)) }
}

func TestLaterWavesInstallWhatTheFirstHasSoaked(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.fleet()
		n.weekly()
		n.servers("ann", "bob")
		n.ends("weekly.staging", "changed")
		n.publish("pve-manager=9.1.10")
		n.pass(4 * time.Minute)
		require.Equal(t, []string{"staging1"}, n.having("9.1.9"))
		require.Contains(t, n.laptop("dee").must("schedule", "list", "weekly"), "wave first soaks until")
		n.until(func() bool { return n.hasManager("last1", "9.1.9") })
		require.Equal(t, n.hosts, n.having("9.1.9"))
		n.pass(11 * time.Minute)
		require.Len(t, n.entry("weekly.last").History, 3, "a run, and one line each for the waits before and after it")
		n.received("pager")
		n.received("chat")

		n.skipTo("2027-01-10 02:54")
		n.until(func() bool { return n.hasManager("last1", "9.1.10") })
		require.Equal(t, n.hosts, n.having("9.1.10"))
	})
}

func TestTheFirstWaveDoesNotRunAheadOfTheOthers(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.fleet()
		n.schedule("weekly", "up", "*/3 * * * *", `window = "1m"`)
		n.server("ann")
		n.until(func() bool { return n.hasManager("staging1", "9.1.9") })
		n.publish("pve-manager=9.1.10")
		n.until(func() bool { return n.hasManager("staging1", "9.1.10") })
		require.Equal(t, []string{"east1", "west1", "last1"}, n.having("9.1.9"))
	})
}

func TestEachClusterHasItsOwnNight(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.fleet()
		n.site = strings.ReplaceAll(n.site, "cluster \"last\" {", "cluster \"last\" {\n vars = { zone = \"Europe/London\" }")
		n.site += `schedule "weekly" {
		  runbook     = runbook.up
		  cron        = "sun 02:00"
		  later_waves = "02:10"
		  timezone    = try(cluster.vars.zone, "Europe/Berlin")
		  window      = "20m"
		}`
		n.server("ann")
		n.pass(25 * time.Minute)
		require.Equal(t, []string{"staging1", "east1", "west1"}, n.having("9.1.9"))
		n.skipTo("2027-01-10 03:09")
		n.ends("weekly.last", "changed")
	})
}

func TestTroubleHoldsTheLaterWavesAndIsToldOnce(t *testing.T) {
	for name, c := range map[string]struct {
		fault  lab.Fault
		reason string
	}{
		"a service stops in the soak": {lab.Fault{Kind: "pveproxy-down", Target: "staging1"}, "staging is not healthy"},
		"the cluster is gone":         {lab.Fault{Kind: "sshd-refuse", Target: "staging1"}, "cluster staging cannot be read"},
	} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.fleet()
				n.weekly()
				n.server("ann")
				n.ends("weekly.staging", "changed")
				mend := n.faultOn(c.fault)
				n.pass(20 * time.Minute)
				require.Equal(t, []string{"staging1"}, n.having("9.1.9"))
				n.received("pager", "(?s)the waves of schedule weekly are on hold.*Wave second .*"+c.reason)
				mend()
				n.until(func() bool { return n.hasManager("last1", "9.1.9") })
			})
		})
	}
}

func TestAFirstWaveThatDoesNotFitItsWindowIsReported(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.fleet()
		n.site = strings.NewReplacer("= cluster.staging", `= ["staging", "east"]`,
			`task "upgrade"`, "task \"command\" \"slow\" { run = \"sleep 150\" }\ntask \"upgrade\"").Replace(n.site)
		n.weekly()
		n.server("ann")
		n.pass(12 * time.Minute)
		require.Len(t, n.having("9.1.9"), 1)
		remedy := n.after("To continue now", n.paged())[1:]
		n.received("pager", "Wave first and all later waves are on hold: the time window of cluster .* ended before its upgrade could start", "is late")
		n.controllers[0].run(append(remedy, "--auto-approve")...) // it ends at the soak, which is longer than the window
		require.Len(t, n.having("9.1.9"), 2)
	})
}

func TestAFailureHoldsTheLaterWavesUntilItsRunIsResumed(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.fleet()
		n.site = strings.Replace(n.site, `["east", "west"]`, `"east"`, 1)
		n.weekly()
		mend := n.faultOn(lab.Fault{Kind: "apt-broken", Target: "east1", Value: "pve-manager"})
		n.server("ann")
		n.pass(28 * time.Minute)
		require.True(t, n.hasManager("west1", "9.1.8") && n.hasManager("last1", "9.1.8"))
		n.received("pager", "up on east failed", "Wave third .* the upgrade of cluster east has not succeeded")
		mend()
		e := n.entry("weekly.east")
		n.laptop("bob").must("resume", e.OpenRun(time.Now()), "--auto-approve")
		n.until(func() bool { return len(n.having("9.1.9")) == 4 })
	})
}

func TestOneApprovalIsForAllWavesAndARejectionHoldsThem(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.fleet()
		n.site = strings.Replace(n.site, `"6m"`, `"8m"`, 1)
		n.schedule("weekly", "up", "0,6 2 * * SUN", `later_waves = "*/5 * * * *"`, `window = "3m"`, "approval {}")
		ann := n.server("ann")
		n.pass(90 * time.Second)
		n.received("pager", "(?s)weekly.staging on staging needs an approval.*followed by the later waves.*approve weekly ")
		ann.must("schedule", "approve", "weekly")
		n.until(func() bool { return n.hasManager("staging1", "9.1.9") && len(n.subjects("pager")) == 1 })
		ann.must("schedule", "approve", "weekly", "--reject")
		n.pass(20 * time.Minute)
		require.Equal(t, []string{"staging1"}, n.having("9.1.9"))
		remedy := n.after("To start a new round", n.paged())[1:]
		n.received("pager", "needs an approval", "the upgrade of cluster staging was rejected by ann")
		ann.run(append(remedy, "--auto-approve")...) // it ends at the soak, which is longer than the window
		n.until(func() bool { return n.hasManager("last1", "9.1.9") })
	})
}

func TestAnUpgradeByHandGoesOnWhenItIsTypedAgain(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.fleet()
		n.site = strings.Replace(n.site, `"6m"`, `"90m"`, 1)
		code, out := n.laptop("ann").run("apply", "up", "--auto-approve", "--cluster", "east,west")
		require.NotZero(t, code, out)
		require.Contains(t, out, "wave first must be upgraded first")
		require.Empty(t, n.having("9.1.9"))

		code, out = n.laptop("bob").run("apply", "up", "--auto-approve")
		require.Equal(t, 5, code, out)
		require.Contains(t, out, "wave first soaks until")
		n.publish("pve-manager=9.1.10")
		n.skipTo("2027-01-10 03:35")
		n.laptop("cat").must("apply", "up", "--auto-approve")
		require.Equal(t, n.hosts, n.having("9.1.9"))
	})
}
