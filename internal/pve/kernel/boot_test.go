package kernel

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// grubMenu has the shape of grub-mkconfig's output.
func grubMenu(chosen, arguments string) string {
	entry := func(title, id, kernel, arguments string) string {
		return "menuentry '" + title + "' --class os $menuentry_id_option '" + id + "' {\n\tif [ x$p = xxen ]; then insmod xzio; fi\n" +
			"\tlinux\t/boot/vmlinuz-" + kernel + " root=/dev/a ro " + arguments + "\n}\n"
	}
	return "if [ \"${next_entry}\" ] ; then\n set default=\"${next_entry}\"\n set next_entry=\nelse\n set default=\"" + chosen + "\"\nfi\n" +
		"function f {\n saved_entry=\"${chosen}\"\n}\nterminal_output gfxterm\n set timeout=30\n set timeout_style=menu\n set timeout=5\n" +
		"### BEGIN /etc/grub.d/10_linux ###\n" + entry("PVE", "gnulinux-simple-d", "6.10-pve", arguments) +
		"submenu 'Advanced options' $menuentry_id_option 'gnulinux-advanced-d' {\n" +
		entry("PVE 6.10", "gnulinux-6.10-pve-advanced-d", "6.10-pve", arguments) + entry("Rescue", "gnulinux-6.10-pve-recovery-d", "6.10-pve", "single") +
		entry("PVE 6.9", "gnulinux-6.9-pve-advanced-d", "6.9-pve", arguments) + "}\n" +
		"### BEGIN /etc/grub.d/40_custom ###\n" + entry("Mine", "mine", "6.9-pve", "")
}

func systemdMenu(chosen, firmware, arguments string) string {
	text := "timeout 3\ndefault " + chosen + "\nfirmware " + firmware + "\n"
	for _, k := range []string{"6.10-pve", "6.9-pve"} {
		text += "entry proxmox-" + k + ".conf\noptions  root=ZFS=r " + arguments + "\nlinux    /EFI/proxmox/" + k + "/vmlinuz-" + k + "\n"
	}
	return text
}

func TestPlanAsksWhatTheNextBootWillDo(t *testing.T) {
	const (
		menu, other, asked, vendor = "@loader A", "@loader B", "@modprobe", "@vendor /usr/lib/modprobe.d/z.conf"
		quiet, pinned, initramfs   = byGrub + "grub quiet\n", byGrub + "pin 6.9-pve\n", "update-initramfs -u -k all"
		pin, refresh, loaded       = "proxmox-boot-tool kernel pin 6.9-pve; ", "proxmox-boot-tool refresh", "loaded softdog\n"
	)
	old, load, msrs := one(Pin, "", "6.9-pve"), one(Load, "softdog", On), one(Option, "kvm.ignore_msrs", "0")
	for name, c := range map[string]struct {
		facts       string
		files       files
		want        Want
		runs, found string
	}{
		"the menu has it":      {quiet, files{menu: grubMenu("0", "quiet")}, set("quiet"), "", ""},
		"the menu is stale":    {quiet, files{menu: grubMenu("0", ""), grubFile: grubDefault + "=quiet"}, set("quiet"), "update-grub", ""},
		"an entry by hand":     {quiet, files{menu: grubMenu("Mine", "quiet")}, set("quiet"), "", `"Mine" from /etc/grub.d/40_custom`},
		"a saved entry":        {quiet, files{menu: grubMenu("${saved_entry}", "quiet") + "saved_entry=1>1"}, set("quiet"), "", `"Rescue"`},
		"nothing to read":      {quiet, files{menu: ""}, set("quiet"), "", "A has no boot entry"},
		"one ESP is gone":      {quiet + "esp\nlost 1234-ABCD", files{menu: grubMenu("0", "quiet")}, set("quiet"), "", "1234-ABCD does not exist"},
		"the menu's timeout":   {quiet, files{menu: grubMenu("0", ""), menuFile: `GRUB_TIMEOUT="5"`}, one(Menu, "timeout", "5"), "", ""},
		"a stale timeout":      {quiet, files{menu: grubMenu("0", ""), menuFile: `GRUB_TIMEOUT="9"`}, one(Menu, "timeout", "9"), "update-grub", ""},
		"pinned by ID":         {pinned, files{menu: grubMenu("gnulinux-advanced-d>gnulinux-6.9-pve-advanced-d", "")}, old, "", ""},
		"pinned to no entry":   {pinned, files{menu: grubMenu("gnulinux-advanced-x>gnulinux-6.9-pve-advanced-x", "")}, old, pin + "update-grub", ""},
		"a later default":      {pinned, files{menu: grubMenu("0", ""), grubFile + ".d/z.cfg": " export GRUB_DEFAULT=0"}, old, "", "grub.d/z.cfg"},
		"one boot of another":  {pinned, files{menu: grubMenu("1>2", "") + "next_entry=1>0"}, old, "", "next_entry"},
		"pinned without a pin": {byGrub, files{menu: grubMenu("1>2", ""), grubFile: `GRUB_DEFAULT="1>2"`}, one(Pin, "", ""), "", grubFile},
		"the second ESP is stale": {
			bySystemd + "pin 6.9-pve", files{menu: systemdMenu("proxmox-6.9-pve.conf", "", ""), other: systemdMenu("proxmox-*", "", "")}, old, pin + refresh, "",
		},
		"the firmware chooses": {
			bySystemd + "pin 6.9-pve", files{menu: systemdMenu("proxmox-6.9-pve.conf", "proxmox-6.10-pve.conf", "")}, old, "", "in the firmware",
		},
		"the firmware chooses once": {
			bySystemd + "pin 6.9-pve", files{menu: systemdMenu("proxmox-6.9-pve.conf", "\noneshot proxmox-6.10-pve.conf", "")},
			old, "", "'s one-time entry",
		},
		"the firmware repeats the pinned kernel": {
			bySystemd + "pin 6.9-pve", files{menu: systemdMenu("proxmox-6.9-pve.conf", "@saved\nsaved proxmox-6.9-pve.conf", "")},
			old, "", "",
		},
		"systemd-boot has it":     {bySystemd, files{cmdlineFile: "root=a", menu: systemdMenu("proxmox-*", "", "")}, one(Argument, "a", ""), "", ""},
		"systemd-boot is stale":   {bySystemd, files{cmdlineFile: "root=a", menu: systemdMenu("proxmox-*", "", "a")}, one(Argument, "a", ""), refresh, ""},
		"a package's blacklist":   {byGrub + loaded, files{"/etc/modules": "softdog", asked: "blacklist softdog", vendor: "blacklist softdog"}, load, "", "z.conf"},
		"an install line":         {byGrub + loaded, files{"/etc/modules": "softdog", asked: "install softdog /bin/true"}, load, "", "an install line"},
		"an argument's blacklist": {byGrub + loaded + "grub module_blacklist=a,softdog", files{"/etc/modules": "softdog"}, load, "", "module_blacklist=a,softdog"},
		"only this boot's blacklist": {
			"menu\ncmdline BOOT_IMAGE=/a modprobe.blacklist=a,softdog\n" + loaded,
			files{"/etc/modules": "softdog", asked: "blacklist a\nblacklist softdog"}, load, "", "",
		},
		"a dependency loads it": {
			byGrub + "loaded a c\nholder:a c", files{ownConf: "blacklist a", noteFile: "blacklist a earlier"}, one(Blacklist, "a", On), "", "depend on it: c",
		},
		"the initramfs loads it": {byGrub, files{ownConf: "blacklist a_b", "@initramfs": "a-b x=1"}, one(Blacklist, "a_b", On), "", "initramfs-tools"},
		"an argument wins":       {byGrub + "grub kvm.ignore-msrs", files{ownConf: "options kvm ignore_msrs=0"}, msrs, "", "kvm.ignore-msrs"},
		"an argument agrees":     {byGrub + "grub kvm.ignore_msrs=N", files{ownConf: "options kvm ignore_msrs=0"}, msrs, "", ""},
		"a package's option is earlier": {
			byGrub, files{ownConf: "options kvm ignore_msrs=0", vendor: "options kvm ignore_msrs=1", asked: "options kvm ignore_msrs=1\noptions kvm ignore_msrs=0"},
			msrs, "", "",
		},
		"a package's option is later": {
			byGrub, files{ownConf: "options kvm ignore_msrs=0", vendor: "options kvm ignore_msrs=1", asked: "options kvm ignore_msrs=0\noptions kvm ignore_msrs=1"},
			msrs, lastModprobeFile + "; " + initramfs, "",
		},
		"a package's option is last": {
			byGrub, files{lastModprobeFile: "options kvm ignore_msrs=0", vendor: "options kvm ignore_msrs=1", asked: "options kvm ignore_msrs=1"}, msrs, "", "z.conf",
		},
		"an argument twice": {"menu\ncmdline BOOT_IMAGE=/a a-b=1 a_b=1\ngrub a-b=1 a_b=1", nil, set("a_b=1"), "", ""},
		"a flag as a word":  {byGrub, files{ownConf: "options kvm ignore_msrs=N"}, msrs, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			p, refusal := stateOf(t, c.facts, c.files).Plan(c.want)
			require.Nil(t, refusal)
			var written []string
			for _, e := range p.Edits[1:] {
				written = append(written, e.Path)
			}
			require.Equal(t, c.runs, strings.Join(slices.Concat(written, p.commands, p.Updates, p.loads), "; "))
			require.Empty(t, p.Reboot)
			if c.found == "" {
				require.Empty(t, p.Findings)
				return
			}
			require.Len(t, p.Findings, 1)
			require.Contains(t, p.Findings[0].Text, c.found)
		})
	}
}

func TestArgumentsThatDiffer(t *testing.T) {
	for a, b := range map[string]string{
		"console=a console=b": "console=b console=a", "x=a-b": "x=a_b",
		"hugepagesz=1G hugepages=4 hugepagesz=2M hugepages=4": "hugepagesz=1G hugepagesz=2M hugepages=4",
	} {
		require.False(t, ArgumentOf(a).same(a, b), a)
	}
}

func TestNoESPToWriteToIsRefused(t *testing.T) {
	_, refusal := stateOf(t, bySystemd+"lost 1234-ABCD", nil).Plan(one(Pin, "", "6.9-pve"))
	require.NotNil(t, refusal)
	require.Contains(t, refusal.Saw, "1234-ABCD")
}

func TestTheMenuIsOnTheDiskBeforeTheNoteSaysSo(t *testing.T) {
	p := Plan{Edits: []Edit{{Path: noteFile}}, Updates: []string{"update-grub"}}
	require.Contains(t, p.Script(), "update-grub\nsync -f /boot /etc\nput "+noteFile)
}
