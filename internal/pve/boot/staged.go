package boot

import (
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/major"
)

// editedFunc defines edited FILE…, which succeeds if one of the files has changed since the boot. It goes by ctime,
// which a restored backup cannot keep.
const editedFunc = `booted=$(awk '$1 == "btime" { print $2 }' /proc/stat 2>/dev/null)
edited() { for t in $(stat -c %Z "$@" 2>/dev/null); do [ "$t" -le "${booted:-0}" ] || return 0; done; return 1; }
`

const interfaceFiles = "/etc/network/interfaces /etc/network/interfaces.d /etc/network/interfaces.d/*"

// stagedScript finds settings that only a boot puts into effect. It starts no interpreter: status runs it too.
const stagedScript = editedFunc + `unit=$(systemctl is-enabled networking.service 2>/dev/null)
echo "unit $unit"
[ "$unit" = enabled ] || for u in systemd-networkd NetworkManager; do
	if [ "$(systemctl is-enabled $u.service 2>/dev/null)" = enabled ]; then echo "manager $u"; fi
done
i=/etc/network/interfaces
if [ -f $i.new ] && ! cmp -s $i $i.new; then echo pending; fi
if edited ` + interfaceFiles + `; then echo "edited network"; fi
if edited /var/lib/dpkg/info/grub-*.list; then echo "edited grub"; fi
if [ -e /lib/systemd/system/pve-sdn-commit.service ]; then echo commits; fi
echo "hostname $(hostname)"
if [ -f /etc/hostname ]; then awk 'NF && $1 !~ /^#/ { print "nextname", $1; exit }' /etc/hostname; fi
case $(systemctl is-enabled ssh.service 2>/dev/null) in disabled|masked)
	if systemctl is-active -q ssh.service && ! systemctl is-enabled -q ssh.socket 2>/dev/null; then echo nossh; fi;;
esac
if edited /etc/ssh/sshd_config /etc/ssh/sshd_config.d/* && command -v sshd >/dev/null && ! o=$(sshd -t 2>&1); then
	printf '%s\n' "$o" | sed 's/^/sshd /'
fi
[ -f /etc/fstab ] || exit 0
awk 'NF > 2 && $1 !~ /^#/ && $3 != "swap" && $4 !~ /(^|,)(noauto|nofail|_netdev|x-systemd.automount)(,|$)/ {
	gsub(/"/, "", $1); print $1, $2 }' /etc/fstab | while read -r device at; do
	case $device in
	UUID=*) p=/dev/disk/by-uuid/${device#*=};;
	LABEL=*|PARTUUID=*|PARTLABEL=*) p=;;
	/dev/*) p=$device;;
	*) continue;;
	esac
	[ -e "$p" ] || { [ "$p" != "$device" ] && findfs "$(printf %b "$device")" >/dev/null 2>&1; } ||
		printf 'absent %s %s\n' "$at" "$device"
done`

// sharedRead finds what pve-firewall-commit and pve-sdn-commit would activate. Comparing times spares five calls of
// pvesh; an edit that was rolled back counts too.
var sharedRead = frame.Read{Name: "boot_shared", Seconds: 10, Pmxcfs: true, Command: "sh -c " + shellescape.Quote(
	`if [ -e /etc/pve/local/host.fw.new ]; then echo firewall; fi
r=/etc/pve/sdn/.running-config
for k in zones vnets subnets controllers fabrics prefix-lists route-maps; do
	f=/etc/pve/sdn/$k.cfg
	if [ -e $r ]; then [ $f -nt $r ]; else [ -s $f ]; fi && echo "sdn $k"
done
exit 0`)}

// sdn finds pending SDN changes, which the boot of any one node applies if its packages have pve-sdn-commit.
func (n network) sdn(commits bool) (f findings) {
	if commits && n.has("sdn") {
		f.add(major.Decision, "sdn:pending",
			"the SDN "+list(n.facts["sdn"])+" were edited after the last apply, and the restart would apply them",
			"review the pending changes under Datacenter > SDN, then apply them: pvesh set /cluster/sdn")
	}
	return f
}

// proveSystem finds what would stop the boot, or lock pxrun out after it.
func (s State) proveSystem() (f findings) {
	if s.SettingsUnfinished {
		f.add(major.Decision, "boot:unfinished", "a change of the kernel settings has not reached the boot loader or the initramfs",
			"apply the kernel task again")
	}
	for _, entry := range s.system["absent"] {
		at, device, _ := strings.Cut(entry, " ")
		f.add(major.Decision, "fstab:"+at,
			"/etc/fstab mounts "+at+" from "+device+", which does not exist: the boot would stop in emergency mode",
			"correct or remove the line, or give it the option nofail")
	}
	now, _, _ := strings.Cut(s.system.last("hostname"), ".")
	if next, _, _ := strings.Cut(s.system.last("nextname"), "."); next != "" && next != now {
		f.add(major.Decision, "hostname", "/etc/hostname would rename "+now+" to "+next+" at the restart",
			"write "+now+" into /etc/hostname")
	}
	if s.system.has("nossh") {
		f.add(major.Decision, "ssh:service", "ssh.service runs now, and would not start after the restart",
			"systemctl unmask ssh.service; systemctl enable ssh.service")
	}
	if s.system.has("sshd") {
		f.add(major.Decision, "ssh:config", "sshd would not start with its edited configuration: "+s.system.last("sshd"),
			"correct it until sshd -t passes")
	}
	return f
}
