package upgrade

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/modules/internal/rejected"
	"github.com/stretchr/testify/require"
)

func TestScenarioRejectedUntilNewerOrAllowed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := upgradeLab(t, "9.1.8", func(h *lab.HostSpec) {
			h.Updates, h.Kernels = []string{"kernel", "pve-docs=9.9.2"}, []string{"6.14.8-2-pve"}
		})
		upkeep := func() *health.Maintenance {
			_, u := health.ReadWithMaintenance(t.Context(), []string{"pve1"}, tgt.Conn, health.UpdateCache{}, &health.BackupLists{})
			return u
		}
		tgt.Must("pve1", "apt-get update && apt-get -y dist-upgrade && apt-get -y --allow-downgrades install pve-docs=9.1.1")
		back := []packages.Change{{Name: "pve-docs", From: "9.9.2", To: "9.1.1"}}
		require.NoError(t, rejected.Record(t.Context(), tgt, "pve1", back))
		require.NoError(t, rejected.BlockKernels(t.Context(), tgt, "pve1", "6.17.2-1-pve", "6.17.4-1-pve"))
		require.Equal(t, []string{"pin kernel 6.17.2-1-pve, because the newer kernel is blocked"},
			tgt.Converge(reboot(func() string { return "" }), ""))
		require.Len(t, upkeep().Rejected, 2)
		require.Empty(t, upkeep().Nodes[0].Updates.Packages)

		fix := machine.Package{Name: "sed", Version: "5", Repo: "debian", Depends: []string{"pve-docs (>= 9.9)"}}
		tgt.Lab.Machine("pve1").Publish(fix)
		require.NoError(t, tgt.Lab.AddUpdates(nil, "pve-docs=9.9.1", "tar=2"))
		tgt.Converge(upgradePackages(), "")
		require.Equal(t, map[string]string{"tar": "2"}, outputs(t, tgt).Upgraded)
		require.Contains(t, fmt.Sprint(tgt.Warnings()), "sed is kept back: it needs the blocked pve-docs=9.9.2")

		require.NoError(t, tgt.Lab.AddUpdates(nil, "proxmox-kernel-6.17=6.17.5-1"))
		tgt.Must("pve1", "apt-get update")
		// The partition has the old kernel only because its series is still installed.
		series := machine.Package{Name: "proxmox-kernel-6.14", Version: "6.14.8-2", Origin: "Proxmox"}
		require.NoError(t, tgt.Lab.Machine("pve1").Install(t.Context(), series))
		tgt.Fault(lab.Fault{Kind: "esp-full", Target: "pve1"})
		require.Contains(t, fmt.Sprint(upkeep().Findings), "too full for another kernel")
		_, err := tgt.Plan(upgradePackages(), "")
		require.ErrorContains(t, err, "(6.14.8-2-pve): "+packages.HowToRemoveKernels)
		tgt.RunID = "run2"
		tgt.Converge(upgradePackages(), "remove_old_kernels = true\nallow_rejected = [\"pve-docs=9.9.2\"]")
		require.Equal(t, "5", outputs(t, tgt).Upgraded["sed"])
		require.Equal(t, "6.17.5-1-pve", outputs(t, tgt).NextKernel)
		require.NotRegexp(t, `6\.14|-pin|pxrun`, tgt.Must("pve1", "ls /boot /etc/kernel /etc/apt/preferences.d"))
	})
}
