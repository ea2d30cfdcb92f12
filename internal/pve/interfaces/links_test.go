package interfaces_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/stretchr/testify/require"
)

func TestDeclaredValuesAreComparedWithTheKernel(t *testing.T) {
	const (
		file = "auto vmbr1 vlan20\niface bond0\nbond-slaves nic1 enp2s0\n%s\n" +
			"iface vmbr1\nbridge-ports bond0\nbridge-vlan-aware yes\nbridge-vids %s\niface vlan20\nvlan-raw-device %s\n"
		kernel = `[{"ifname":"nic1","master":"bond0"},{"ifname":"nic2","altnames":["enp2s0"],"master":"bond0"},
{"ifname":"bond0","master":"vmbr1","linkinfo":{"info_kind":"bond","info_data":{%s}}},
{"ifname":"vmbr1","linkinfo":{"info_kind":"bridge","info_data":{"vlan_filtering":1}}},
{"ifname":"vlan20","link":"vmbr1","linkinfo":{"info_kind":"vlan","info_data":{"protocol":"802.1Q","id":20}}},
{"ifname":"tap100i0","master":"vmbr1"}]
[{"ifname":"bond0","vlans":[{"vlan":%d,"flags":["PVID","Egress Untagged"]},{"vlan":10},{"vlan":20,"vlanEnd":30,"flags":[]}]},
{"ifname":"vmbr1","vlans":[{"vlan":20}]},
{"ifname":"tap100i0","vlans":[{"vlan":77,"flags":["PVID","Egress Untagged"]}]}]`
		backup, lacp = "bond-mode active-backup\nbond-primary enp2s0", "bond-mode 802.3ad\nbond-xmit-hash-policy "
		all          = "10 20-30"
	)
	for _, c := range []struct {
		bond, runs, vids, parent string
		pvid                     int
		want                     string
	}{
		{"", "", all, "vmbr1", 1, ""},
		{"", "", "1,20-24 10 25-30", "vmbr1", 1, ""},
		{"", "", all, "vmbr1", 5, ""},
		{"", "", "10 20-25", "vmbr1", 1, "vmbr1 still carries the VLANs 26-30 on bond0"},
		{"", "", "10-11 20-32 4094", "vmbr1", 1, "vmbr1 is missing the VLANs 11, 31-32, 4094 on bond0"},
		{"bridge-vids " + all, "", "2-4094", "vmbr1", 1, ""},
		{"", "", all, "bond0", 1, "vlan20 is the VLAN 20 on vmbr1 instead of 20 on bond0"},
		{backup, `"mode":"active-backup","primary":"nic2"`, all, "vmbr1", 1, ""},
		{backup, `"mode":"active-backup","primary":"nic1"`, all, "vmbr1", 1, "bond0 has the primary nic1 instead of enp2s0"},
		{backup, `"mode":"active-backup"`, all, "vmbr1", 1, "bond0 has the primary none instead of enp2s0"},
		{backup, `"mode":"802.3ad"`, all, "vmbr1", 1, "bond0 has the mode 802.3ad instead of active-backup"},
		{"bond-primary nic1", `"mode":"802.3ad"`, all, "vmbr1", 1, ""},
		{lacp + "1", `"mode":"802.3ad","xmit_hash_policy":"layer3+4"`, all, "vmbr1", 1, ""},
		{lacp + "layer2+3", `"mode":"802.3ad","xmit_hash_policy":"layer2"`, all, "vmbr1", 1, "bond0 has the hash policy layer2 instead of layer2+3"},
		{"bond-xmit-hash-policy layer2+3", `"mode":"active-backup","xmit_hash_policy":"layer2"`, all, "vmbr1", 1, ""},
	} {
		links, err := interfaces.ParseLinks(fmt.Appendf(nil, kernel, c.runs, c.pvid))
		require.NoError(t, err)
		config := interfaces.Read(parse(t, fmt.Sprintf(file, c.bond, c.vids, c.parent)))
		var saw []string
		for _, d := range config.Differences(links) {
			text, _, _ := strings.Cut(d.Text, " (")
			saw = append(saw, text)
		}
		require.Equal(t, c.want, strings.Join(saw, "\n"), "%+v", c)
		require.Empty(t, config.Differences(interfaces.Change{Old: config, New: config, Links: links}.After()), "a forecast is as configured")
	}
	_, err := interfaces.ParseLinks([]byte("[]"))
	require.ErrorContains(t, err, "bridge -j vlan")
}

func TestAVLANNeedsItsTagOnTheBridgeItself(t *testing.T) {
	const kernel = `[{"ifname":"vmbr1","linkinfo":{"info_kind":"bridge","info_data":{"vlan_filtering":%d}}},
{"ifname":"vmbr1.20","link":"vmbr1","linkinfo":{"info_kind":"vlan","info_data":{"id":20}}}]
[{"ifname":"vmbr1","vlans":[{"vlan":%d}]}]`
	for _, c := range []struct {
		aware                       string
		filtering, tag, differences int
		commands                    []string
	}{
		{"yes", 1, 20, 0, []string{"bridge vlan add dev vmbr1 vid 20 self"}},
		{"yes", 1, 1, 1, []string{"bridge vlan add dev vmbr1 vid 20 self"}},
		{"no", 0, 1, 0, nil},
	} {
		config := interfaces.Read(parse(t, "auto vmbr1.20\niface vmbr1.20\niface vmbr1\nbridge-ports none\nbridge-vlan-aware "+c.aware))
		links, err := interfaces.ParseLinks(fmt.Appendf(nil, kernel, c.filtering, c.tag))
		require.NoError(t, err)
		require.Len(t, config.Differences(links), c.differences, "%+v", c)
		require.Equal(t, c.commands, config.TagBridges())
	}
}
