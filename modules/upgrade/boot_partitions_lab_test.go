package upgrade

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/pve/fallback"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

const (
	secondESP    = "/dev/disk/by-uuid/7D10-5E22"
	addSecondESP = "touch " + secondESP + "; proxmox-boot-tool init " + secondESP + " grub; "
)

func withESP(s *lab.Spec) { s.Hosts[1].ESP = true }

// onSecondESP is a script that runs a command in the top folder of the second partition.
func onSecondESP(command string) string {
	return "mkdir -p /mnt/esp; mount -t vfat " + secondESP + " /mnt/esp; (cd /mnt/esp && " + command + "); umount /mnt/esp"
}

func TestScenarioNoRebootFromADamagedPartition(t *testing.T) {
	t.Parallel()
	const initramfs = "initrd.img-" + laterKernel
	for name, c := range map[string]struct {
		damage, problem, fix string
		inPlan               bool
	}{
		"cut":           {"printf init >" + initramfs, "boot:incomplete", "proxmox-boot-tool refresh", true},
		"other content": {"echo INITRAMFS >" + initramfs, "boot:incomplete", "proxmox-boot-tool refresh", false},
		"skipped":       {"rm -r grub", "boot:menu", "proxmox-boot-tool init " + secondESP + " grub", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				tgt := rebootLab(t, withESP)
				tgt.Must("pve2", addSecondESP+addKernel(laterKernel))
				changes, err := tgt.Plan(reboot(nobody), "")
				require.NoError(t, err)
				tgt.Must("pve2", onSecondESP(c.damage))
				if c.inPlan {
					_, err = tgt.Plan(reboot(nobody), "")
					require.ErrorContains(t, err, "next_boot:pve2:"+c.problem)
				}
				err = tgt.Apply(changes)
				require.ErrorContains(t, err, "next_boot:pve2:"+c.problem)
				require.ErrorContains(t, err, c.fix)
				require.Equal(t, goodKernel+"\n", tgt.Must("pve2", "uname -r"))

				tgt.Must("pve2", c.fix)
				tgt.Converge(reboot(nobody), "")
				require.Equal(t, laterKernel+"\n", tgt.Must("pve2", "uname -r"))
			})
		})
	}
}

func TestScenarioADeadDiskDoesNotStopTheFallback(t *testing.T) {
	t.Parallel()
	const left = "uname -r; cat /etc/kernel/*-pin /var/lib/pxrun/kernel-* /boot/grub/custom.cfg 2>/dev/null; true"
	const damageFirst = "echo damaged >/dev/disk/by-uuid/3C2A-91F4"
	t.Run("dead before the attempt", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			tgt := rebootLab(t, withESP)
			tgt.Must("pve2", addSecondESP+damageFirst+"; "+addKernel(laterKernel))
			require.Len(t, tgt.Converge(reboot(nobody), "fallback_kernel = true"), 3)
			require.Equal(t, laterKernel+"\n", tgt.Must("pve2", left))
			require.Contains(t, strings.Join(tgt.Warnings(), "\n"), "3C2A-91F4")
		})
	})
	for name, edit := range map[string]func(*lab.Spec){"dies during the attempt": withESP, "only the flag's partition dies": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tgt := rebootLab(t, edit)
				tgt.Must("pve2", addKernel(laterKernel))
				arm := fallback.ArmCommand(tgt.Lab.Machine("pve2").BootID(), goodKernel, laterKernel, time.Minute)
				require.NoError(t, runOn(t.Context(), tgt, "pve2", "arm", arm))
				tgt.Must("pve2", damageFirst)
				require.NoError(t, runOn(t.Context(), tgt, "pve2", "release", fallback.UndoCommand("")))
				require.Equal(t, goodKernel+"\n", tgt.Must("pve2", left))
			})
		})
	}
}

func TestScenarioAOneTimePinCausesOneReboot(t *testing.T) {
	t.Parallel()
	const pin = "; proxmox-boot-tool kernel pin "
	overAPin := pin + goodKernel + pin + laterKernel + " --next-boot"
	for name, c := range map[string]struct{ pins, hcl string }{
		"over a lasting pin":   {overAPin, ""},
		"below a newer kernel": {"; " + addKernel("8.0.1-1-pve") + pin + laterKernel + " --next-boot", `mode = "always"`},
		"with a fallback":      {overAPin, "fallback_kernel = true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				tgt := rebootLab(t, withESP)
				tgt.Must("pve2", addKernel(laterKernel)+c.pins+"; proxmox-boot-tool refresh")
				tgt.Converge(reboot(nobody), c.hcl)
				require.Equal(t, laterKernel+"\n", tgt.Must("pve2", "uname -r"))

				tgt.RunID = "another"
				require.NotEmpty(t, summaries(t, tgt, ""), "a later run returns to the usual kernel")
			})
		})
	}
}
