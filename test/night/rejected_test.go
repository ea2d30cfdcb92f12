package night_test

import (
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
