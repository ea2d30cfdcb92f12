package guest

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWhereAVMMovesToOlderVersions(t *testing.T) {
	from := Versions{"11.0.0-4", "9.2.6", "9.2.4"}
	for name, tt := range map[string]struct {
		machine string
		to      Versions
		want    string
	}{
		"another build":              {"pc-q35-11.0+pve2", Versions{"11.0.0-2", "9.2.1", "9.2.3"}, `^$`},
		"started before the upgrade": {"pc-i440fx-10.1+pve0", Versions{"10.1.2-4", "9.1.6", "9.1.8"}, `^$`},
		"started after it":           {"pc-q35-11.0+pve0", Versions{"10.1.2-4", "9.1.6", "9.1.8"}, "QEMU 10.1.2-4 cannot"},
		"a newer revision":           {"pc-q35-11.0+pve2", Versions{"11.0.0-4", "9.1.18", "9.2.4"}, "qemu-server 9.1.18"},
		"a revision that it has":     {"pc-q35-11.0+pve1", Versions{"11.0.0-4", "9.1.18", "9.2.4"}, `^$`},
		"an unknown revision":        {"pc-q35-11.0+pve3", Versions{"11.0.0-4", "9.2.5", "9.2.4"}, "may not support the machine type"},
		"an unknown type":            {"", Versions{"11.0.0-2", "9.2.6", "9.2.4"}, "QEMU 11.0.0-2 vs. 11.0.0-4"},
		"an unknown type, same QEMU": {"", Versions{"11.0.0-4", "9.2.5", "9.2.3"}, `^$`},
		"another release":            {"pc-q35-8.0+pve0", Versions{"9.2.0-5", "8.4.5", "8.4.1"}, "pve-manager 8.4.1"},
		"an option that it refuses":  {"pc-q35-8.0+pve0", Versions{"10.0.2-4", "9.0.16", "9.0.3"}, "VirtIO NIC"},
	} {
		s := Site{Machines: parseMachines([]byte(`[{"vmid":100,"running-machine":"` + tt.machine + `"},{"vmid":"101"}]`))}
		require.Regexp(t, tt.want, s.TooOld(Guest{ID: 100, Bridges: []string{"vmbr0"}}, from, tt.to), name)
	}
}

func TestASimulatedVMReturnsToTheQEMUThatRunsIt(t *testing.T) {
	home := Versions{"10.1.2-4", "9.1.6", "9.1.8"}
	newer := Versions{"11.0.0-4", "9.2.6", "9.2.4"}
	s := Site{Guests: []Guest{{ID: 100, Node: "pve2"}}, Nodes: map[string]*Node{"pve2": {QEMU: home.QEMU}}}
	moved := Guest{ID: 100, Node: "pve1"}
	require.Empty(t, s.TooOld(moved, newer, home))
	require.NotEmpty(t, s.TooOld(moved, newer, Versions{"10.0.2-4", "9.1.6", "9.1.8"}))
}
