package boot

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/stretchr/testify/require"
)

func brief(found []major.Finding) string {
	kinds := map[major.Kind]string{major.Note: "note", major.Fixable: "fix", major.Decision: "decide", major.Blocker: "block"}
	var out []string
	for _, f := range found {
		out = append(out, kinds[f.Kind]+" "+f.Name)
	}
	return list(out)
}

const (
	byDefault = "address 52:54:00:00:00:01\nlink /usr/lib/systemd/network/99-default.link\nNamePolicy keep kernel database onboard slot path\n"
	onboard   = "card eno1\n" + byDefault + "ID_NET_NAME_PATH enp1s0\nID_NET_NAME_ONBOARD eno1\n"
	bridged   = "conf bridge-ports eno1\n"
)

func TestCards(t *testing.T) {
	for name, c := range map[string]struct{ cards, network, update, newSeries string }{
		"default rules":     {onboard, bridged, "", "fix nic:eno1"},
		"unused":            {onboard, "conf iface eno1 inet manual\nconf # eno1\nconf bridge-ports eno10", "", ""},
		"under a VLAN":      {onboard, "conf auto eno1.20", "", "fix nic:eno1"},
		"new naming scheme": {onboard + "ID_NET_NAME_ONBOARD eno1np0", bridged, "fix nic:eno1:renamed", "fix nic:eno1:renamed"},
		"pinned":            {"card eno1\nlink /etc/a.link\nName eno1", bridged, "", ""},
		"policy beats name": {onboard + "link /etc/a.link\nNamePolicy path\nName eno1", bridged, "decide nic:eno1:renamed", "decide nic:eno1:renamed"},
		"file without name": {"card eno1\nlink /etc/mtu.link", bridged, "decide nic:eno1:renamed", "decide nic:eno1:renamed"},
		"admin's own file":  {onboard + "link /etc/a.link", bridged, "", "decide nic:eno1"},
		"random address":    {onboard + "addr_assign_type 1", bridged, "", "decide nic:eno1"},
		"shared address":    {onboard + "card eno2\n" + byDefault, bridged, "", "decide nic:eno1"},
		"udev rule":         {onboard, bridged + "rule eno1", "", "note nic:eno1"},
		"the only eth0":     {"card eth0\n" + byDefault + "ID_NET_NAME_PATH enp1s0", "classic\nconf auto eth0", "", ""},
		"eth0 of two":       {"card eth0\n" + byDefault + "card eth1", "classic\nconf auto eth0", "", "decide nic:eth0"},
	} {
		s := State{cards: parseCards(c.cards), network: network{parseFacts(c.network)}}
		require.Equal(t, c.update, brief(s.cardFindings(false)), name)
		require.Equal(t, c.newSeries, brief(s.cardFindings(true)), name)
	}
}

func TestBondMemberIsPinnedByItsOwnAddress(t *testing.T) {
	c := parseCards(onboard + "addr_assign_type 3\nperm_hwaddr 52:54:00:00:00:02")[0]
	require.Contains(t, c.pin().Script, "PermanentMACAddress=52:54:00:00:00:02")
}

const (
	signedGrub = `uefi
mounted
removable
menu vmlinuz-7.0
menu initrd.img-7.0
firmware BootCurrent: 000A
firmware Boot000A* proxmox	HD(2,GPT,1,0x800,0x200000)/File(\EFI\PROXMOX\SHIMX64.EFI)
firmware Boot0002* Linux Boot Manager	HD(2,GPT,1,0x800,0x200000)/\EFI\systemd\systemd-bootx64.efi
sum m  /boot/grub/x86_64-efi/modinfo.sh
sum m  /usr/lib/grub/x86_64-efi/modinfo.sh
sum g  /usr/lib/grub/x86_64-efi-signed/grubx64.efi.signed
sum g  /boot/efi/EFI/proxmox/grubx64.efi
sum g  /boot/efi/EFI/BOOT/grubx64.efi
sum s  /boot/efi/EFI/BOOT/BOOTx64.EFI
`
	systemdESP = "uefi\nesp A\nfile:A /LOADER/loader.conf\n"
	twoLoaders = systemdESP + "file:A /EFI/PROXMOX/6.2/vmlinuz-6.2\nfile:A /GRUB\nfile:A /vmlinuz-6.8\nfile:A /vmlinuz-7.0\n"
	onlyUEFI   = systemdESP + "file:A /EFI/proxmox/7.0/vmlinuz-7.0\n"
)

func TestLoaders(t *testing.T) {
	for name, c := range map[string]struct{ loader, packages, survey, proof string }{
		"behind shim":            {signedGrub, "", "", ""},
		"old copy behind shim":   {signedGrub + "sum old  /boot/efi/EFI/BOOT/grubx64.efi", "", "", "fix boot:grub"},
		"old modules":            {signedGrub + "sum old  /boot/grub/x86_64-efi/modinfo.sh", "", "", "fix boot:grub"},
		"another system's GRUB":  {signedGrub + "sum old  /boot/efi/EFI/debian/grubx64.efi", "", "", ""},
		"systemd-boot by hand":   {signedGrub + "firmware BootCurrent: 0002", "systemd-boot", "decide boot:loader", "decide boot:loader"},
		"the same, unmounted":    {"uefi\nfstab\nstarted systemd-boot 252", "systemd-boot", "decide boot:loader", "decide boot:loader"},
		"unmounted":              {"uefi\nfstab", "systemd-boot", "fix boot:mount, fix boot:systemd-boot, fix boot:removable", "fix boot:mount"},
		"not in fstab":           {"uefi", "", "decide boot:esp", "decide boot:esp"},
		"former loader's list":   {twoLoaders, "", "", ""},
		"started from that list": {twoLoaders + "started systemd-boot 252", "", "", "fix boot:menu"},
		"replaced disk":          {onlyUEFI + "esp B", "", "note esp:B", "note esp:B"},
		"no partition left":      {"esp B", "", "note esp:B, decide boot:esp", "note esp:B, decide boot:esp"},
		"bootctl is needed":      {onlyUEFI, "systemd-boot", "", ""},
		"bootctl has moved":      {onlyUEFI, "systemd-boot systemd-boot-tools", "fix boot:systemd-boot", "fix boot:systemd-boot"},
	} {
		s := State{Boot: packages.Boot{Kernels: []string{"7.0"}}, loader: parseLoader(c.loader), installed: map[string]string{}}
		for p := range strings.FieldsSeq("systemd grub-efi-amd64 " + c.packages) {
			s.installed[p] = "257"
		}
		require.Equal(t, c.survey, brief(s.surveyLoader()), name)
		require.Equal(t, c.proof, brief(s.proveLoader()), name)
	}
}

const dkmsStatus = `Deprecated feature: REMAKE_INITRD (/var/lib/dkms/a/1.9/source/dkms.conf)
a/1.10: added
a/1.9, 6.8, x86_64: installed (Original modules exist)
b/2, 7.0, x86_64: built
c/3, 7.0, x86_64: installed (Differences between built and installed modules)
`

func TestDrivers(t *testing.T) {
	require.Equal(t, []driver{{"a", "1.10", []string{"6.8"}}, {"b", "2", nil}, {"c", "3", nil}}, parseDrivers(dkmsStatus))
}

func TestFRRHooks(t *testing.T) {
	for line, blocks := range map[string]bool{
		"post-up /usr/bin/systemctl restart frr.service":                        true,
		"up service frr restart":                                                true,
		"# post-up systemctl restart frr":                                       false,
		"post-up systemctl try-restart frr":                                     false,
		"post-up if systemctl is-active -q frr; then systemctl restart frr; fi": false,
	} {
		require.Equal(t, blocks, len(network{parseFacts("conf " + line)}.frr()) > 0, line)
	}
}

func TestIncompleteOutputIsAnError(t *testing.T) {
	for _, out := range []string{"", "@@n begin\n@@n end\n"} {
		_, err := judgeSurvey([]byte(out))
		require.Error(t, err)
	}
}

func FuzzState(f *testing.F) {
	for _, seed := range []string{signedGrub, twoLoaders, onboard + bridged, dkmsStatus} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		s := State{loader: parseLoader(text), cards: parseCards(text), drivers: parseDrivers(text), network: network{parseFacts(text)}}
		found := s.survey()
		for _, p := range s.Proofs() {
			found = append(found, p.Findings...)
		}
		for _, one := range found {
			require.Equal(t, one.Kind == major.Fixable, one.Repair != nil)
		}
	})
}

func TestDriverWithoutDKMSIsNotedBeforeANewKernel(t *testing.T) {
	s := State{system: parseFacts("unmanaged nvidia\n")}
	require.Equal(t, "note drivers", brief(s.surveyDrivers()))
	require.Equal(t, "note drivers", brief(s.foreseeDrivers(Ahead{Kernel: true})))
	require.Empty(t, s.foreseeDrivers(Ahead{}))
}
