package interfaces_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/stretchr/testify/assert"
)

func TestWhichChangesInterrupt(t *testing.T) {
	read := func(lines string) interfaces.Config {
		return interfaces.Read(parse(t, strings.ReplaceAll(lines, "|", "\n")+"\n"))
	}
	const (
		empty  = "auto vmbr1|iface vmbr1 inet manual|bridge-ports none"
		cabled = "auto vmbr1|iface vmbr1 inet manual|bridge-ports nic1"
		vlan   = "|auto vmbr1.5|iface vmbr1.5 inet dhcp"
		routed = "auto vmbr1|iface vmbr1 inet static|bridge-ports none|address 10.0.0.1/24"
	)
	for _, c := range []struct {
		before, after string
		guest, want   bool
	}{
		{"", cabled, false, false},
		{"", routed, false, false},
		{cabled, "", false, false},
		{empty, cabled, false, false},
		{cabled, cabled + "|#Uplink", true, false},
		{"", routed + "|gateway 10.0.0.254", false, true},
		{"", empty + "|post-up iptables -F", false, true},
		{empty, empty + "|mtu 9000", true, true},
		{cabled + " nic2", "", false, true},
		{cabled + vlan, cabled + "|mtu 9000" + vlan, false, true},
		{routed, routed + "|mtu 9000", false, true},
		{"iface nic1 inet manual", "iface nic1 inet manual|mtu 9000", false, true},
	} {
		change := interfaces.Change{Old: read(c.before), New: read(c.after)}
		if c.guest {
			change.Links = interfaces.Links{{Name: "tap100i0", Master: "vmbr1"}}
		}
		assert.Equal(t, c.want, change.Interrupts(), "%+v", c)
	}
}
