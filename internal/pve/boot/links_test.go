package boot

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// printed is what cardsScript prints for a file, whose lines are separated by commas.
func printed(root, name, lines string) string {
	file := root + "/systemd/network/" + name
	return "file " + file + "\nline " + file + ":" + strings.ReplaceAll(lines, ",", "\nline "+file+":") + "\n"
}

func TestBondMemberIsNamedByItsOwnAddress(t *testing.T) {
	const (
		local   = "/usr/local/lib"
		own     = "MACAddress=52:54:00:00:00:0b"
		renamed = "decide nic:nic1:renamed"
	)
	member := "card nic1\naddress 52:54:00:00:00:0a\nperm_hwaddr 52:54:00:00:00:0b\nID_NET_NAME_PATH enp2s0\n" +
		"property ID_PATH=pci-0000:02:00.0\nproperty ID_NET_DRIVER=igb\n" +
		"link /usr/local/lib/systemd/network/50-nic0.link\nName nic0\n" +
		printed("/usr/lib", "73-usb.link", "[Match],Path=*-usb-*,[Link],NamePolicy=mac") +
		printed("/usr/lib", "80-veth.link", "[Match],Kind=veth,[Link],Name=veth") +
		printed("/usr/lib", "99-default.link", "[Match],OriginalName=*,[Link],NamePolicy=keep path") +
		printed(local, "50-nic0.link", "[Match],MACAddress=52:54:00:00:00:0a,[Link],Name=nic0")
	pin := func(match string) string { return printed(local, "90-nic1.link", "[Match],"+match+",[Link],Name=nic1") }
	for name, c := range map[string]struct{ files, want string }{
		"the installer's pin": {pin(own + ",Type=ether"), ""},
		"another notation":    {pin("MACAddress = 00:00:00:00:00:01 52-54-00-00-00-0B"), ""},
		"permanent address":   {pin("Permanent" + own), ""},
		"path and driver":     {pin("Path=pci-0000:02:*,Driver=!e1000 tg3"), ""},
		"property":            {pin("Property=ID_NET_DRIVER=ig?"), ""},
		"rejected by udev":    {pin(own) + printed("/etc", "10.link", "[Match],Host=other,[Link],Name=lan"), ""},
		"no pin":              {"", renamed},
		"wrong driver":        {pin(own + ",Driver=tg3"), renamed},
		"earlier pin":         {pin(own) + printed("/etc", "10.link", "[Match],"+own+",[Link],Name=lan"), renamed},
		"drop-in":             {pin(own) + printed("/etc", "90-nic1.link.d/a.conf", "[Link],Name=lan"), renamed},
		"masked":              {pin(own) + "file /etc/systemd/network/90-nic1.link", renamed},
	} {
		s := State{cards: parseCards(member + c.files), network: network{parseFacts("conf bond-slaves nic0 nic1")}}
		require.Equal(t, c.want, brief(s.cardFindings(true)), name)
	}
}

func TestBondedUSBAdapterKeepsItsName(t *testing.T) {
	const adapter = "card enx52540000000a\naddress 52:54:00:00:00:0a\naddr_assign_type 3\nlink 73-usb.link\nNamePolicy mac"
	s := State{cards: parseCards(adapter), network: network{parseFacts("conf bond-slaves enx52540000000a")}}
	require.Empty(t, s.cardFindings(true))
}
