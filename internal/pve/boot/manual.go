package boot

// What was started, mounted or created by hand works now, and is gone after the boot.

import (
	_ "embed"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

var (
	//go:embed services.sh
	servicesFile string
	//go:embed host_paths.sh
	hostPathsScript string
	// mountsScript uses the result of hostPathsScript.
	//go:embed mounts.sh
	mountsScript string
	// keysScript uses the functions of mountsScript.
	//go:embed keys.sh
	keysScript string

	servicesScript = shellfile.Fill(servicesFile, "services", strings.Join(pve.Services, " ")) + "\n"
)

// bridgesRead names the bridges of the running guests, without those of snapshots.
var bridgesRead = frame.Read{Name: "boot_bridges", Seconds: 20, Pmxcfs: true, Command: "sh -c " + shellescape.Quote(
	guest.RunningFunc+`cd /etc/pve/local 2>/dev/null || exit 0
configs=
for g in $(running_guests); do
	case $g in vm:*) configs="$configs qemu-server/${g#*:}.conf" ;; *) configs="$configs lxc/${g#*:}.conf" ;; esac
done
[ -z "$configs" ] || grep -sE '^(\[|net[0-9]+:)' /dev/null $configs |
	awk -F: '$2 ~ /^\[/ { past[$1] = 1 } !($1 in past) && sub(/.*[ ,]bridge=/, "") { sub(/,.*/, ""); print "bridge", $0 }'`)}

func (s State) proveServices() (f findings) {
	for _, line := range s.system["unstarted"] {
		unit, state, _ := strings.Cut(line, " ")
		remedy := "systemctl enable " + unit
		if state == "masked" {
			remedy = "systemctl unmask " + unit + "; " + remedy
		}
		f.add(major.Decision, "service:"+unit, unit+" is "+state+", and would not start after the reboot", remedy)
	}
	return f
}

func (s State) proveMounts() (f findings) {
	text := ""
	for _, line := range s.system.withPrefix("storage", "|") {
		if strings.TrimSpace(line) == line { // a section begins
			text += "\n"
		}
		text += line + "\n"
	}
	node, _, _ := strings.Cut(s.system.last("hostname"), ".")
	for _, entry := range storage.ParseStorages([]byte(text)) {
		kind := major.Note
		if needsItsMount(entry) {
			kind = major.Decision
		}
		if storage.EnabledOn(entry, node) {
			s.proveMount(&f, kind, "storage:"+entry.ID, "the storage "+entry.ID, entry)
		}
	}
	for _, line := range s.system["bound"] {
		user, rest, _ := strings.Cut(line, " ")
		path, only, _ := strings.Cut(rest, " ")
		if only == "" || only == node {
			subject := "the folder " + path + " of " + strings.Replace(user, ":", " ", 1)
			s.proveMount(&f, major.Decision, user, subject, config.Section{Values: map[string]string{"path": path}})
		}
	}
	return f
}

// proveMount adds a finding, once for each name, if the next boot would not make the path or pool of entry available.
func (s State) proveMount(f *findings, kind major.Kind, name, subject string, entry config.Section) {
	at := lists.First(s.system["unmounted"], func(at string) bool { return strings.HasPrefix(entry.Values["path"]+"/", at+"/") })
	switch root := s.lockedRoot(entry); {
	case slices.ContainsFunc(*f, func(known major.Finding) bool { return known.Name == name }):
	case root != "":
		f.add(kind, name, subject+" needs the ZFS key of "+root+", which is not loaded at boot",
			"set keylocation to a file or URL, and enable a unit that runs zfs load-key "+root+" before zfs-mount.service")
	case at != "":
		f.add(kind, name, subject+" is on "+at+", which is not mounted at boot",
			"add "+at+" to /etc/fstab, with the option nofail and without noauto; for a ZFS dataset with canmount=noauto, set canmount=on")
	}
}

// lockedRoot is the encryption root under a path or pool if its key was loaded by hand, or "".
func (s State) lockedRoot(entry config.Section) string {
	for _, line := range s.system["locked"] {
		dataset, rest, _ := strings.Cut(line, " ")
		root, at, _ := strings.Cut(rest, " ")
		isPool := entry.Type == "zfspool" && entry.Values["pool"] == dataset
		if isPool || strings.HasPrefix(entry.Values["path"]+"/", at+"/") {
			return root
		}
	}
	return ""
}

// needsItsMount reports whether a storage would be inactive without its mount, or guests would lack their disks.
func needsItsMount(entry config.Section) bool {
	return storage.HoldsDisks(entry) || !slices.Contains([]string{"", "0", "no", "off", "false"}, entry.Values["is_mountpoint"])
}

// ofAService matches the interfaces that VPNs and container engines create for themselves.
var ofAService = lazy.Compile(`^(wg|wt|tailscale|zt|tun|nebula|docker|br-|virbr|lxcbr)`)

// madeByHand finds the guests' bridges and corosync's addresses that the configuration does not bring up.
func (n network) madeByHand() (f findings) {
	if n.has("broken") || !n.has("conf") {
		return nil
	}
	// A stanza alone brings nothing up.
	started := network{facts{"conf": lists.Filter(n.facts["conf"], func(line string) bool { return !strings.HasPrefix(line, "iface") })}}
	for _, bridge := range lists.AppendNew([]string{}, n.facts["bridge"]...) {
		if !started.uses(bridge) && !ofAService.MatchString(bridge) {
			f.add(major.Decision, "network:bridge:"+bridge, "running guests use the bridge "+bridge+", which is not created at boot",
				"add the bridge to /etc/network/interfaces, with the line: auto "+bridge)
		}
	}
	if slices.Contains(n.facts["edited"], "network") {
		return f // network:unapplied names the addresses
	}
	for _, line := range n.facts["ring"] {
		address, device, _ := strings.Cut(line, " ")
		if !ofAService.MatchString(device) && !slices.Contains(n.facts["conf"], "allow-hotplug "+device) {
			f.add(major.Decision, "network:address:"+device, "corosync uses "+address+" on "+device+", but this address is not configured at boot",
				"add the address to /etc/network/interfaces, with the line: auto "+device)
		}
	}
	return f
}
