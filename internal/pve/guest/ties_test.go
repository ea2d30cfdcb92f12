package guest

import (
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// equipped is a cluster whose first node has everything, and whose second has little.
func equipped(g Guest) *Site {
	s := cluster(g)
	from, to := s.Nodes["pve1"], s.Nodes["pve2"]
	from.CPUs, to.CPUs, to.MTUs = 32, 8, map[string]int{"vmbr0": 1500}
	from.Flags["pdpe1gb"] = true
	from.Files = map[string]string{"/dev/nvidia0": "", "/mnt/all": ""}
	to.Files = map[string]string{
		"/dev/net/tun": "", "/sys/devices/system/node/node0": "", "/sys/kernel/mm/hugepages/hugepages-2048kB": "", entropyFile: "none\n",
		"/var/lib/vz/snippets/both.sh": "", "/usr/share/lxc/hooks/nvidia": "", "/etc/subuid": "root:1005:1\nroot:100000:65536\nroot:1000:5\n",
	}
	return s
}

func TestWhatOptionsAskOfTheTarget(t *testing.T) {
	const unknown = "cannot determine whether the guest's option "
	for _, tt := range []struct {
		guest Guest
		saw   string // "" if it moves
	}{
		{vm("acpi: 0", "agent: 1,type=isa", "ipconfig3: ip=dhcp", "audio0: device=AC97,driver=spice", "rng0: source=/dev/urandom"), ""},
		{vm("scsi0: ceph:vm-100-disk-0,iops_rd_max_length=3,mbps=4", "efidisk0: ceph:vm-100-disk-1,efitype=4m", "machine: q35,viommu=intel"), ""},
		{vm("cores: 8"), ""},
		{vm("cores: 3", "sockets: 3", "vcpus: 2"), "pve2 has 8 CPUs, too few for the VM's 9 vCPUs"},
		{vm("cores: 5", "smp: 2"), "the VM's 10 vCPUs"},
		{vm("affinity: 7-20"), ""},
		{vm("affinity: 12,8-9"), "no CPU number 8"},
		{vm("numa0: cpus=0-1,hostnodes=0,policy=bind", "hugepages: 2"), ""},
		{vm("numa0: cpus=0-1,hostnodes=0-1,policy=bind"), "has no /sys/devices/system/node/node1"},
		{vm("hugepages: 1024"), "hugepages-1048576kB"},
		{vm("cpu: kvm64,flags=+aes;-pdpe1gb;+hv-tlbflush"), ""},
		{vm("cpu: kvm64,flags=+pdpe1gb"), "lacks the CPU flag pdpe1gb"},
		{vm("cpu: kvm64,flags=+later"), unknown + "cpu.flags"},
		{vm("net0: virtio=BC:24:11:00:00:01,bridge=vmbr0,mtu=1", "net1: e1000=BC:24:11:00:00:02,bridge=vmbr0,mtu=9000"), ""},
		{vm("net0: virtio=BC:24:11:00:00:01,bridge=vmbr0,mtu=9000"), "MTU of 1500 on vmbr0 instead of 9000"},
		{vm("hookscript: local:snippets/both.sh", "cicustom: user=isos:snippets/u.yml"), ""},
		{vm("hookscript: local:snippets/one.sh"), "has no /var/lib/vz/snippets/one.sh, which the guest's option hookscript needs"},
		{vm("cicustom: network=gone:snippets/n.yml"), "has no storage gone"},
		{vm("rng0: /dev/hwrng"), "no hardware random number generator"},
		{vm("vga: type=virtio-gl,memory=64"), "VirGL"},
		{vm("cdrom: local:iso/x.iso,media=cdrom"), "ide2 contains local:iso/x.iso"},
		{vm("hostusb: 1-2"), "local devices: hostusb"},
		{vm("args: -device x"), unknown + "args"},
		{vm("[special:cloudinit]", "added: x", "[PENDING]", "vga: virtio-gl", "[old]", "args: -x"), ""},
		{vm("[PENDING]", "scsi1: gone:vm-100-disk-1"), "has no storage gone"},

		{ct("cores: 64", "features: nesting=1,mount=nfs;cifs", "lxc.cgroup2.devices.allow: c 10:200 rwm", "lxc.apparmor.profile: unconfined"), ""},
		{ct("dev0: /dev/net/tun,mode=0666", "lxc.mount.entry: /dev/net/tun dev/net/tun none bind,create=file"), ""},
		{ct("dev0: path=/dev/dri/renderD128"), "pve2 has no /dev/dri/renderD128"},
		{ct("dev1: /dev/sdb"), "local devices: dev1 (/dev/sdb)"},
		{ct("lxc.mount.entry: tmpfs tmp tmpfs defaults", "lxc.mount.entry: /dev/kfd dev/kfd none bind,optional"), ""},
		{ct("lxc.mount.entry: /dev/nvidia0 dev/nvidia0 none bind,optional"), "pve2 has no /dev/nvidia0"},
		{ct("lxc.mount.entry = /dev/ttyUSB0 x none bind,optional", "lxc.mount.entry: proc proc proc rw"), "(/dev/ttyUSB0)"},
		{ct("lxc.mount.entry: /srv/data data none bind 0 0"), "lxc.mount.entry uses the local path /srv/data"},
		{ct("mp0: /mnt/all,mp=/all,shared=1"), "pve2 has no /mnt/all"},
		{ct("lxc.idmap: u 0 100000 1000", "lxc.idmap: u 1000 1000 6"), ""},
		{ct("lxc.idmap: u 1000 1000 7"), "has no root:1000:7 in /etc/subuid"},
		{ct("lxc.cgroup2.cpuset.cpus: 0-8"), "no CPU number 8"},
		{ct("lxc.net.1.type: macvlan", "lxc.net.1.link: eno2", "lxc.net.1.ipv4.address: 10.0.0.1/8"), "has no interface eno2"},
		{ct("lxc.net.12.type: phys"), "a network card"},
		{ct("lxc.hook.mount: /usr/share/lxc/hooks/nvidia", "lxc.hook.stop:"), ""},
		{ct("lxc.hook.autodev: sh -c 'modprobe tun'"), unknown + "lxc.hook.autodev"},
		{ct("lxc.include: /etc/lxc/mine.conf"), unknown + "lxc.include"},
		{ct("lxc.apparmor.profile: mine"), unknown + "lxc.apparmor.profile"},
		{ct("lxc.aa_profile: unconfined"), unknown + "lxc.aa_profile"},
		{ct("[pve:pending]", "dev0: /dev/ttyACM0"), "(/dev/ttyACM0)"},
		{ct("[pve:pending]", "mp0: /srv,mp=/srv"), "mp0 uses the local path /srv"},
		{ct("[pve:pending]", "net0: name=eth0,bridge=vmbr9"), "no bridge vmbr9"},
		{ct("dev0: /dev/ttyACM0", "[pve:pending]", "delete: !dev0"), ""},
		{ct("[pve:pending]", "meta: uid=gaytemzugu3doobzmfrg"), ""}, // an unfinished restore leaves it
	} {
		s, o := equipped(tt.guest), Options{Restart: true}
		m := CanMove(s, tt.guest, "pve2", o)
		require.Equal(t, m, s.Index().CanMove(tt.guest, "pve2", o))
		if tt.saw == "" {
			require.Empty(t, m.Reasons, "%+v", tt.guest.Ties)
			continue
		}
		require.NotEmpty(t, m.Reasons, tt.saw)
		require.Contains(t, m.Reasons[0].Saw, tt.saw)
		if _, name, ok := strings.Cut(m.Reasons[0].Override.String(), `"`); ok {
			o.Ignore = []string{strings.TrimSuffix(name, `"]`)}
			require.Empty(t, CanMove(s, tt.guest, "pve2", o).Reasons, "the override that is named lets it pass")
		}
	}
}

func TestAnOptionOfALaterReleaseStopsOnlyAContainer(t *testing.T) {
	for name, lines := range map[string][]string{
		"later0": {"later0: 1"}, "net0.later": {"net0: bridge=vmbr0,later=1"}, "[special:later]": {"[special:later]", "a: b"},
	} {
		m := CanMove(equipped(vm(lines...)), vm(lines...), "pve2", Options{})
		require.Equal(t, Live, m.Way, name)
		require.Contains(t, m.Notes[0].Saw, name)
		require.Equal(t, []Code{UnknownOption}, codes(CanMove(equipped(ct(lines...)), ct(lines...), "pve2", Options{Restart: true})), name)
	}
}

func TestAnOverrideCoversOnlyWhatItNames(t *testing.T) {
	g := vm("args: -x", "usb0: host=1-2")
	for ignore, want := range map[string][]Code{
		"args": {LocalDevice}, "100:args": {LocalDevice}, "101:args": {LocalDevice, UnknownOption}, "usb0": {LocalDevice, UnknownOption},
	} {
		require.Equal(t, want, codes(CanMove(equipped(g), g, "pve2", Options{Ignore: []string{ignore}})), ignore)
	}
}

func TestTiesOfAStoppedGuestAreNotes(t *testing.T) {
	g := stopped(vm("args: -x", "vga: virtio-gl"))
	m := CanMove(equipped(g), g, "pve2", Options{})
	require.Equal(t, Offline, m.Way)
	require.Equal(t, []Code{UnknownOption, TargetLacks}, codes(Move{Reasons: m.Notes}))
}

func TestAReturningGuestStillNeedsItsFiles(t *testing.T) {
	g := ct("dev0: /dev/ttyUSB0", "dev1: /dev/kfd")
	require.Equal(t, []Code{TargetLacks}, codes(CanMove(equipped(g), g, "pve2", Options{Restart: true, Returning: true})))
}

func TestWhatATargetMustBeAbleToRun(t *testing.T) {
	for want, change := range map[string]func(from, to *Node){
		"could not be checked (lost)":  func(_, to *Node) { to.FilesErr = errors.New("lost") },
		"could not be read":            func(_, to *Node) { to.CPUs = -1 },
		"a different CPU architecture": func(from, _ *Node) { from.Flags["lm"] = true },
		"no hardware virtualization":   func(from, _ *Node) { from.Flags["svm"] = true },
	} {
		g := vm("hugepages: 2")
		s := equipped(g)
		change(s.Nodes["pve1"], s.Nodes["pve2"])
		reasons := CanMove(s, g, "pve2", Options{}).Reasons
		require.Len(t, reasons, 1, want)
		require.Contains(t, reasons[0].Saw, want)
	}
}

func TestTheNodeSendsWhatIsNeededAndNoSecret(t *testing.T) {
	configs := map[string]string{
		"qemu-server/100.conf": webConf + "[later]\nboot: S3CRET\n",
		"qemu-server/101.conf": "#S3CRET: x\nargs: S3CRET\ncipassword: S3CRET\nlater_1: S3CRET\nnuma: 1\nnuma0: hostnodes=1\nvga: virtio-gl\n",
		"lxc/102.conf": "env: S3CRET\nlxc.environment.runtime = S3CRET\nlxc.mount.entry = /dev/kfd x none bind\nlxc.net.0.link: eno1\n" +
			"lxc.later = S3CRET\nlxc.cgroup2.devices.allow: S3CRET\nlxc.cgroup2.cpuset.cpus: 3\n[pve:pending]\ndev0: /dev/sdb\n",
	}
	root, whole := t.TempDir(), ""
	for name, text := range configs {
		file := filepath.Join(root, "nodes/pve1", name)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		whole += "==> /etc/pve/nodes/pve1/" + name + " <==\n" + text
	}
	out, err := exec.CommandContext(t.Context(), "sh", "-c", strings.ReplaceAll(ConfigsCommand(""), "/etc/pve", root)).Output()
	require.NoError(t, err)
	require.NotContains(t, string(out), "S3CRET")
	require.Equal(t, ParseConfigs([]byte(whole)), ParseConfigs([]byte(strings.ReplaceAll(string(out), root, "/etc/pve"))))
}

func TestWhatIsOnlyDownOrNotMountedMayPass(t *testing.T) {
	configured := func(to *Node) { to.Configured = []string{"iface", "vmbr9", "iface", "eno2"} }
	for _, c := range []struct {
		option  string
		target  func(*Node)
		mayPass bool
	}{
		{"net0: name=eth0,bridge=vmbr9", configured, true},
		{"net0: name=eth0,bridge=vmbr8", configured, false},
		{"net0: name=eth0,bridge=vmbr8", func(to *Node) { to.Configured = nil }, true},
		{"net0: name=eth0,bridge=vmbr0", func(to *Node) { to.privateBridges = map[string][]netip.Addr{"vmbr0": nil} }, true},
		{"lxc.net.1.link: eno2", configured, true},
		{"lxc.net.1.link: eno3", configured, false},
		{"mp0: /mnt/all,mp=/all,shared=1", configured, true},
		{"mp0: /mnt/all,mp=/all", configured, false},
		{"dev0: /dev/dri/renderD128", configured, false},
		{"dev0: /dev/dri/renderD128", func(to *Node) { to.FilesErr = errors.New("timeout") }, true},
		{"lxc.mount.entry: /dev/nvidia0 dev/nvidia0 none bind,optional", configured, false},
	} {
		g := ct(c.option)
		s := equipped(g)
		c.target(s.Nodes["pve2"])
		reasons := CanMove(s, g, "pve2", Options{Restart: true}).Reasons
		require.Len(t, reasons, 1, c.option)
		require.Equal(t, c.mayPass, reasons[0].MayPass, c.option)
	}
}
