package night_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// reviewAfter lets time pass, ticks once, and expects these messages.
func (c *controller) reviewAfter(d time.Duration, want ...string) {
	c.n.t.Helper()
	<-time.After(d)
	c.tickFor(2 * time.Minute)
	c.n.received("pager", want...)
}

func TestAChangeOfReadinessIsNotifiedOnce(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.container = true
		n.release = "9.1.8"
		n.threeNodes()
		n.schedule("yearly", "rolling_upgrade", "0 2 1 12 *", `arguments = { drain = "auto" }`)
		ann, bob := n.laptop("ann"), n.laptop("bob")
		ann.reviewAfter(0, `(?s)would be refused: guest:ct200.*containers = "auto"`)
		bob.reviewAfter(0)
		require.Contains(t, ann.must("status", "--prometheus"), `pxrun_upgrade_ready{cluster="pve",schedule="yearly"} 0`)
		require.Regexp(t, `warning +readiness of pve: .*guest:ct200`, ann.must("schedule", "check", "--here"))
		ann.ask("pve1", "pct stop 200")
		ann.reviewAfter(time.Hour, "ready again")
		n.fault(lab.Fault{Kind: "hang", Target: "pve2", Phase: "backup:run"})
		ann.ask("pve2", "systemd-run -q vzdump 102 --storage local")
		ann.reviewAfter(time.Hour)
		require.Contains(t, ann.must("status"), "could run now")
		n.fault(lab.Fault{Kind: "guest-lock", Target: "pve1", Value: "101:snapshot"})
		ann.reviewAfter(time.Hour, "would be refused: locked:vm101")
	})
}

func TestReadinessTakesTheArgumentsOfTheSiteAndRunsNoneOfItsCode(t *testing.T) {
	const own = `runbook "up" {
  cluster = cluster.east
  task "command" "first" {
    run    = "true"
    unless = "touch /root/ran"
  }
  task "rolling_upgrade" "all" {
    containers = "block"
  }
}
defaults "rolling_upgrade" { containers = "shutdown" }
`
	for want, enabled := range map[string]string{"would be refused": "true", "could run now": "false"} {
		t.Run(want, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.container = true
				n.cluster("east", 1)
				n.site += own
				n.nightly("up", "enabled = "+enabled)
				require.Contains(t, n.laptop("ann").must("status"), want)
				n.laptop("bob").ask("east1", "test ! -e /root/ran")
			})
		})
	}
}

func TestASecurityUpdateThatIsHeldBackIsNotifiedOnce(t *testing.T) {
	const backdate = `sed -i 's/2027-01-10T/2026-12-26T/g' $(grep -l conditions@ /var/lib/pxrun/*)`
	for cause, holdBack := range map[string]func(*controller){
		"on hold in apt": func(c *controller) { c.ask("east1", "apt-get update && apt-mark hold libc6") },
		"this version is blocked after a rollback": func(c *controller) {
			c.must("apply", "rolling_upgrade", "--auto-approve")
			c.must("apply", "rollback", "--auto-approve")
		},
	} {
		t.Run(cause, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.cluster("east", 1, "libc6=2.41-99")
				n.schedule("yearly", "rolling_upgrade", "0 2 1 12 *")
				ann := n.laptop("ann")
				holdBack(ann)
				ann.reviewAfter(0)
				ann.reviewAfter(time.Hour)
				ann.ask("east1", backdate)
				ann.reviewAfter(time.Hour, "held_back:libc6 on east1: .*"+cause)
				ann.reviewAfter(time.Hour)
			})
		})
	}
}

func TestScheduleCheckDescribesARefusalOnce(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.container = true
		n.threeNodes()
		n.nightly("rolling_upgrade", `arguments = { reboot = "always" }`)
		out := n.laptop("ann").must("schedule", "check", "--here")
		require.Contains(t, out, "a run would be refused now: guest:ct200")
		require.Equal(t, 1, strings.Count(out, "running container"), out)
	})
}

func TestAFurtherShutdownIsNotifiedOnce(t *testing.T) {
	const (
		insertCD = "touch /var/lib/vz/template/iso/a.iso && qm set %d --ide2 local:iso/a.iso,media=cdrom"
		news     = `(?s)would shut down vm 102.*a\.iso.*"migrate"`
	)
	at(t, sunday, func(t *testing.T, n *night) {
		n.container = true
		n.release = "9.1.8"
		n.prepare = func(hosts []lab.HostSpec, f *lab.Formed) []lab.HostSpec {
			for _, guests := range f.Guests {
				guests[0].Options = map[string]string{"ide2": "none,media=cdrom"}
			}
			return hosts
		}
		n.threeNodes()
		n.site += throughProxmox
		n.schedule("yearly", "rolling_upgrade", december, `arguments = { policy = "auto", containers = "auto" }`)
		ann, bob := n.laptop("ann"), n.laptop("bob")
		ann.ask("pve3", fmt.Sprintf(insertCD, 103))
		ann.ask("pve1", "pct stop 200")
		ann.reviewAfter(0)
		ann.ask("pve1", "pct start 200")
		ann.reviewAfter(time.Hour)
		ann.ask("pve2", fmt.Sprintf(insertCD, 102))
		ann.reviewAfter(time.Hour, news)
		require.Len(t, n.mailed("would shut down", "pve1", "pve2", "pve3"), 1)
		bob.reviewAfter(time.Hour)
		ann.ask("pve2", "qm set 102 --ide2 none,media=cdrom && qm migrate 102 pve3 --online")
		ann.ask("pve3", fmt.Sprintf(insertCD, 102))
		ann.reviewAfter(time.Hour)
		ann.ask("pve3", "qm set 102 --ide2 none,media=cdrom")
		bob.reviewAfter(time.Hour)
		ann.ask("pve3", fmt.Sprintf(insertCD, 102))
		ann.reviewAfter(time.Hour, news)
	})
}
