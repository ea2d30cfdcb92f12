package boot

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/stretchr/testify/require"
)

// restartFindings judges a node of Proxmox VE 9 that runs kernel 7.0 and is sound but for edit.
func restartFindings(ahead Ahead, edit func(*State)) string {
	s := State{
		Boot:   packages.Boot{Running: "7.0", Kernels: []string{"7.0"}, Initramfs: []string{"7.0"}},
		loader: parseLoader(signedGrub), network: network{parseFacts("unit enabled")},
		installed: map[string]string{"pve-manager": "9.1", "systemd": "257", "grub-efi-amd64": "2.12"},
	}
	edit(&s)
	var found []major.Finding
	for _, p := range s.Restart(ahead) {
		found = append(found, p.Findings...)
	}
	return brief(found)
}

func TestOnlyWhatChangesStandsAgainstARestart(t *testing.T) {
	const oldGrub, newGrub = signedGrub + "sum old  /boot/efi/EFI/proxmox/grubx64.efi", "edited grub"
	grub := func(text, system string) func(*State) {
		return func(s *State) { s.loader, s.system = parseLoader(text), parseFacts(system) }
	}
	net := func(text string) func(*State) { return func(s *State) { s.network = network{parseFacts(text)} } }
	newKernel := func(s *State) { s.Kernels, s.Initramfs = []string{"7.0", "7.1"}, []string{"7.0", "7.1"} }
	cephOn := func(installed string) func(*State) {
		return func(s *State) {
			s.installed["ceph-base"] = installed
			s.cephVersions = ceph.Versions{"mon": {"ceph version 19.2.3": 1, "ceph version 18.2.4": 2}}
		}
	}
	for name, c := range map[string]struct {
		edit        func(*State)
		now, before string // before an installation with a kernel and GRUB
	}{
		"sound":               {func(*State) {}, "", ""},
		"dpkg":                {func(s *State) { s.unfinished = []string{"a"} }, "decide dpkg", ""},
		"no initramfs":        {func(s *State) { s.Initramfs = nil }, "fix kernel:initramfs", ""},
		"a lost pin":          {func(s *State) { s.Pin = "6.8" }, "decide kernel:missing, note boot:menu", "decide kernel:missing"},
		"an old menu":         {newKernel, "note boot:menu", ""},
		"a menu of the past":  {func(s *State) { newKernel(s); s.Running = "6.8" }, "note kernel:fallback, fix boot:menu", ""},
		"GRUB long since old": {grub(oldGrub, ""), "note boot:grub", ""},
		"GRUB newly old":      {grub(oldGrub, newGrub), "fix boot:grub", ""},
		"an unused old GRUB":  {grub(signedGrub+"sum old  /boot/efi/EFI/BOOT/grubx64.efi", newGrub), "note boot:grub", ""},
		"unmounted":           {grub("uefi\nfstab", ""), "note boot:mount", "note boot:mount, fix boot:mount, fix boot:grub"},
		"another loader":      {grub(signedGrub+"firmware BootCurrent: 0002", ""), "note boot:loader", "note boot:loader"},
		"ESP not in fstab":    {grub("uefi", ""), "note boot:esp", "note boot:esp"},
		"one ESP is lost":     {grub(onlyUEFI+"esp B", "esp-present A\nesp-missing B"), "note esp:B", "note esp:B"},
		"no readable ESP":     {grub("esp B", "esp-present B"), "note esp:B, decide boot:esp", "note esp:B, decide boot:esp"},
		"an empty ESP":        {grub("uefi\nesp A\nfile:A /EFI", ""), "decide boot:esp", "decide boot:esp"},
		"no GRUB for a BIOS":  {grub("esp A\nfile:A /loader/loader.conf", ""), "decide boot:esp", "decide boot:esp"},
		"another manager":     {net("unit disabled\nmanager NetworkManager"), "note network:manager", "note network:manager"},
		"only differs":        {net("unit enabled\ndiffers vmbr0"), "note network:differs", "note network:differs"},
		"SDN that waits":      {net("unit enabled\nsdn zones"), "", ""},
		"SDN that is applied": {net("unit enabled\nsdn zones\ncommits"), "decide sdn:pending", "decide sdn:pending"},
		"sshd":                {grub(signedGrub, "sshd line 3: Bad option"), "decide ssh:config", "decide ssh:config"},
		"no headers": {
			func(s *State) { s.drivers = []driver{{"a", "1", []string{"7.0"}}} }, "", "fix dkms:a:missing",
		},
		"headers": {
			func(s *State) { s.drivers, s.installed["pve-headers"] = []driver{{"a", "1", []string{"7.0"}}}, "9" }, "", "",
		},
		"no node": {
			func(s *State) { delete(s.installed, "pve-manager"); net("pending\nbroken not found")(s) },
			"decide network:pending", "decide network:pending",
		},
		"new Ceph": {cephOn("19.2.3-pve1"), "decide ceph:release", "decide ceph:release"},
		"old Ceph": {cephOn("18.2.4-pve3"), "", ""},
	} {
		require.Equal(t, c.now, restartFindings(Ahead{}, c.edit), name)
		require.Equal(t, c.before, restartFindings(Ahead{Packages: true, Kernel: true, Grub: true}, c.edit), name)
	}
}

func TestWaitsForFRR(t *testing.T) {
	for script, waits := range map[string]bool{
		"systemctl start frr": true,
		"/bin/systemctl -q restart 'frr.service' >/dev/null 2>&1":              true,
		"systemctl restart keepalived frr":                                     true,
		"systemctl reload-or-restart frr":                                      true,
		"systemctl enable --now frr":                                           true,
		"systemctl restart \\\nfrr":                                            true,
		"sleep 5 && /etc/init.d/frr restart":                                   true,
		"invoke-rc.d frr start":                                                true,
		"unit=frr\nsystemctl restart \"$unit\"":                                true,
		`subprocess.run(["systemctl", "restart", "frr"])`:                      true,
		"systemctl is-active frr || systemctl start frr":                       true,
		"if ! systemctl is-active frr; then systemctl start frr; fi":           true,
		"systemctl is-active chrony && systemctl restart frr":                  true,
		"systemctl --no-block start a; systemctl restart frr":                  true,
		"systemctl is-active -q frr && systemctl restart frr":                  false,
		"systemctl is-active frr >/dev/null 2>&1 || exit\nservice frr restart": false,
		"systemctl restart --no-block frr":                                     false,
		"systemd-run systemctl restart frr":                                    false,
		"systemctl stop frr; systemctl restart frr-exporter":                   false,
		"systemctl restart $unit # not frr":                                    false,
		"/usr/lib/frr/frrinit.sh restart":                                      false,
	} {
		require.Equal(t, waits, waitsForFRR(script) != "", script)
	}
}

func TestPinGivesNoAlternativeNames(t *testing.T) {
	require.NotContains(t, parseCards(onboard)[0].pin().Script, "AlternativeName")
}

func TestThePlanFindsDriversThatWillBeMissing(t *testing.T) {
	const missing = "fix dkms:a:missing"
	bare := Ahead{Packages: true, Kernel: true, Image: "7.2.1"}
	complete := bare
	complete.Headers = true
	for name, c := range map[string]struct {
		ahead                  Ahead
		builtFor, system, want string
	}{
		"only added":                {Ahead{}, "", "", "note dkms:a:unused"},
		"of an old kernel":          {bare, "6.8", "", ""},
		"removed and still loaded":  {Ahead{}, "", "loaded a", missing},
		"no package rebuilds it":    {Ahead{Packages: true}, "", "loaded a", missing},
		"headers of another series": {bare, "7.0", "", missing},
		"headers are there":         {bare, "7.0", "headers 7.2.1", ""},
		"old package lists":         {Ahead{Unsure: true}, "7.0", "manual a", "decide dkms:a:missing"},
		"headers arrive":            {complete, "7.0", "", ""},
		"no AUTOINSTALL":            {complete, "7.0", "manual a", "decide dkms:a:missing"},
	} {
		require.Equal(t, c.want, restartFindings(c.ahead, func(s *State) {
			s.drivers = []driver{{"a", "1", []string{c.builtFor}}}
			s.system = parseFacts(c.system)
			s.installed["proxmox-headers-7.0"] = "7.0"
		}), name)
	}
}

func TestInterfacesMadeByHand(t *testing.T) {
	for text, want := range map[string]string{
		"bridge vmbr0":                               "",
		"bridge vmbr1\nconf auto vmbr1.20":           "",
		"bridge vmbr1\nbridge vmbr1":                 "decide network:bridge:vmbr1",
		"bridge vmbr1\nconf iface vmbr1 inet static": "decide network:bridge:vmbr1",
		"ring 10.0.0.1 nic1":                         "decide network:address:nic1",
		"ring 10.0.0.1 tailscale0":                   "",
		"ring 10.0.0.1 en5\nconf allow-hotplug en5":  "",
	} {
		require.Equal(t, want, brief(network{parseFacts("unit enabled\nconf auto vmbr0\n" + text)}.findings()), text)
	}
}
