package boot

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const grubESP = "uefi\nesp A\nfile:A /GRUB\nfile:A /EFI/PROXMOX/GRUBX64.EFI\nfile:A /vmlinuz-6.8\nfile:A /vmlinuz-7.0\n"

func TestTheNextKernelIsWholeOnEachUsablePartition(t *testing.T) {
	const (
		second     = "esp B\nfile:B /GRUB\nfile:B /vmlinuz-6.8\n"
		cut        = second + "file:B /vmlinuz-7.0\ndiffers:B /vmlinuz-7.0\n"
		systemd    = "esp B\nfile:B /LOADER/loader.conf\nfile:B /EFI/PROXMOX/7.0/vmlinuz-7.0\n"
		incomplete = "fix boot:incomplete"
		skipped    = "decide boot:menu"
	)
	for name, c := range map[string]struct{ loader, now, beforeKernel string }{
		"healthy":                  {grubESP, "", ""},
		"cut on the second":        {grubESP + cut, incomplete, ""},
		"cut under systemd-boot":   {onlyUEFI + "differs:A /EFI/proxmox/7.0/vmlinuz-7.0", incomplete, ""},
		"an unused kernel is cut":  {grubESP + "differs:A /vmlinuz-6.8", "", ""},
		"a former loader's copy":   {twoLoaders + "differs:A /EFI/PROXMOX/7.0/vmlinuz-7.0", "", ""},
		"cut on a dead disk":       {grubESP + cut + "unusable B", "note esp:B", "note esp:B"},
		"only the running kernel":  {grubESP + second, "fix boot:menu", ""},
		"systemd-boot after GRUB":  {grubESP + systemd, skipped, skipped},
		"systemd-boot before GRUB": {systemd + grubESP, "", ""},
		"only formatted":           {grubESP + "esp B\nfile:B /", skipped, skipped},
	} {
		edit := func(s *State) {
			s.loader, s.Running = parseLoader(c.loader), "6.8"
			s.Kernels, s.Initramfs = []string{"6.8", "7.0"}, []string{"6.8", "7.0"}
		}
		assert.Equal(t, c.now, restartFindings(Ahead{}, edit), name)
		assert.Equal(t, c.now, restartFindings(Ahead{Packages: true}, edit), name)
		assert.Equal(t, c.beforeKernel, restartFindings(Ahead{Packages: true, Kernel: true}, edit), name)
	}
}

func TestASkippedPartitionIsSetUpWithTheLoaderInUse(t *testing.T) {
	const empty = "esp B\nfile:B /\n"
	require.Equal(t, "proxmox-boot-tool init /dev/disk/by-uuid/B grub", parseLoader(grubESP + empty).proveNoneSkipped()[0].Advice)
	require.Equal(t, "proxmox-boot-tool init /dev/disk/by-uuid/B",
		parseLoader(onlyUEFI + empty + "started systemd-boot 257").proveNoneSkipped()[0].Advice)
}

func TestScenarioComparingCopies(t *testing.T) {
	// The partition is the folder esp. A mount replaces the mount point by a link to it.
	const node = `u=A device=A files='file:A /k/vmlinuz-7'
mkdir -p boot esp/k; echo image >boot/vmlinuz-7; echo initramfs >boot/initrd.img-7; cp boot/* esp/k
fstest() { if [ "$2" = cmp ]; then cmp -s "esp$3" "$4"; else (cd "esp$5" && stat -c '%s 2027 %n' -- *); fi; }
mount() { rmdir "$4" && ln -s "$PWD/esp" "$4"; }
umount() { rm "$1" && mkdir "$1"; }
`
	const (
		cut, noTool = "echo init >esp/k/initrd.img-7; ", "fstest() { return 127; }; "
		differs     = "differs:A /k/vmlinuz-7"
	)
	here := strings.NewReplacer(" /boot", " boot", `"/boot/`, `"boot/`, "/etc/", "etc/", "grub-fstest", "fstest")
	for _, c := range []struct{ edit, bySize, inFull string }{
		{"", "", ""},
		{cut, differs, differs},
		{"rm esp/k/initrd.img-7", differs, differs},
		{"echo IMAGE >esp/k/vmlinuz-7", "", differs},
		{cut + "touch boot/vmlinuz-10", "", differs},
		{cut + "touch boot/vmlinuz-10; mkdir -p etc/kernel; echo 7 >etc/kernel/proxmox-boot-pin", differs, differs},
		{cut + `mount() { echo "unknown filesystem type 'vfat'" >&2; return 32; }`, differs, differs},
		{noTool, "", ""},
		{noTool + cut, "", differs},
		{cut + "mount() { return 32; }", differs, "unusable A"},
	} {
		for inFull, want := range map[string]string{"": c.bySize, "yes": c.inFull} {
			text := "cd " + t.TempDir() + "; in_full=" + inFull + "\n" + node + c.edit + "\n" + here.Replace(copiesScript) + "compare_copies"
			r, err := testkit.NewLocal(t).Run(t.Context(), transport.Command{Script: text})
			require.NoError(t, err)
			assert.Equal(t, want, strings.TrimSpace(r.Out()), "%s, in full: %s", c.edit, inFull)
		}
	}
}
