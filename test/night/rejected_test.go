package night_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestScenarioFollowersLeaveOutWhatWasRejected(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.fleet("pve-docs=9.9.1")
		n.weekly()
		n.server("ann")
		n.ends("weekly.staging", "changed")
		const record = `{"package":"pve-docs","version":"9.9.1","good":"9.1.1","serial":1}`
		staging := n.labOf("staging1").Machine("staging1")
		require.NoError(t, staging.FS.WriteFile("/var/lib/pxrun/rejected", []byte(record), 0o644))
		n.pass(20 * time.Minute)
		require.Equal(t, n.hosts, n.having("9.1.9"))
		for _, host := range n.hosts[1:] {
			require.Equal(t, "9.1.1", n.installed(host, "pve-docs"), host)
		}
		require.Contains(t, n.laptop("dee").must("status", "--cluster", "last"), "rolled back on staging and is blocked: pve-docs=9.9.1")
		n.received("pager")
	})
}

func TestScenarioAClusterThatIsUpgradedAloneLeavesOutWhatWasRejected(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.fleet("pve-docs=9.9.1")
		n.cluster("loose", 1, "pve-docs=9.9.1", "pve-manager=9.1.9")
		n.site = strings.Replace(n.site, `wave "third" { clusters = "*" }`, `wave "third" { clusters = "last" }`, 1)
		n.site += "runbook \"east\" {\n cluster = cluster.east\n task \"upgrade\" \"all\" {}\n}\n"
		n.site += "runbook \"loose\" {\n cluster = cluster.loose\n task \"upgrade\" \"all\" {}\n}\n"
		n.schedule("east", "east", "0 2 * * *")
		n.schedule("loose", "loose", "0 3 * * *", "after { schedule = schedule.east }")
		const record = `{"package":"pve-docs","version":"9.9.1","good":"9.1.1","serial":1}`
		east := n.labOf("east1").Machine("east1")
		require.NoError(t, east.FS.MkdirAll("/var/lib/pxrun", 0o755))
		require.NoError(t, east.FS.WriteFile("/var/lib/pxrun/rejected", []byte(record), 0o644))
		dee := n.laptop("dee")
		_, plan := dee.run("plan", "up", "--cluster", "last")
		require.Contains(t, plan, "last will skip the versions that are blocked on cluster east")
		_, err := n.labOf("last1").Machine("last1").FS.ReadFile("/var/lib/pxrun/rejected")
		require.Error(t, err, "a plan changes nothing")

		for cluster, want := range map[string]string{"staging": "9.9.1", "last": "9.1.1", "loose": "9.1.1"} {
			dee.must("apply", "up", "--cluster", cluster, "--auto-approve")
			require.Equal(t, want, n.installed(cluster+"1", "pve-docs"), cluster)
			require.True(t, n.hasManager(cluster+"1", "9.1.9"))
		}
	})
}
