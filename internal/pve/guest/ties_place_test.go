package guest_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

func TestANewGuestFitsTheNodesWhoseProcessorsCanStartIt(t *testing.T) {
	node := func(name, vendor string, cpus int, flags string) *guest.Node {
		n := &guest.Node{Name: name, Vendor: vendor, CPUs: cpus, Flags: map[string]bool{}, MTUs: map[string]int{"vmbr0": 500 * cpus}}
		for flag := range strings.FieldsSeq("lm cx16 lahf_lm popcnt sse4_1 sse4_2 ssse3 " + flags) {
			n.Flags[flag] = true
		}
		return n
	}
	nodes := []*guest.Node{node("small", "GenuineIntel", 4, "vmx pcid"), node("big", "AuthenticAMD", 32, "svm aes")}
	for config, want := range map[string]string{
		"cores: 2":                           "small big",
		"cores: 4\nsockets: 2":               "big",
		"affinity: 8-11":                     "big",
		"cpu: host":                          "small big",
		"cpu: x86-64-v2-AES":                 "big",
		"cpu: EPYC-Rome":                     "big",
		"cpu: Skylake-Server":                "small",
		"cpu: kvm64,flags=+pcid":             "small",
		"net0: virtio,bridge=vmbr0,mtu=9000": "big",
	} {
		var fitting []string
		fits := guest.Fits(t.Context(), guest.Parse(guest.VM, 100, "", config), nodes, nil)
		for _, n := range nodes {
			if fits[n.Name] == (guest.Fit{}) {
				fitting = append(fitting, n.Name)
			}
		}
		require.Equal(t, want, strings.Join(fitting, " "), config)
	}
}
