package nighttest_test

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// stagingAndProduction upgrades one cluster before midnight, and tries the other before and after it.
func (n *night) stagingAndProduction() {
	for _, name := range []string{"staging", "prod"} {
		n.cluster(name, 1, "pve-manager=9.1.9")
		n.site += fmt.Sprintf("runbook %[1]q {\n cluster = cluster.%[1]s\n task \"upgrade\" \"all\" {}\n}\n", name)
	}
	n.schedule("staging", "staging", "55 23 * * *")
	n.schedule("prod", "prod", "1,58 0,23 * * *", "after {\n schedule = schedule.staging\n days = 1\n same_versions = true\n}")
	n.server("ann")
}

func (n *night) hasManager(host, version string) bool {
	p, _ := n.labOf(host).Machine(host).Installed("pve-manager")
	return p.Version == version
}

func TestAfterWaitsUntilStagingHasBeenGreenForItsDays(t *testing.T) {
	at(t, "2027-01-09 23:54", func(t *testing.T, n *night) {
		n.stagingAndProduction()
		require.Contains(t, n.ends("prod", "skipped").Reason, "green only since")
		require.True(t, n.hasManager("prod1", "9.1.8"))
		n.ends("prod", "skipped", "changed")
		require.True(t, n.hasManager("prod1", "9.1.9"))
		n.received("pager")
	})
}

func TestAfterRefusesVersionsThatStagingHasNotRun(t *testing.T) {
	at(t, "2027-01-09 23:54", func(t *testing.T, n *night) {
		n.stagingAndProduction()
		n.ends("prod", "skipped")
		require.NoError(t, n.labOf("prod1").AddUpdates(nil, "pve-manager=9.1.10"))
		n.ends("prod", "skipped", "skipped")
		require.True(t, n.hasManager("prod1", "9.1.8"))
		n.received("pager", `pve-manager 9.1.10 \(tested: 9.1.9\).*schedule run prod --force`)
	})
}

func TestAfterRefusesWhenStagingHasFailed(t *testing.T) {
	at(t, "2027-01-09 23:54", func(t *testing.T, n *night) {
		n.stagingAndProduction()
		n.fault(lab.Fault{Kind: "apt-broken", Target: "staging1", Value: "pve-manager"})
		require.Contains(t, n.ends("prod", "skipped", "skipped").Reason, "did not succeed")
		require.True(t, n.hasManager("prod1", "9.1.8"))
	})
}
