package kernel

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

const (
	common = "boot now\nMemTotal: 67108864 kB\nrunning 6.9-pve\nkernel 6.10-pve\nkernel 6.9-pve\nloaded zfs kvm nouveau igb\n" +
		"builtin pci-stub.ko\nmodule vfio_pci\ndriver eno1 ../../module/igb\n/sys/module/kvm/parameters/ignore_msrs:N\n" +
		"/sys/module/zfs/parameters/zfs_arc_max:0\n/sys/module/zfs/parameters/zfs_arc_min:0\n"
	byGrub    = "menu\ncmdline BOOT_IMAGE=/boot/vmlinuz root=/dev/a ro quiet\n"
	bySystemd = "esp\nmenu\ncmdline initrd=\\EFI\\proxmox\\6.9-pve\\initrd.img root=ZFS=r boot=zfs\n"
	dropIn    = "/etc/default/grub.d/a.cfg"
	zfsConf   = modprobeDir + "zfs.conf"
	ownConf   = modprobeDir + "pxrun.conf"
)

type files = map[string]string

func stateOf(t *testing.T, facts string, all files) State {
	t.Helper()
	text := common + facts + "\n"
	for _, name := range slices.Sorted(maps.Keys(all)) { // answers, which begin with @, come last
		text += "file " + name + "\n|" + strings.ReplaceAll(all[name], "\n", "\n|") + "\n"
	}
	s, err := Parse(frame.Answer{Text: []byte(text)})
	require.NoError(t, err)
	return s
}

func set(arguments ...string) Want { return Want{Values: ArgumentValues(arguments)} }

func one(kind, name, value string) Want { return Want{Values: Values{{kind, name}: value}} }

func TestPlanEditsWhatIsNamed(t *testing.T) {
	const initramfs, refresh = "update-initramfs -u -k all", "proxmox-boot-tool refresh"
	for name, c := range map[string]struct {
		facts         string
		before, after files
		want          Want
		runs          string
		reboot        bool
	}{
		"quotes and comments stay": {
			byGrub + `grub acpi_osi="Windows 2015" m=1\$2`,
			files{grubFile: "#" + grubDefault + "=old\n" + grubDefault + `="acpi_osi=\"Windows 2015\" m=1\\\$2" # why`},
			files{grubFile: "#" + grubDefault + "=old\n" + grubDefault + `="acpi_osi=\"Windows 2015\" m=1\\\$2 iommu=pt" # why`},
			set("iommu=pt"), "update-grub", true,
		},
		"a drop-in overrides, with GRUB on an ESP": {
			byGrub + "esp\ngrub splash", files{grubFile: grubDefault + "=quiet", dropIn: grubDefault + "='splash'"},
			files{dropIn: grubDefault + "='splash iommu=pt'"}, set("iommu=pt"), refresh, true,
		},
		"a key over two files stays with the recovery entries": {
			byGrub + "grub root=ZFS=r console=ttyS1 console=tty0 quiet",
			files{grubFile: grubDefault + `="console=tty0 quiet"`, dropIn: `GRUB_CMDLINE_LINUX="$GRUB_CMDLINE_LINUX root=ZFS=r console=ttyS1"`},
			files{grubFile: grubDefault + `="quiet"`, dropIn: `GRUB_CMDLINE_LINUX="$GRUB_CMDLINE_LINUX root=ZFS=r console=ttyS0 console=tty0"`},
			set("console=ttyS0", "console=tty0"), "update-grub", true,
		},
		"the menu makes no reboot due": {
			byGrub + "grub quiet", files{menuFile: "GRUB_TIMEOUT=\"1\"\nGRUB_TIMEOUT_STYLE=\"menu\""},
			files{menuFile: "GRUB_TIMEOUT_STYLE=\"menu\"\nGRUB_TIMEOUT=\"9\""}, one(Menu, "timeout", "9"), "update-grub", false,
		},
		"no assignment yet": {
			byGrub + "grub", files{grubFile: "A=1"}, files{grubFile: "A=1\n" + grubDefault + `="quiet"`}, set("quiet"), "update-grub", false,
		},
		"systemd-boot loses one value, before the arguments of init": {
			bySystemd + "grub quiet", files{cmdlineFile: "root=ZFS=r console=a console=b boot=zfs -- console=a", grubFile: grubDefault + "=quiet"},
			files{cmdlineFile: "root=ZFS=r boot=zfs console=b -- console=a"}, Want{Without: []string{"console=a"}}, refresh, true,
		},
		"huge pages keep their pairs": {
			bySystemd, files{cmdlineFile: "root=a hugepages=9"}, files{cmdlineFile: "root=a hugepagesz=1G hugepages=4 hugepagesz=2M hugepages=8"},
			set("hugepagesz=1G", "hugepages=4", "hugepagesz=2M", "hugepages=8"), refresh, true,
		},
		"edited by hand, and not running": {
			byGrub + "grub iommu=pt", files{grubFile: grubDefault + "=iommu=pt"}, files{}, set("iommu=pt"), "update-grub", true,
		},
		"an interrupted run": {byGrub, files{noteFile: "todo initramfs\ntodo loader"}, files{}, Want{}, initramfs + "; update-grub", false},
		"the installer's limit": {
			bySystemd, files{zfsConf: "# ours\noptions zfs zfs_arc_max=1 \\\n  l2arc_noprefetch=0"},
			files{zfsConf: "# ours\noptions zfs zfs_arc_max=4294967296 l2arc_noprefetch=0"}, Want{Values: Values{ARCMax: "4294967296"}},
			"echo 4294967296 >/sys/module/zfs/parameters/zfs_arc_max; " + initramfs + "; " + refresh, false,
		},
		"an option goes from every file": {
			byGrub, files{ownConf: "options kvm a=1", zfsConf: "options kvm a=2 b"}, files{ownConf: "", zfsConf: "options kvm b"},
			one(Option, "kvm.a", ""), initramfs, true,
		},
		"a module that is not loaded": {
			byGrub, nil, files{ownConf: "options vfio_pci ids=1:2"}, one(Option, "vfio_pci.ids", "1:2"), initramfs, false,
		},
		"a loaded module is blacklisted": {
			byGrub, files{"/etc/modules": "vfio-pci\nnouveau"}, files{"/etc/modules": "vfio-pci", ownConf: "blacklist nouveau"},
			Want{Values: Values{{Blacklist, "nouveau"}: On, {Load, "nouveau"}: ""}}, initramfs, true,
		},
		"listed, and not loaded": {byGrub, files{"/etc/modules": "vfio-pci"}, files{}, one(Load, "vfio_pci", On), "modprobe vfio_pci", false},
		"the running kernel is pinned": {
			bySystemd, nil, files{}, one(Pin, "", "6.9-pve"), "proxmox-boot-tool kernel pin 6.9-pve; " + refresh, false,
		},
		"the pin goes": {byGrub + "pin 6.9-pve", nil, files{}, one(Pin, "", ""), "proxmox-boot-tool kernel unpin; update-grub", true},
	} {
		t.Run(name, func(t *testing.T) {
			p, refusal := stateOf(t, c.facts, c.before).Plan(c.want)
			require.Nil(t, refusal)
			require.False(t, p.Empty())
			written := files{}
			for _, e := range p.Edits[1:] {
				written[e.Path] = strings.TrimSuffix(e.New, "\n")
			}
			require.Equal(t, c.after, written)
			require.Equal(t, c.runs, strings.Join(slices.Concat(p.commands, p.Updates, p.loads), "; "))
			require.Equal(t, c.reboot, len(p.Reboot) > 0)
		})
	}
}

func TestPlanRefuses(t *testing.T) {
	for saw, c := range map[string]struct {
		facts string
		files files
		want  Want
	}{
		"cannot edit":                {byGrub + "grub a b", files{grubFile: grubDefault + `="a $(echo b)"`}, set("c")},
		"compute the boot":           {byGrub + "grub a", files{grubFile: grubDefault + "=a\nif false; then\n" + grubDefault + "=b\nfi"}, set("c")},
		"cannot evaluate":            {byGrub, nil, one(Argument, "quiet", "")},
		"has no root=":               {bySystemd, nil, set("c")},
		"not booted by its own GRUB": {"menu\ncmdline root=/dev/a", nil, set("c")},
		"not a single boot":          {bySystemd, files{cmdlineFile: `root=a o="x y" o=z`}, Want{Without: []string{"o=z"}}},
		"has no module vfoi":         {byGrub, nil, one(Load, "vfoi", On)},
		"built into":                 {byGrub, nil, one(Option, "pci_stub.ids", "1")},
		"connected NIC eno1":         {byGrub, nil, one(Blacklist, "igb", On)},
		"igb is the driver of":       {byGrub + "grub", nil, set("modprobe.blacklist=nouveau,igb")},
		"renames the NICs":           {byGrub + "grub", nil, set("net.ifnames=0")},
		"without its network":        {"menu\ncmdline BOOT_IMAGE=/a net.ifnames=0\ngrub net.ifnames=0", nil, one(Argument, "net.ifnames", "")},
		"zfs_arc_min of 2048":        {byGrub, nil, Want{Values: Values{ARCMax: "2147483648"}}},
		"memory of 65536":            {byGrub, nil, Want{Values: Values{ARCMax: "68719476736"}}},
		"below 32 MiB":               {byGrub, nil, Want{Values: Values{ARCMin: "16"}}},
		"6.8-pve is not":             {byGrub, nil, one(Pin, "", "6.8-pve")},
		EmptyList:                    {byGrub + "empty-list", nil, one(Pin, "", "6.9-pve")},
		"with fallback_kernel":       {byGrub + "once\npin 6.9-pve", nil, one(Pin, "", "")},
	} {
		_, refusal := stateOf(t, c.facts, c.files).Plan(c.want)
		require.NotNil(t, refusal, saw)
		require.Contains(t, refusal.Saw, saw)
	}
}

func TestDifferencesAreThoseOfNotedSettings(t *testing.T) {
	for _, c := range []struct {
		note, conf, want string
		missed, atOnce   bool
	}{
		{note: "argument quiet now"},
		{note: "argument iommu now", want: "argument iommu (configured: iommu=pt, running: not set)"},
		{note: "argument iommu old", want: "argument iommu (configured: iommu=pt, running: not set)", missed: true},
		{note: "option kvm.ignore_msrs now", conf: "options kvm ignore_msrs=0"},
		{note: "option kvm.ignore_msrs now", conf: "options kvm ignore_msrs", want: "option kvm.ignore_msrs (configured: 1, running: N)"},
		{note: "option kvm.hidden now", conf: "options kvm hidden=1", want: "option kvm.hidden (configured: 1, running: the former value)"},
		{note: "option kvm.hidden old", conf: "options kvm hidden=1"},
		{note: "blacklist nouveau now"},
		{note: "blacklist nouveau old", conf: "blacklist nouveau", want: "blacklist nouveau (now loaded)", missed: true},
		{"option zfs.zfs_arc_max old", "options zfs zfs_arc_max=9", "option zfs.zfs_arc_max (configured: 9, running: 0)", true, true},
	} {
		all := stateOf(t, byGrub+"grub quiet iommu=pt", files{noteFile: c.note, ownConf: c.conf}).Differences()
		require.Equal(t, c.want, List(all), c.note)
		for _, d := range all {
			require.Equal(t, []bool{c.missed, c.atOnce}, []bool{d.Missed, d.NeedsNoReboot}, c.note)
		}
	}
}

func FuzzPlan(f *testing.F) {
	f.Add(common + byGrub + "grub a\nfile " + grubFile + "\n|" + grubDefault + "='a'\nfile " + zfsConf + "\n|options zfs a=1\n")
	f.Add(common + bySystemd + "file " + cmdlineFile + "\n|root=a \"b c\" -- d\n")
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse(frame.Answer{Text: []byte(text)})
		require.NoError(t, err)
		s.Own()
		s.Differences()
		if p, refusal := s.Plan(Want{Values: Values{{Argument, "a"}: "a=1", {Option, "zfs.a"}: ""}}); refusal == nil {
			require.Equal(t, noteFile, p.Edits[0].Path)
		}
	})
}
