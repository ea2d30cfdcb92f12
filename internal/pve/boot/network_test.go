package boot

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnEditRefusesOnlyIfTheBootChangesSomethingInUse(t *testing.T) {
	const (
		running = `links [{"ifname":"vmbr0","mtu":1500,"addr_info":[{"local":"192.0.2.11","prefixlen":24}]},
links {"ifname":"nic0","master":"vmbr0"}, {"ifname":"tap100i0","master":"vmbr0"},
links {"ifname":"nic1","addr_info":[{"local":"fe80::1","prefixlen":64}]}, {"ifname":"mesh","operstate":"UP"}] []
`
		bridge  = "iface vmbr0,address 192.0.2.11/24,bridge-ports "
		option  = "differs vmbr0,option vmbr0"
		applied = option + ",applied vmbr0"
		warns   = "note network:differs"
		refuses = "decide network:unapplied"
	)
	for name, c := range map[string]struct{ conf, facts, want string }{
		"removed card":                 {"iface gone inet manual", "differs gone", warns},
		"removed card with DHCP":       {"iface gone inet dhcp", "differs gone", warns},
		"removed card with an address": {"iface gone,address 10.9.0.1/24", "differs gone", warns},
		"address on another card":      {"iface gone,address 192.0.2.11/24", "differs gone,applied gone", refuses},
		"removed port":                 {bridge + "nic0 gone", "differs vmbr0", warns},
		"removed port and an edit":     {bridge + "nic0 gone", option, refuses},
		"misspelt port":                {bridge + "nci0", "differs vmbr0", refuses},
		"further port":                 {bridge + "nic0 nic1", "differs vmbr0", refuses},
		"new bridge on a spare card":   {"iface vmbr1,bridge-ports nic1", "differs vmbr1", warns},
		"new bridge on a used card":    {"iface vmbr1,bridge-ports nic0", "differs vmbr1", refuses},
		"new Open vSwitch":             {"iface vmbr1,ovs_type OVSBridge,ovs_ports nic0", "differs vmbr1", refuses},
		"new VLAN":                     {"iface vmbr0.5,address 10.9.0.1/24", "differs vmbr0.5", warns},
		"second route to a network":    {"iface nic1,address 192.0.2.12/24", "differs nic1", refuses},
		"second gateway":               {"iface nic1,address 10.9.0.1/24,gateway 10.9.0.9", "differs nic1", refuses},
		"DHCP without a cable":         {"iface nic1 inet dhcp", "differs nic1,applied nic1", warns},
		"option of a routed link":      {"iface mesh,mtu 9000", "differs mesh,option mesh", refuses},
		"edited option":                {bridge + "nic0,bridge-stp on", option, refuses},
		"option that never matches":    {bridge + "nic0,bridge-fd 0", applied, warns},
		"MTU from a hook":              {bridge + "nic0,mtu 9000,post-up /root/mtu", applied, warns},
		"reload reverted by hand":      {bridge + "nic1", applied, refuses},
		"template":                     {"% for v in vlans:", "differs gone", refuses},
		"address of a VPN":             {"", "loses 10.8.0.1 wg0", ""},
		"hotplug address":              {"allow-hotplug en5,iface en5,address 10.8.0.1/24", "loses 10.8.0.1 en5", ""},
		"edited hotplug address":       {"allow-hotplug en5,iface en5,address 10.8.0.11/24", "loses 10.8.0.1 en5", refuses},
	} {
		text := "unit enabled,edited network," + c.facts + ",conf " + strings.ReplaceAll(c.conf, ",", ",conf ")
		n := network{parseFacts(running + strings.ReplaceAll(text, ",", "\n"))}
		require.Equal(t, c.want, brief(n.findings()), name)
	}
}

func TestACardThatUdevDoesNotNameKeepsTheKernelsName(t *testing.T) {
	for _, c := range []struct{ name, facts, want string }{
		{"thunderbolt0", "name_assign_type 1", ""},
		{"lan1", "name_assign_type 2", ""},
		{"ib0", "name_assign_type", ""},
		{"usb0", "name_assign_type 4", "decide nic:usb0:renamed"},
		{"wwan0", "name_assign_type 1\nID_NET_NAME_PATH wwp2s0", "decide nic:wwan0:renamed"},
	} {
		cards := parseCards("card " + c.name + "\nNamePolicy path\n" + c.facts)
		s := State{cards: cards, network: network{parseFacts("conf auto " + c.name)}}
		require.Equal(t, c.want, brief(s.cardFindings(false)), c.name)
	}
}
