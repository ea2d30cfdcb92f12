package night_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// playNight ticks for the first minutes of a nightly run in January.
func (n *night) playNight(day int) {
	n.skipTo(fmt.Sprintf("2027-01-%02d 02:00", day))
	n.pass(4 * time.Minute)
}

func TestAStalledScheduleIsAWarningThatCanBeAccepted(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.threeNodes()
		n.site += "secret \"ping\" { env = \"PING_URL\" }\n"
		n.schedule("often", "visit", "*/5 * * * *", "ping = secret.ping")
		ann, bob := n.server("ann"), n.laptop("bob")
		const metric = `pxrun_schedule_last_success_timestamp_seconds{cluster="pve",schedule="often"} `
		require.Contains(t, bob.must("status", "--prometheus"), metric+"0\n")
		ended := n.ends("often", "changed").Ended
		bob.must("schedule", "pause", "often")
		require.Contains(t, bob.must("status"), "paused by bob@")
		n.ends("often", "changed", "skipped", "skipped")
		n.received("pager", "schedule:often")
		n.received("monitor", "^start", "^success", "^success", "^failure")
		metrics := bob.must("status", "--prometheus")
		require.Contains(t, metrics, fmt.Sprint(metric, float64(ended.Unix())))
		require.Contains(t, metrics, `problem="schedule:often",severity="warning",accepted="false"`)

		n.changeSite(n.site+"accept \"schedule:often\" { reason = \"moving\" }\n", ann, bob)
		n.pass(5 * time.Minute)
		n.received("monitor", "^success")
		n.received("pager")
		require.Contains(t, bob.must("status", "--prometheus"), `problem="schedule:often",severity="warning",accepted="true"`)
	})
}

func TestTheReminderComesWeeklyAlsoBetweenRunsAndIdleTicksMakeNoLogin(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.site = strings.Replace(n.site, `, "digest"`, "", 1)
		n.schedule("rare", "visit", "0 2 10,11 * *")
		n.servers("ann", "bob")
		ann := n.controllers[0]
		ann.must("schedule", "pause", "rare")
		for day := 10; day <= 26; day++ {
			logins := ann.Connections()
			n.playNight(day)
			n.pass(6 * time.Minute)
			if day%7 == 4 {
				n.received("pager", "schedule:rare")
			} else if day > 10 {
				n.received("pager")
				require.Equal(t, logins, ann.Connections(), day)
			}
		}
	})
}

func TestARunThatAPersonHasFinishedIsNotLost(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.plainHosts()
		n.failing()
		n.nightly("failing")
		ann := n.server("ann")
		run := n.ends("nightly", "failed").Run
		n.received("pager", "failed")
		require.NoError(t, n.labs[0].Machine("web1").FS.WriteFile("/root/mended", nil, 0o600))
		n.laptop("bob").must("resume", run, "--auto-approve")
		ann.must("schedule", "pause", "nightly")
		n.playNight(11)
		require.NotContains(t, n.log.String(), "schedule:nightly")
		n.playNight(12)
		require.Contains(t, n.log.String(), "schedule:nightly")
	})
}

func TestAnOverrunIsReportedAtTheEndOfEachWindow(t *testing.T) {
	at(t, sunday, func(_ *testing.T, n *night) {
		n.plainHosts()
		n.site = strings.Replace(n.site, "sleep 50", "sleep 560", 1)
		n.schedule("often", "visit", "0,3,6 2 * * *", `window = "1m"`)
		n.server("ann").flags = []string{"--max-runs", "1"}
		n.pass(30 * time.Second)
		for _, want := range []string{"is late", "left out.*\n.*due Sun 2027-01-10 02:03", "left out.*\n.*due Sun 2027-01-10 02:06"} {
			n.pass(3 * time.Minute)
			n.received("pager", want)
		}
		n.ends("often", "deferred", "left out", "left out")
		n.received("pager", "deferred", "schedule:often")
	})
}

func TestAScheduleThatHasNeverRunBecomesOverdue(t *testing.T) {
	at(t, "2027-01-10 01:50", func(t *testing.T, n *night) {
		n.cluster("pve", 1)
		n.nightly("rolling_upgrade")
		ann := n.server("ann")
		n.pass(2 * time.Minute)
		ann.timer = false
		n.skipTo("2027-01-10 02:05")
		for _, c := range []*controller{ann, n.laptop("bob")} {
			require.Contains(t, c.must("schedule", "list", "--json"), `"overdue"`, c.user)
		}
	})
}

func TestAScheduleThatIsGoneIsReportedOnce(t *testing.T) {
	at(t, "2027-01-10 12:00", func(_ *testing.T, n *night) {
		n.threeNodes()
		without := n.site
		n.nightly("visit")
		n.servers("ann", "bob")
		n.changeSite(without, n.controllers...)
		n.pass(4 * time.Minute)
		n.received("pager", "schedule nightly on pve is gone")
	})
}

func TestTheCountContinuesAfterARename(t *testing.T) {
	at(t, sunday, func(_ *testing.T, n *night) {
		n.plainHosts()
		n.failing()
		n.nightly("failing")
		ann := n.server("ann")
		n.playNight(10)
		ann.rewrite(`"nightly"`, `"daily"`)
		n.playNight(11)
		n.received("pager", "failed", "failed", "schedule:daily")
	})
}
