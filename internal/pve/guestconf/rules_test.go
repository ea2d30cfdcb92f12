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
	return &guest.Node{CPUs: 2, Memory: 8 << 30, Swap: 1 << 30, Flags: flags, MTUs: map[string]int{"vmbr0": 1500}}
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
