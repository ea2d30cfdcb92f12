package upgrade

import (
	"testing"
	"testing/synctest"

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
