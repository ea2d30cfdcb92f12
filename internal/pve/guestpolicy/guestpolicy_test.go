package guestpolicy

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/guestrule"
	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

const (
	owners = `{"106":{"kind":"vm","id":106,"name":"licence","uuid":"aa","macs":["bc:24:11:00:00:01"]},"107":{}}`
	record = `{"format":1,"revision":"R","value":` + owners + "}\n"
	vm     = "==> /etc/pve/nodes/pve2/qemu-server/106.conf <==\n"
	nic    = "net0: virtio=BC:24:11:00:00:01,bridge=vmbr0\n"
)

var entries = []guestrule.Entry{{ID: 106, Place: "here"}, {ID: 107, Place: "here"}}

func stateOf(text string) State { return Parse([]byte(record+text), []int{106, 107}) }

func TestStoredOwners(t *testing.T) { storedkit.Kept(t, owners, parseRecord(record)) }

func TestAPolicyStaysWithItsGuest(t *testing.T) {
	for name, c := range map[string]struct{ text, saw string }{
		"renamed, with another NIC": {vm + "name: other\nsmbios1: uuid=AA\n", ""},
		"known by its NIC":          {vm + "name: other\n" + nic, ""},
		"migrating while read":      {"", ""},
		"never in this cluster":     {"absent 107\n", ""},
		"deleted":                   {"absent 106\n", "does not exist"},
		"rebuilt alike":             {vm + "name: licence\nsmbios1: uuid=bb\n" + nic, "the new guest"},
		"a container now":           {"==> /etc/pve/nodes/pve2/lxc/106.conf <==\nhostname: licence\n", "the new guest"},
		"created later":             {"==> /etc/pve/nodes/pve2/lxc/107.conf <==\n", "newer than the policy"},
	} {
		s := stateOf(c.text)
		s.Recorded = s.Next(entries, checks.Policy{})
		found := s.Findings(entries)
		if c.saw == "" {
			require.Empty(t, found, name)
			continue
		}
		require.Len(t, found, 1, name)
		require.Contains(t, found[0].Saw, c.saw, name)
	}
}

func TestAConfirmationIsForOneGuest(t *testing.T) {
	s := stateOf(vm + "smbios1: uuid=bb\n")
	policy := checks.PolicyOf(checks.FromFlags([]string{s.Findings(entries)[0].Problem().Name()}), "")
	require.Equal(t, "bb", s.Next(entries, policy)[106].UUID)
	require.Equal(t, "aa", stateOf(vm+"smbios1: uuid=cc\n").Next(entries, policy)[106].UUID)
	require.NotContains(t, s.Next(nil, checks.Policy{}), 106, "the policy was removed")
}
