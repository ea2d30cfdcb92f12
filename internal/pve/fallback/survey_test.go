package fallback

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSurvey(t *testing.T) {
	const (
		tree = `mkdir -p proc boot/grub etc/kernel dev/disk/by-uuid sys/firmware/efi/efivars
			vars=sys/firmware/efi/efivars/Loader efi= kind=vfat
			echo BOOT_IMAGE=x >proc/cmdline
			echo 'source $prefix/custom.cfg' >boot/grub/grub.cfg
			findmnt() { case $2 in UUID) echo A ;; *) echo "$efi" ;; esac; }
			lsblk() { printf '%s\n' 'sda disk' "c12a7328-f81f-11d2-ba4b-00a0c93ec93b $kind B"; }
			`
		tool    = "echo A B C >etc/kernel/proxmox-boot-uuids; touch dev/disk/by-uuid/A dev/disk/by-uuid/C;"
		systemd = tool + "echo root=x | tee proc/cmdline >etc/kernel/cmdline; echo systemd-boot 257 >${vars}Info-1;"
	)
	here := strings.NewReplacer("/proc/", "proc/", "/boot/", "boot/", "/etc/", "etc/", "/sys/", "sys/", "/dev/disk", "dev/disk")
	for _, test := range []struct{ setup, want, limit string }{
		{"efi='/dev/sda2 vfat'", "grub A", ""},
		{"efi='/dev/md0 vfat'", "pin partition", "at the node's console"},
		{"", "grub B", ""},
		{"kind=", "pin partition", "no EFI system partition"},
		{": >boot/grub/grub.cfg", "pin custom", "41_custom"},
		{": >proc/cmdline", "pin loader", "does not recognize"},
		{tool, "grub-esp A C", ""},
		{systemd, "systemd-boot A C", ""},
		{systemd + "echo x >${vars}EntryDefault-1", "pin firmware", "bootctl"},
		{systemd + "rm etc/kernel/cmdline", "pin cmdline", "is missing"},
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", tree+test.setup+"\n"+here.Replace(SurveyCommand().Script))
		cmd.Dir, cmd.Stderr = t.TempDir(), os.Stderr
		out, err := cmd.Output()
		require.NoError(t, err, test.setup)
		require.Equal(t, test.want+"\n", string(out), test.setup)
		require.Contains(t, Limit(string(out)), test.limit)
		require.Equal(t, test.limit == "", Limit(string(out)) == "")
	}
}
