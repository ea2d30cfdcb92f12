package upgrade

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestTheKernelBeforeAManualUpgradeOutlivesLaterUpdates(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := upgradeLab(t, "9.1.8", func(h *lab.HostSpec) {
			h.Updates = []string{"kernel"}
			h.Kernels = []string{"6.14.8-2-pve"}
		})
		const byHand = "apt-get update && apt-get -y dist-upgrade"
		tgt.Must("pve1", byHand) // 6.17.4 never boots
		require.NoError(t, tgt.Lab.AddUpdates(nil, "proxmox-kernel-6.17=6.17.5-1"))
		tgt.Must("pve1", byHand)
		tgt.Lab.Machine("pve1").Reboot()
		require.NoError(t, tgt.Sleep(t.Context(), 3*time.Minute))

		update := func(number int) (kernels []string) {
			require.NoError(t, tgt.Lab.AddUpdates(nil, fmt.Sprint("tar=", number)))
			tgt.Must("pve1", "apt-get update")
			tgt.RunID = fmt.Sprint("run", number)
			tgt.Converge(upgradePackages(), "remove_old_kernels = true")
			return strings.Fields(tgt.Must("pve1", "cd /boot && ls vmlinuz-*"))
		}
		tgt.Must("pve1", `f=/usr/local/bin/journalctl; printf '#!/bin/sh\nexit 137\n' >$f; chmod +x $f`)
		require.Len(t, update(2), 4, "the journal cannot be read")
		tgt.Must("pve1", "rm /usr/local/bin/journalctl")
		for number := 3; number < 7; number++ {
			require.Equal(t, []string{"vmlinuz-6.17.2-1-pve", "vmlinuz-6.17.5-1-pve"}, update(number))
		}
	})
}
