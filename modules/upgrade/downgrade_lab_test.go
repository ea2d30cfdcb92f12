package upgrade

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestScenarioAHalfInstalledNodeGoesBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := upgradeLab(t, "9.1.8", func(h *lab.HostSpec) { h.Updates = []string{"release", "libc"} })
		const state = "dpkg-query -W; dpkg --audit; apt-mark showauto; ls /boot; cat /etc/vzdump.conf /etc/issue"
		before := tgt.Must("pve1", "echo mine >>/etc/vzdump.conf; apt-mark auto libc6; "+state)
		tgt.Converge(packagesDownload(), "")
		const archive = "/var/lib/pxrun/wayback/1/libc6_2.41-12.deb"
		tgt.Must("pve1", "cp "+archive+" /tmp/good; echo x >>"+archive) // it is there before the node's turn

		tgt.Fault(lab.Fault{Kind: "die", Target: "pve1", Phase: "apt:extract:qemu-server"})
		require.Error(t, planAndApply(tgt, upgradePackages(), ""))
		tgt.Fault(lab.Fault{Kind: "apt-away", Target: "pve1"})
		_, err := tgt.Plan(downgrade(), "")
		require.ErrorContains(t, err, "libc6 (the saved package file is damaged")
		tgt.Must("pve1", "cp /tmp/good "+archive)

		tgt.Fault(lab.Fault{Kind: "die", Target: "pve1", Phase: "apt:setup:pve-manager"})
		require.Error(t, planAndApply(tgt, downgrade(), ""))
		tgt.Converge(downgrade(), "")
		require.Equal(t, before, tgt.Must("pve1", state))
	})
}

func TestScenarioUpgradesWithoutAWayBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := upgradeLab(t, "9.1.8", func(h *lab.HostSpec) { h.Updates, h.Pools = []string{"libc"}, []string{"tank"} })
		tgt.Must("pve1", "mkdir -p /var/lib/pxrun; touch /var/lib/pxrun/wayback")
		tgt.Converge(upgradePackages(), "")
		_, err := tgt.Plan(downgrade(), "")
		require.ErrorContains(t, err, "install the old versions with the \"package\" module")

		tgt.Must("pve1", "rm /var/lib/pxrun/wayback")
		require.NoError(t, tgt.Lab.AddUpdates([]string{"pve1"}, "zfsutils-linux=2.4.2-pve1"))
		tgt.Converge(upgradePackages(), "")
		_, err = tgt.Plan(downgrade(), "")
		require.NoError(t, err)
		tgt.Must("pve1", "zpool upgrade tank")
		_, err = tgt.Plan(downgrade(), "")
		require.ErrorContains(t, err, "pool tank has the feature physical_rewrite")
	})
}
