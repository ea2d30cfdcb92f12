package report_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/stretchr/testify/require"
)

func TestUnknownUpkeepIsNotShownAsNone(t *testing.T) {
	u := &health.Maintenance{Backups: health.Backups{Error: "no quorum"}, Recovery: health.Recovery{Error: "no quorum"}, Nodes: []health.NodeMaintenance{
		{Node: "pve1", Reboot: &health.Reboot{}, Updates: &health.Updates{Packages: []string{"a"}, Fetched: time.Unix(1, 0), Age: 5 * time.Hour}},
		{Node: "pve2"},
	}}
	c := report.Cluster{Report: health.Report{Report: pve.Report{Cluster: "lab", Formed: true}, Maintenance: u}}
	require.Contains(t, report.Look{}.ClusterLine(c, 0), "updates: 1+ (security: unknown), lists refreshed 5h ago; unknown: reboots, backups")
	var out strings.Builder
	require.NoError(t, report.Metrics(&out, c))
	require.Contains(t, out.String(), `pxrun_upkeep_complete{cluster="lab",topic="updates"} 0`)
	require.NotRegexp(t, "pve2|backup_guests|recovery_", out.String())
}

func TestUpdatesWithoutDebianFixesAreNotCalledHarmless(t *testing.T) {
	updates := &health.Updates{Packages: []string{"proxmox-kernel-7.0"}, Security: []string{}}
	u := &health.Maintenance{Nodes: []health.NodeMaintenance{{Node: "pve1", Updates: updates}}}
	c := report.Cluster{Report: health.Report{Report: pve.Report{Cluster: "lab", Formed: true}, Maintenance: u}}
	line := report.Look{}.ClusterLine(c, 0)
	require.Contains(t, line, "updates: 1")
	require.NotContains(t, line, "security")
}

func TestStatusSaysWhatARecoveryWouldLose(t *testing.T) {
	u := &health.Maintenance{Backups: health.Backups{Current: 3}, Recovery: health.Recovery{
		Recoverable: 1, Unrecoverable: []string{"211"}, Unknown: []string{"212"}, Encrypted: true,
		Oldest: &health.RecoveryPoint{Guest: "210", Type: "vm", Age: 25*time.Hour + time.Minute},
	}}
	r := health.Report{Report: pve.Report{Cluster: "lab", Formed: true}, Maintenance: u}
	r.Guests.Total = 3
	var out strings.Builder
	require.NoError(t, report.Status(&out, r, report.Look{}))
	require.NoError(t, report.Metrics(&out, report.Cluster{Report: r}))
	for _, line := range []string{
		"Backups: 3 current; keep the backup encryption key outside the cluster",
		"Recovery: 1 of 3 guests can be restored from backups, 1 unknown; up to 26h of data would be lost (vm 210)",
		`pxrun_recovery_guests{cluster="lab",state="unrecoverable"} 1`,
		`pxrun_recovery_point_age_seconds{cluster="lab"} 90060`,
		`pxrun_upkeep_complete{cluster="lab",topic="recovery"} 0`,
	} {
		require.Contains(t, out.String(), line+"\n")
	}
	require.Contains(t, report.NewClusterPage(r).Maintenance, [2]string{
		"Recovery", "1 of 3 guests can be restored from backups, 1 unknown; up to 26h of data would be lost (vm 210)",
	})
	require.Contains(t, report.Look{}.ClusterLine(report.Cluster{Report: r}, 0), "restorable backups missing: 1+")
}
