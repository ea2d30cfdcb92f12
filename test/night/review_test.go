package night_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func (n *night) accept(name, until string) {
	n.site += fmt.Sprintf("accept %q {\n reason = \"known\"\n until = %q\n}\n", name, until)
}

func TestAStaleAcceptanceIsNotifiedOnce(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("east", 1)
		n.accept("services:east1:pveproxy", "2027-01-10")
		down := lab.Fault{Kind: "pveproxy-down", Target: "east1"}
		hourly := func(when string, want ...string) {
			n.skipTo(when)
			n.pass(2 * time.Minute)
			n.received("pager", want...)
		}
		mend := n.faultOn(down)
		n.servers("ann", "bob")
		hourly("2027-01-10 03:10", "expires after 2027-01-10")
		mend()
		hourly("2027-01-10 04:20", "services:east1:pveproxy is gone")
		mend = n.faultOn(down)
		hourly("2027-01-10 05:30", "is back")
		mend()
		hourly("2027-01-10 06:40")
		hourly("2027-01-11 14:00", "expired")
		n.laptop("dee").must("apply", "health_check", "--auto-approve")
		hourly("2027-01-11 16:00")
	})
}

func TestAPolicyDoesNotPassToTheNextGuestWithItsID(t *testing.T) {
	const policy = `guests = { "200" = "shutdown" }`
	for runbook, site := range map[string]string{
		"rolling_upgrade": `defaults "rolling_upgrade" { ` + policy + " }\n",
		"up":              "runbook \"up\" {\n cluster = cluster.east\n task \"rolling_upgrade\" \"all\" { " + policy + " }\n}\n",
	} {
		t.Run(runbook, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.container = true
				n.cluster("east", 3, "pve-manager=9.1.9")
				n.site += site
				ann := n.server("ann")
				n.pass(time.Minute)
				l := n.labOf("east1")
				require.NoError(t, l.RemoveGuest("east1", 200))
				require.Contains(t, ann.must("status"), "a policy refers to guest 200")
				next := guest.Spec{ID: 200, Type: "lxc", Running: true, Disks: []guest.Disk{{Storage: "san", SizeGiB: 8}}}
				require.NoError(t, l.AddGuest(t.Context(), "east1", next))
				out := ann.stops("apply", runbook, "--auto-approve")
				name := regexp.MustCompile(`guest_policy:200:\w+`).FindString(out)
				require.NotEmpty(t, name, out)
				n.received("pager", "--accept "+name, "does not apply to the new guest")
				ann.must("apply", runbook, "--auto-approve", "--accept", name)
				left := regexp.MustCompile(`guest_policy\S*`).FindAllString(ann.must("status"), -1)
				require.Subset(t, []string{"guest_policy:200:downtime"}, left) // the container could migrate
				n.received("pager")
			})
		})
	}
}

func TestAnAcceptedOfflineNodeHoldsNoWave(t *testing.T) {
	for name, offFirst := range map[string]bool{"it goes off in the soak": false, "it is back online in the soak": true} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.cluster("staging", 3, "pve-manager=9.1.9")
				n.cluster("east", 1, "pve-manager=9.1.9")
				n.site += "wave \"first\" {\n clusters = cluster.staging\n soak = \"8m\"\n}\nwave \"second\" { clusters = \"*\" }\n"
				n.accept("offline:staging1", "2027-02-01")
				n.schedule("weekly", "rolling_upgrade", "2 2 * * SUN",
					`clusters = "*"`, `later_waves = "*/5 * * * *"`, `arguments = { soak = "0s", drain = "auto" }`)
				off := lab.Fault{Kind: "power-off", Target: "staging1"}
				flip := func() { n.faultOn(off) }
				if offFirst {
					flip = n.faultOn(off)
				}
				n.server("ann")
				n.until(func() bool {
					return strings.Contains(n.file("staging2", "/etc/pve/priv/pxrun-schedules.json"), `"green"`)
				})
				flip()
				n.until(func() bool { return n.hasManager("east1", "9.1.9") })
			})
		})
	}
}

func TestAClusterThatWasRepairedAloneHoldsNoWave(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		ann := n.staged()
		mend := n.faultOn(lab.Fault{Kind: "apt-broken", Target: "east1", Value: "pve-manager"})
		ann.stops(upgradeAll...)
		mend()
		ann.must("apply", "up", "--cluster", "east", "--auto-approve")
		ann.must("apply", "up", "--cluster", "west,last", "--auto-approve")
		require.Equal(t, n.hosts, n.having("9.1.9"))
	})
}
