package guestconf_test

import (
	"os"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/stretchr/testify/require"
)

// smallHost is the node of testdata/rules.txt.
type smallHost struct{ replicated bool }

func (smallHost) Node() *guest.Node {
	flags := map[string]bool{"lm": true, "vmx": true}
	for _, flag := range guest.CPULevel("x86-64-v2-AES") {
		flags[flag] = true
	}
	return &guest.Node{CPUs: 2, Memory: 8 << 30, Swap: 1 << 30, Flags: flags, QEMU: "10.1.2-1", MTUs: map[string]int{"vmbr0": 1500}}
}

func (smallHost) Storage(name string) config.Section {
	s, _ := config.FindSection(storage.ParseStorages([]byte("dir: local\n\tpath /var/lib/vz\n\tcontent iso,import\n\n"+
		"dir: files\n\tpath /srv\n\tcontent images,rootdir\n\nlvmthin: thin\n\niscsi: luns\n\nlvm: thick\n\nzfspool: tank\n\n"+
		"zfspool: sparse\n\tsparse 1\n")), name)
	return s
}

// Holds says that all that a rule suspects is so, except for the bridge vmbr0.
func (h smallHost) Holds(script string, args ...string) bool {
	return (h.replicated || !strings.Contains(script, "replication")) && (len(args) == 0 || args[0] != "vmbr0")
}

func (smallHost) Offers(list string) []string {
	return map[string][]string{"cpu": {"Westmere", "kvm32", "EPYC"}, "machines": {"pc-q35-9.0"}}[list]
}

func (smallHost) Lacks(volume string, _ int) bool { return strings.Contains(volume, "disk-9") }

func (smallHost) DiskSize(source string) int64 {
	return map[string]int64{"local:import/large.qcow2": 3 << 30, "local:import/fits.qcow2": 1 << 30}[source]
}

func (smallHost) Running() map[int]guestconf.Config {
	const devices = "hostpci0: 0000:01:00\nhostpci1: mapping=gpu\nhostpci2: mapping=ports\nhostpci3: mapping=parts,mdev=half\n"
	return map[int]guestconf.Config{300: guestconf.Parse(guest.VM, devices)}
}

func (smallHost) Fetches(string) bool { return false }

func (smallHost) Mapped(name string) int {
	return map[string]int{"gpu": 1, "ports": 2, "parts": 1}[name]
}

func proposalOf(call, options string) guestconf.Proposal {
	tool, verb, _ := strings.Cut(call, " ")
	kind := map[string]guest.Kind{"qm": guest.VM, "pct": guest.CT}[tool]
	p := guestconf.Proposal{
		ID: 200, Before: guestconf.Config{Kind: kind}, Edit: guestconf.Edit{Set: map[string]string{}}, Starts: true,
		Creating: verb == "create", Templating: verb == "template", Running: verb == "running",
	}
	if p.Running {
		p.Before = guestconf.Parse(kind, "hotplug: cpu\n")
	}
	for option := range strings.FieldsSeq(options) {
		key, value, _ := strings.Cut(option, "=")
		if p.Edit.Set[key] = value; verb == "resize" {
			p.Edit.Resize = []guestconf.Resize{{Disk: key, Size: "1G"}}
		}
	}
	p.After = p.Before.After(p.Edit, p.ID)
	return p
}

func TestRulesRefuseWhatProxmoxRefuses(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/rules.txt")
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		f := strings.Split(strings.TrimSpace(line), " | ")
		t.Run(f[0]+" "+f[1], func(t *testing.T) {
			t.Parallel()
			flaws := proposalOf(f[0], f[1]).Flaws(smallHost{replicated: f[0] == "qm replicated"})
			if f[2] == "never" {
				require.Empty(t, flaws)
				return
			}
			require.NotEmpty(t, flaws)
			require.Contains(t, flaws[0].Saw, f[3])
			require.Equal(t, f[2] == "write", flaws[0].AtWrite)
		})
	}
}

func TestOnlyThickStoragesReserveSpace(t *testing.T) {
	t.Parallel()
	have := guestconf.Parse(guest.VM, "scsi0: thick:vm-200-disk-0,size=4G\nscsi9: tank:vm-200-disk-0,size=50G\n")
	edit := guestconf.Edit{
		Set: map[string]string{
			"scsi1": "thick:2", "scsi2": "tank:0,import-from=local:import/a.raw", "scsi3": "sparse:9", "scsi4": "thin:9",
			"scsi5": "thick:vm-200-disk-7",
		},
		Resize: []guestconf.Resize{{Disk: "scsi0", Size: "5G"}, {Disk: "scsi2", Size: "8G"}},
	}
	p := guestconf.Proposal{ID: 200, Before: have, After: have.After(edit, 200), Edit: edit}
	require.Equal(t, map[string]int64{"thick": 3 << 30, "tank": 8 << 30}, p.Reserves(smallHost{}))
}

func TestADeviceServesOneRunningVM(t *testing.T) {
	t.Parallel()
	for options, holders := range map[string]string{
		"hostpci0=01:00.1":                              "hostpci0 of VM 300",
		"hostpci0=0000:02:00.0;0000:01:00":              "hostpci0 of VM 300",
		"hostpci0=0001:01:00.0":                         "",
		"hostpci0=02:00.0 hostpci1=02:00.1":             "",
		"hostpci0=02:00 hostpci1=0000:02:00.1":          "hostpci0",
		"hostpci0=mapping=gpu":                          "hostpci1 of VM 300",
		"hostpci0=mapping=gpu hookscript=a:snippets/b":  "",
		"hostpci0=mapping=ports":                        "",
		"hostpci0=mapping=ports hostpci1=mapping=ports": "hostpci0, hostpci2 of VM 300",
		"hostpci0=mapping=parts,mdev=half":              "",
	} {
		var found string
		for _, f := range proposalOf("qm create", options).Flaws(smallHost{}) {
			_, as, _ := strings.Cut(f.Saw, "is in use as ")
			found += as
		}
		require.Equal(t, holders, found, options)
	}
}

func TestWhichRunningDisksAreNotCopiedToThickLVM(t *testing.T) {
	t.Parallel()
	for text, key := range map[string]string{
		"scsi0: thin:vm-1-disk-0":                                "",
		"scsi0: thin:vm-1-disk-0,aio=io_uring":                   "scsi0",
		"scsi0: thick:vm-1-disk-0,aio=io_uring":                  "",
		"machine: pc-q35-9.2+pve1|sata0: thin:vm-1-disk-0":       "sata0",
		"machine: pc-q35-9.2|sata0: thin:vm-1-disk-0,aio=native": "",
		"machine: pc-q35-9.2|ide2: local:iso/a.iso,media=cdrom":  "",
	} {
		c := guestconf.Parse(guest.VM, strings.ReplaceAll(text, "|", "\n"))
		require.Equal(t, key, c.Unmirrorable(smallHost{}, smallHost{}.Storage("thick")), text)
		require.Empty(t, c.Unmirrorable(smallHost{}, smallHost{}.Storage("tank")), text)
	}
}
