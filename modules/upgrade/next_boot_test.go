package upgrade

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/fallback"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules/internal/rejected"
	"github.com/stretchr/testify/require"
)

const (
	goodKernel = "6.17.2-1-pve"
	// losePin leaves the pin's file and resets the boot loader, as proxmox-boot-tool reinit does with systemd-boot.
	losePin = "proxmox-boot-tool kernel unpin; proxmox-boot-tool refresh; echo " + goodKernel + " >/etc/kernel/proxmox-boot-pin"
)

func requireGoodNextBoot(t *testing.T, tgt *labkit.Target) {
	t.Helper()
	s, err := readStart(t.Context(), tgt, "pve2")
	require.NoError(t, err)
	require.True(t, s.Selects(goodKernel), s.Choices)
}

func TestReleaseLeavesNoBadKernelForTheNextBoot(t *testing.T) {
	t.Parallel()
	const (
		once   = `printf '# GRUB Environment Block\nnext_entry=` + laterKernel + `\n' >/boot/grub/grubenv`
		failed = `printf 'run RUN\nboot_id b\nexpect ` + laterKernel + `\n' >` + sentFile
	)
	for name, c := range map[string]struct {
		esp, rejected, driver, armed bool
		edit, refusal, fix           string
	}{
		"a lost pin":           {rejected: true, edit: losePin},
		"a lost pin on an ESP": {rejected: true, esp: true, edit: losePin},
		"a removed pin":        {rejected: true, edit: "proxmox-boot-tool kernel unpin"},
		"the admin's lost pin": {esp: true, edit: losePin},
		"next_entry":           {rejected: true, edit: once, refusal: "next_entry", fix: "rm /boot/grub/grubenv"},
		"a failed boot":        {edit: failed, refusal: "the node booted " + goodKernel},
		"no driver":            {driver: true, refusal: "r8125"},
		"no driver, armed":     {driver: true, armed: true, refusal: "r8125"},
		"the admin's pin": {
			rejected: true, edit: "proxmox-boot-tool kernel pin " + laterKernel,
			refusal: "is blocked", fix: "proxmox-boot-tool kernel unpin",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				tgt := drainLab(t, func(s *lab.Spec) { s.Hosts[1].ESP = c.esp })
				if c.driver {
					tgt.Fault(lab.Fault{Kind: "dkms-broken", Target: "pve2"})
				}
				addGuest(t, tgt, "pve2", onSAN(100))
				require.NoError(t, planAndApply(tgt, drainModule(), ""))
				tgt.Must("pve2", addKernel(laterKernel))
				if c.rejected {
					require.NoError(t, rejected.BlockKernelsAndPin(t.Context(), tgt, "pve2", goodKernel, laterKernel))
				}
				if c.armed {
					arm := fallback.ArmCommand(tgt.Lab.Machine("pve2").BootID(), goodKernel, laterKernel, time.Minute)
					require.NoError(t, runOn(t.Context(), tgt, "pve2", "arm", arm))
				}
				tgt.Must("pve2", "true; "+strings.Replace(c.edit, "RUN", tgt.Run(), 1))
				if c.refusal != "" {
					changes, err := tgt.Plan(release(), "")
					if c.armed {
						require.NoError(t, err)
						err = tgt.Apply(changes)
					}
					var refusals module.Refusals
					require.ErrorAs(t, err, &refusals)
					require.Contains(t, refusals[0].Saw, c.refusal)
					_, printed, _ := strings.Cut(refusals[0].Fix, "keep the running kernel: ")
					tgt.Must("pve2", c.fix+printed)
				}
				tgt.Converge(release(), "")
				requireGoodNextBoot(t, tgt)
			})
		})
	}
}

func TestRebootAndRevertRestoreALostPin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, func(s *lab.Spec) { s.Hosts[1].ESP = true })
		tgt.Must("pve2", addKernel(laterKernel))
		require.NoError(t, rejected.BlockKernelsAndPin(t.Context(), tgt, "pve2", goodKernel, laterKernel))
		tgt.Must("pve2", losePin)
		addGuest(t, tgt, "pve2", onSAN(100))
		changes, err := tgt.Plan(drainModule(), "")
		require.NoError(t, err)
		require.NoError(t, tgt.Apply(changes[:1]))
		require.NoError(t, runOn(t.Context(), tgt, "pve2", "revert", changes[0].Undo.Command))
		requireGoodNextBoot(t, tgt)

		tgt.Must("pve2", "qm stop 100; "+losePin)
		require.Contains(t, tgt.Converge(reboot(nobody), `mode = "always"`)[0], "update the boot loader's default")
		require.Equal(t, goodKernel+"\n", tgt.Must("pve2", "uname -r"))
	})
}

func TestReleaseRefusesTheRunningKernelOnlyInItsOwnRollback(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		require.NoError(t, planAndApply(tgt, drainModule(), ""))
		require.NoError(t, rejected.BlockKernels(t.Context(), tgt, "pve2", "6.17.1-1-pve", goodKernel))
		_, err := tgt.Plan(release(), "")
		require.NoError(t, err)
		tgt.Must("pve2", "mkdir -p /var/lib/pxrun/wayback/1; touch /var/lib/pxrun/wayback/1/back")
		_, err = tgt.Plan(release(), "")
		require.ErrorContains(t, err, "finish the rollback")
	})
}
