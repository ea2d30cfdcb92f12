package boot

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	firstGUID, secondGUID = "11111111-aaaa-4bbb-8ccc-000000000001", "22222222-aaaa-4bbb-8ccc-000000000002"

	// The entries have the forms of efibootmgr 17 and 18. Both append optional data directly, and 18 adds lines of bytes.
	bootEntries = `Timeout: 1 seconds
Boot0000* proxmox	HD(2,GPT,` + firstGUID + `,0x800,0x200000)/File(\EFI\proxmox\grubx64.efi)
      dp: 04 01 2a 00 / 7f ff 04 00
Boot0001* proxmox	PciRoot(0x0)/Pci(0x17,0x0)/Sata(1,65535,0)/HD(1,GPT,` + secondGUID + `,0x800,0xff800)/File(\EFI\PROXMOX\SHIMX64.EFI)..BO
Boot0002* UEFI OS	HD(1,GPT,` + secondGUID + `,0x800,0xff800)/\EFI\BOOT\BOOTX64.EFI0000424f
    data: 00 00 42 4f
Boot0003* UEFI OS	HD(2,GPT,` + firstGUID + `,0x800,0x200000)/File(\EFI\BOOT\BOOTX64.EFI)
Boot0004* UEFI: PXE IPv4	PciRoot(0x0)/Pci(0x1c,0x0)/MAC(525400000001,1)/IPv4(0.0.0.00.0.0.0,0,0)
Boot0005* UEFI Disk	PciRoot(0x0)/Pci(0x17,0x0)/Sata(1,65535,0)
Boot0006  proxmox	HD(1,GPT,` + secondGUID + `,0x800,0xff800)/File(\EFI\proxmox\shimx64.efi)
Boot0007* proxmox	HD(2,GPT,33333333-aaaa-4bbb-8ccc-000000000003,0x800,0x200000)/File(\EFI\proxmox\grubx64.efi)
Boot0008* Windows Boot Manager	HD(1,GPT,` + secondGUID + `,0x800,0xff800)/File(\EFI\Microsoft\Boot\bootmgfw.efi)WINDOWS
Boot0009* proxmox	HD(1,MBR,0xa1b2c,0x800,0xff800)/File(\EFI\proxmox\shimx64.efi)
Boot000A* debian	HD(2,GPT,` + firstGUID + `,0x800,0x200000)/File(\EFI\debian\grubx64.efi)
Boot000B* Linux Boot Manager	HD(1,GPT,` + secondGUID + `,0x800,0xff800)/File(\EFI\systemd\systemd-bootx64.efi)`

	copyOfGrub = "/EFI/BOOT/BOOTX64.EFI /EFI/proxmox /EFI/proxmox/shimx64.efi"
)

// twoPartitions runs the script on a host whose sda2 and sdb1 are EFI system partitions. updated are the script's parameters, and
// files those on sdb1.
func twoPartitions(t *testing.T, variables, updated, files string) string {
	t.Helper()
	root := t.TempDir()
	for id, device := range map[string]string{firstGUID: "sda2", secondGUID: "sdb1", "000a1b2c-01": "sdb1"} {
		require.NoError(t, os.WriteFile(filepath.Join(root, device), nil, 0o600))
		require.NoError(t, os.Symlink(device, filepath.Join(root, id)))
	}
	const standIns = `
lsblk() { case $(readlink "$3") in sda2) echo /dev/sda2 AAAA-0001 ;; *) echo /dev/sdb1 BBBB-0002 ;; esac; echo /dev/md0 CCCC-0003; }
timeout() { [ -z "$files" ] || { printf 'Checking file %s (SHORT)\n' $files; echo '/dev/sdb1: 3 files, 9/99 clusters'; }; }
`
	script := standIns + strings.ReplaceAll(entriesScript, "/dev/disk/by-partuuid", root) +
		`printf '%s\n' "$entries" | sed 's/^/firmware /'; describe_partitions ` + updated
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
	cmd.Env = append(os.Environ(), "entries="+variables+"\n"+bootEntries, "files="+files)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, string(out))
	return string(out)
}

func TestWhichPartitionTheFirmwareStarts(t *testing.T) {
	const mounted, first, both = "/dev/sda2", "AAAA-0001", "AAAA-0001 BBBB-0002"
	const systemd = "/EFI/proxmox /EFI/systemd/systemd-bootx64.efi"
	for name, c := range map[string]struct {
		current, order, updated, files string
		isOther                        bool
	}{
		"the mounted one":              {"0000", "0000,0001", mounted, copyOfGrub, false},
		"the other one":                {"0001", "0001,0000", mounted, copyOfGrub, true},
		"behind the network":           {"0001", "0004,0001,0000", mounted, copyOfGrub, true},
		"without an order":             {"0001", "", mounted, copyOfGrub, true},
		"unreadable":                   {"0001", "0001", mounted, "", true},
		"on an MBR disk":               {"0009", "0009", mounted, copyOfGrub, true},
		"its removable path":           {"0002", "0002", mounted, copyOfGrub, true},
		"the order was corrected":      {"0001", "0000,0001", mounted, copyOfGrub, false},
		"the order was spoilt":         {"0000", "0001,0000", mounted, copyOfGrub, true},
		"once":                         {"0000", "0000\nBootNext: 0001", mounted, copyOfGrub, true},
		"behind a missing file":        {"0001", "000A,0001", mounted, copyOfGrub, true},
		"behind a removed disk":        {"0007", "0007,0001", mounted, copyOfGrub, true},
		"only a removed disk":          {"0007", "0007,0000", mounted, copyOfGrub, false},
		"an inactive entry":            {"0000", "0006,0000", mounted, copyOfGrub, false},
		"an entry without its file":    {"0000", "0001,0000", mounted, "/EFI/BOOT", false},
		"another system":               {"0000", "0008,0000", mounted, copyOfGrub, false},
		"a stick that hands over":      {"0002", "0002,0000", mounted, "/EFI/BOOT/BOOTX64.EFI /EFI/CLOVER", false},
		"the own removable path":       {"0003", "0003,0001", mounted, copyOfGrub, false},
		"the network":                  {"0004", "0004,0001", mounted, copyOfGrub, false},
		"a whole disk":                 {"0005", "0005,0001", mounted, copyOfGrub, false},
		"software RAID":                {"0001", "0001,0000", "/dev/md0", copyOfGrub, false},
		"nothing is mounted":           {"0001", "0001,0000", "", copyOfGrub, false},
		"listed by proxmox-boot-tool":  {"000B", "000B", both, systemd, false},
		"unknown to proxmox-boot-tool": {"000B", "000B", first, systemd, true},
		"damaged, and once listed":     {"0001", "0001", first, "", false},
	} {
		setup := "uefi\nmounted\nsum g  /boot/efi/EFI/proxmox/grubx64.efi\n"
		if strings.HasPrefix(c.updated, first) {
			setup = "uefi\nesp " + first + "\n"
		}
		l := parseLoader(setup + twoPartitions(t, "BootCurrent: "+c.current+"\nBootOrder: "+c.order, c.updated, c.files))
		require.Equal(t, c.isOther, len(l.proveStartedPartition()) > 0, name)
	}
}

func TestAnotherESPStopsOnlyWhatOutdatesIt(t *testing.T) {
	started := twoPartitions(t, "BootCurrent: 0001", "/dev/sda2", copyOfGrub)
	const tool = "uefi\nesp A\nfile:A /GRUB\nfile:A /vmlinuz-7.0\n"
	const note, refusal = "note " + otherESP, "decide " + otherESP
	for name, c := range map[string]struct {
		loader, system string
		ahead          Ahead
		want           string
	}{
		"a reboot":             {signedGrub, "", Ahead{}, note},
		"a kernel in /boot":    {signedGrub, "", Ahead{Packages: true, Kernel: true}, note},
		"GRUB will be updated": {signedGrub, "", Ahead{Packages: true, Grub: true}, note + ", " + refusal},
		"GRUB was updated":     {signedGrub, "edited grub", Ahead{}, refusal},
		"GRUB of the tool":     {tool, "", Ahead{Packages: true, Grub: true}, note},
		"a kernel of the tool": {tool, "", Ahead{Packages: true, Kernel: true}, note + ", " + refusal},
	} {
		setup := strings.Replace(c.loader, "firmware BootCurrent: 000A\n", "", 1)
		require.Equal(t, c.want, restartFindings(c.ahead, func(s *State) {
			s.loader, s.system = parseLoader(setup+started), parseFacts(c.system)
		}), name)
	}
}

func TestTheFixForAnotherESPChangesOnlyItsLineInFstab(t *testing.T) {
	const others = "UUID=1 / ext4 defaults 0 1\n# LABEL=OLD /boot/efi vfat defaults 0 1\nUUID=2 /boot/efi2 vfat defaults 0 1\n"
	for line, want := range map[string]string{
		"LABEL=EFI\t/boot/efi\tvfat\tumask=0077 0 1\n": "\t/boot/efi\tvfat\tumask=0077 0 1\n",
		" /dev/sda2 /boot/efi vfat nofail\n":           " /boot/efi vfat nofail\n",
		"":                                             " /boot/efi vfat defaults 0 1\n",
	} {
		fstab := filepath.Join(t.TempDir(), "fstab")
		require.NoError(t, os.WriteFile(fstab, []byte(others+line), 0o600))
		l := parseLoader(map[bool]string{true: "fstab"}[line != ""])
		for command := range strings.SplitSeq(l.adoptScript(secondGUID, entry{file: "proxmox/grubx64.efi"}), " && ") {
			if edit, isEdit := strings.CutSuffix(command, "/etc/fstab"); isEdit {
				require.NoError(t, exec.CommandContext(t.Context(), "sh", "-c", edit+fstab).Run())
			}
		}
		text, err := os.ReadFile(fstab)
		require.NoError(t, err)
		require.Equal(t, others+"/dev/disk/by-partuuid/"+secondGUID+want, string(text))
	}
}
