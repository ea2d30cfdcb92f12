package night_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

const (
	december = "0 2 1 12 *"
	notReady = `pxrun_upgrade_ready{cluster="east",schedule="yearly"} 0`
)

func TestReadinessKnowsWhatStopsTheNextRun(t *testing.T) {
	for name, tt := range map[string]struct {
		setting, want string
		prepare       func(*controller)
	}{
		"short window":     {setting: `window = "1m"`, want: "the window is too short"},
		"stop_after":       {setting: `arguments = { stop_after = "1m" }`, want: "the window is too short"},
		"disjoint windows": {setting: "window = \"2h\"\narguments = { window = \"12:00-18:00\" }", want: "the window is too short"},
		"endless pause":    {prepare: func(c *controller) { c.must("schedule", "pause", "yearly") }, want: "schedule:yearly:paused"},
		"failed installation": {want: "packages:east1", prepare: func(c *controller) {
			c.n.fault(lab.Fault{Kind: "fail", Target: "east1", Phase: "apt:setup:libc6"})
			c.run("apply", "rolling_upgrade", "--auto-approve")
			c.n.received("pager", "east1")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.cluster("east", 1, "libc6=2.41-99")
				n.schedule("yearly", "rolling_upgrade", december, tt.setting)
				ann := n.laptop("ann")
				if tt.prepare != nil {
					tt.prepare(ann)
				}
				_, out := ann.run("status", "--prometheus")
				require.Contains(t, out, notReady)
				_, out = ann.run("schedule", "check", "--here")
				require.Regexp(t, "readiness of east: .*"+tt.want, out)
				ann.reviewAfter(0, tt.want)
			})
		})
	}
}

func TestAPauseWithAnEndIsShownButNotNotified(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("east", 1)
		n.schedule("yearly", "rolling_upgrade", december)
		ann := n.laptop("ann")
		ann.must("schedule", "pause", "yearly", "--until", "2027-06-01")
		require.NotContains(t, ann.must("status", "--prometheus"), notReady)
		ann.must("schedule", "pause", "yearly", "--until", "2027-12-24")
		require.Contains(t, ann.must("status", "--prometheus"), notReady)
		ann.reviewAfter(0)
	})
}

func TestReadinessNeedsAnApproverAndNamesUncheckedParts(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("east", 1)
		n.schedule("yearly", "rolling_upgrade", december, "approval {}")
		out := n.laptop("ann").must("status", "--json")
		require.Contains(t, out, `"state":"ready"`)
		require.NotContains(t, out, `"unchecked"`)
		n.site = strings.Replace(n.site, recipients, "", 1)
		n.site += "hook \"rolling_upgrade\" \"before_drain\" {\n task \"command\" \"c\" { run = \"false\" }\n}\n"
		out = n.laptop("bob").must("status", "--json")
		require.Contains(t, out, `"gate":"no approver"`)
		require.Contains(t, out, `"unchecked":["your hooks"]`)
	})
}

func TestReadinessComparesADrainWithItsTimeLimit(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.release = "9.1.8"
		n.threeNodes()
		n.schedule("yearly", "rolling_upgrade", december, `arguments = { drain_within = "2s" }`)
		require.Regexp(t, `"problem":"time_limit:pve.:drain"`, n.laptop("ann").must("status", "--json"))
		n.accept("time_limit:*", "2028-01-01")
		require.Contains(t, n.laptop("bob").must("status", "--json"), `"state":"ready"`)
	})
}

func TestTimersShareOneReadinessCheckAnHour(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("east", 1)
		n.schedule("yearly", "rolling_upgrade", december)
		ann, bob := n.laptop("ann"), n.laptop("bob")
		ann.reviewAfter(0)
		ann.ask("east1", "apt-mark hold pve-manager")
		bob.reviewAfter(0)
		bob.reviewAfter(time.Hour, "apt:east1:holds")
	})
}

func TestAnInterruptedInstallationIsNotified(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("east", 1, "libc6=2.41-99")
		n.schedule("yearly", "rolling_upgrade", december)
		ann := n.laptop("ann")
		n.fault(lab.Fault{Kind: "die", Target: "east1", Phase: "apt:setup"})
		ann.ask("east1", "apt-get update; ! apt-get -y dist-upgrade")
		ann.reviewAfter(0, "packages:east1")
		_, out := ann.run("status", "--json")
		require.Contains(t, out, `"state":"blocked"`)
		ann.ask("east1", "dpkg --configure -a")
		n.pass(time.Minute)
		require.Contains(t, ann.must("status", "--json"), `"state":"ready"`)
	})
}

func TestAReadinessCheckThatCannotRunIsReportedOnce(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("east", 1)
		n.schedule("yearly", "rolling_upgrade", december)
		ann := n.laptop("ann")
		ann.Cut(subnet)
		ann.reviewAfter(0)
		ann.reviewAfter(15*time.Minute, "readiness check cannot run")
		ann.reviewAfter(time.Hour)
	})
}

func TestAnUnreadableNotifySecretStopsNoRun(t *testing.T) {
	for _, source := range []string{`env = "GONE"`, `command = "true"`} {
		t.Run(source, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.plainHosts()
				n.nightly("visit")
				n.site = strings.Replace(n.site, `env = "CHAT_URL"`, source, 1)
				n.server("ann")
				n.ends("nightly", "changed")
				n.pass(time.Minute)
				n.received("pager", `(?s)cannot deliver messages to chat.*The secret "chat"`)
			})
		})
	}
}

func TestAnUnreachableClusterIsReportedWhileTheRunCanStillStart(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", `window = "30m"`)
		ann := n.server("ann")
		ann.Cut(subnet)
		n.pass(8 * time.Minute)
		n.received("pager", "may have been missed")
		ann.Reconnect()
		n.ends("nightly", "changed")
	})
}

func TestReadinessNeedsTheBoardAndSomebodyToApproveANode(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("east", 1)
		n.schedule("yearly", "rolling_upgrade", december, `arguments = { pause = "before_node" }`)
		ann := n.laptop("ann")
		require.Contains(t, ann.must("status", "--json"), `"state":"ready"`)
		n.site = strings.Replace(n.site, recipients, "", 1)
		require.Contains(t, n.laptop("bob").must("status", "--json"), `"gate":"no approver"`)
		ann.ask("east1", "mkdir -p /var/lib/pxrun; echo damaged >/var/lib/pxrun/pxrun-schedules.json")
		require.NotContains(t, ann.must("status", "--json"), `"state":"ready"`)
	})
}

func TestARequestForAnUnreadableBlockIsReportedToTheOthers(t *testing.T) {
	at(t, askedAt, func(t *testing.T, n *night) {
		n.plainHosts()
		n.nightly("visit", askEarly)
		n.site = strings.Replace(n.site, `env = "CHAT_URL"`, `env = "GONE"`, 1)
		n.server("ann")
		n.pass(2 * time.Minute)
		n.received("pager", "cannot deliver messages to chat")
	})
}
