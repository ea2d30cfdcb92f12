package boot

import (
	_ "embed"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/major"
)

// editedFunc defines edited FILE…, which succeeds if one of the files has changed since the boot. It goes by ctime,
// which a restored backup cannot keep. The reads of one worker share BOOTED.
const editedFunc = `edited() {
	[ -n "$BOOTED" ] || : ${BOOTED:=$(awk '$1 == "btime" { print $2 }' /proc/stat 2>/dev/null)}
	for t in $(stat -c %Z "$@" 2>/dev/null); do [ "$t" -le "${BOOTED:-0}" ] || return 0; done
	return 1
}
`

const interfaceFiles = "/etc/network/interfaces /etc/network/interfaces.d /etc/network/interfaces.d/*"

// stagedScript finds settings that only a boot puts into effect. It starts no interpreter: status runs it too.
var stagedScript = editedFunc + servicesScript + partitionsScript + BtrfsScript + shellfile.Fill(stagedFile, "interfaceFiles", interfaceFiles)

//go:embed staged.sh
var stagedFile string

// sharedRead runs mountsScript and keysScript, and finds what pve-firewall-commit and pve-sdn-commit would activate.
// Comparing times spares five calls of pvesh; an edit that was rolled back counts too.
var sharedRead = frame.Read{Name: "boot_shared", Seconds: 10, Pmxcfs: true, Command: "sh -c " + shellescape.Quote(
	editedFunc+hostPathsScript+mountsScript+keysScript+`if [ -e /etc/pve/local/host.fw.new ]; then echo firewall; fi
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
			"the SDN "+list(n.facts["sdn"])+" were edited after the last apply, and the reboot would apply them",
			"review the pending changes under Datacenter > SDN, then apply them: pvesh set /cluster/sdn")
	}
	return f
}

// proveSystem finds what would stop the boot, or lock pxrun out after it.
func (s State) proveSystem() (f findings) {
	if s.SettingsUnfinished {
		f.add(major.Decision, "boot:unfinished", "a change of the kernel settings has not been written to the boot loader or the initramfs",
			"apply the kernel task again")
	}
	for _, entry := range s.system["absent"] {
		at, device, _ := strings.Cut(entry, " ")
		f.add(major.Decision, "fstab:"+at,
			"/etc/fstab mounts "+at+" from "+device+", which does not exist: the boot would stop in emergency mode",
			"correct or remove the line, or add the option nofail to the line")
	}
	for _, volume := range s.system["prompt"] {
		f.add(major.Decision, "passphrase:"+volume, "the boot waits until somebody enters the passphrase of the encrypted volume "+volume,
			"unlock the volume with an existing key file, a TPM or clevis; or accept this problem, and enter the passphrase at each reboot")
	}
	now, _, _ := strings.Cut(s.system.last("hostname"), ".")
	if next, _, _ := strings.Cut(s.system.last("nextname"), "."); next != "" && next != now {
		f.add(major.Decision, "hostname", "/etc/hostname would rename "+now+" to "+next+" at the reboot",
			"write "+now+" into /etc/hostname")
	}
	if s.system.has("nossh") {
		f.add(major.Decision, "ssh:service", "ssh.service is running, but would not start after the reboot",
			"systemctl unmask ssh.service; systemctl enable ssh.service")
	}
	if s.system.has("sshd") {
		f.add(major.Decision, "ssh:config", "sshd would not start with its edited configuration: "+s.system.last("sshd"),
			"correct the configuration until sshd -t passes")
	}
	return slices.Concat(f, s.proveServices(), s.proveMounts(), s.proveBtrfs())
}
