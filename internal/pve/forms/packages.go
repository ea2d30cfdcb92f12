package forms

import (
	"strings"

	"github.com/pxrun/pxrun/internal/base/unread"
)

const packageStates = `(installed|not-installed|config-files|half-installed|unpacked|half-configured|triggers-awaited|triggers-pending)`

func simulation() shape {
	const counts = `^\d+ upgraded, .* to remove`
	return all(where(`^\d+ .*newly installed`, counts), some(counts), where(`^Inst `, `^Inst \S+ .*\(\S`))
}

// AptSimulation judges the output of an apt-get -s that has not run in a frame. A quiet apt prints no counts.
func AptSimulation(text string) error {
	known := all(some(`^(Inst|Remv|Purg|Conf) |^0 upgraded, 0 newly installed| is already the newest `), where(`^Inst `, `^Inst \S+ .*\(\S`))
	if !strings.Contains("\n"+text, "\nRemv ") && !strings.Contains("\n"+text, "\nPurg ") {
		known = all(known, where(`^\d+ upgraded, `, ` 0 to remove`)) // no removal may go unnoticed
	}
	if _, unknown := known(text); unknown != "" {
		return unread.Output("apt-get -s", unknown)
	}
	return nil
}

// AptState judges the package module's read, which has lines of dpkg-query, and then the output of apt-cache policy.
func AptState(text string) error {
	if _, unknown := prefixed("dpkg ", rows(`^`+packageStates+` \S`))(text); unknown != "" {
		return unread.Output("dpkg-query -W", unknown)
	}
	if _, unknown := sections("#policy", "#", some(`^\s+Candidate: `))(text); unknown != "" {
		return unread.Output("apt-cache policy", unknown)
	}
	return nil
}

// packageForms are those of apt and dpkg.
func packageForms() []form {
	const query = "dpkg-query -W"
	return []form{
		{
			reads: "node/packages packages/installed boot_packages", program: query, weight: Essential, exit: 1,
			hides: "read:packages release:",
			shape: all(some(` `+packageStates+`$`), where(`^[a-z0-9][^\s:]+ \d\S* \S+$`, ` `+packageStates+`$`)),
		},
		{reads: "archive/packages", program: query, weight: Essential, shape: some(`\t\w+ \w+ ` + packageStates + `\t`)},
		{reads: "built_from", program: query, weight: Essential, shape: some(`^\S+ \S+ \d`)},
		{reads: "guests/versions", program: query, weight: Essential, shape: some(`^\S+ (\d|$)`), exit: 1},
		{reads: "h_ceph_installed", program: query, shape: value(`^\d\S*$`)},
		{reads: "archive/arch", program: "dpkg --print-architecture", weight: Essential, shape: value(`^[a-z0-9-]+$`)},
		{reads: "packages/audit", program: "dpkg --audit", weight: Essential, shape: some(`^(The following |Another process has locked)`)},
		{reads: "packages/held", program: "apt-mark showhold", weight: Essential, shape: rows(`^[a-z0-9][\w.+:-]*$`)},
		{reads: "archive/auto", program: "apt-mark showauto", weight: Essential, shape: rows(`^[a-z0-9][\w.+:-]*$`)},
		{reads: "packages/policy", program: "apt-cache policy", weight: Essential, shape: all(some(`^\s+Installed: `), some(`^\s+Candidate: `))},
		{reads: "packages/origins", program: "apt-cache policy", weight: Essential, shape: some(`^Package files:|^ *-?\d+ \S*/`)},
		{reads: "packages/simulation", program: "apt-get -s dist-upgrade", weight: Essential, shape: simulation()},
		{reads: "uris", program: "apt-get --print-uris dist-upgrade", weight: Essential, shape: where(`^'|\.deb\b`, `^'.+' \S+ \d+`)},
		{
			reads: "u_updates", program: "apt list --upgradable", weight: Minor, hides: "updates:unread",
			shape: rows(`^([\w-]+$|\S*_Packages|/|Listing|[^\s/]+/\S* \d|(E|Error): )`),
		},
		{reads: "i_packages", program: "/var/log/dpkg.log", shape: some(`^([-+]\d{4}$|\d{4}-\d\d-\d\d )`)},
	}
}

// bootForms are those of the programs that predict the next boot.
func bootForms() []form {
	menu := sections("file @loader the EFI", "file ", before("|firmware ", prefixed("|", some(`^\s*(menuentry|set|default|timeout)\s`))))
	const driver = `^[^\s/,]+[/,] ?\S.*: (added|built|installed|broken)`
	// dkms 3.0.10 stops at a module without a valid dkms.conf, prints the modules before it, and exits with 0.
	drivers := all(where(`^Error! `, `^$`), some(driver), where(`^[^\s/,]+/\S+, .*: `, driver))
	unit := prefixed("unit ", some(`^(enabled|linked|alias|masked|static|indirect|disabled|generated|transient|bad|not-found)`))
	return []form{
		{reads: "boot_kernel", program: "uname -r", weight: Essential, shape: all(some(`^\d+\.\d`), rows(`^(\d+\.\d|\S+$)`)), hides: "reboot:"},
		{reads: "boot_since", program: "/proc/stat", weight: Essential, shape: some(`^btime \d+`), hides: "reboot:unread"},
		{reads: "boot_files kernel_sizes", program: "ls /boot", weight: Essential, shape: rows(`^(\d+ )?/boot/`), hides: "reboot:unread"},
		{reads: "boot_needrestart", program: "needrestart -b -r l", weight: Essential, shape: some(`^NEEDRESTART-`), optional: true},
		{reads: "boot_choice", program: "grub-fstest", shape: menu, partial: true},
		{reads: "boot_staged", program: "systemctl is-enabled networking", shape: unit, partial: true, hides: "next_boot:network:service"},
		{reads: "boot_cards", program: "udevadm test-builtin", shape: reported("udevadm"), partial: true, hides: "next_boot:nic:"},
		{reads: "boot_network", program: "ifquery -c -a", shape: reported("ifquery"), partial: true},
		{
			reads: "boot_loader", program: "efibootmgr -v", partial: true,
			hides: "next_boot:boot:order next_boot:boot:removable next_boot:boot:other-esp",
			shape: prefixed("firmware ", some(`^(Boot(Current:|Order:|[[:xdigit:]]{4})|No BootOrder|Timeout:|EFI variables)`)),
		},
		{reads: "boot_loader", program: "fsck.fat -n -l", shape: reported("fsck.fat"), partial: true, hides: "next_boot:boot:esp next_boot:boot:menu"},
		{reads: "esps", program: "fsck.fat -n -v", weight: Minor, shape: where(`^/dev/.* clusters`, `\d+/\d+ clusters`), partial: true},
		{reads: "boot_dkms", program: "dkms status", shape: drivers, partial: true},
	}
}
