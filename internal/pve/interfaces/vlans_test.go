package interfaces_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/stretchr/testify/assert"
)

// guestProblem finds the problem that a change causes for running guests.
func guestProblem(c interfaces.Change) (module.Diagnosis, bool) {
	for _, p := range c.Problems() {
		if p.Want == "running guests keep their network" {
			return p, true
		}
	}
	return module.Diagnosis{}, false
}

func TestGuestsThatChangeTheirVLANAreNamed(t *testing.T) {
	const (
		aware = "nic0|bridge-vlan-aware yes|"
		named = "up|iface up|vlan-raw-device nic0|vlan-id "
		lower = "vmbr0.30|iface vmbr0|bridge-ports "
	)
	bridgeOn := func(ports string) interfaces.Config {
		return interfaces.Read(parse(t, strings.ReplaceAll("auto vmbr7|iface vmbr7|bridge-ports "+ports, "|", "\n")))
	}
	for _, c := range []struct{ before, after, want string }{
		{"nic0.30", "nic0.31", "VLAN 30 to VLAN 31"},
		{"nic0.30", "nic0", "VLAN 30 to the untagged network"},
		{"nic0", "nic1.30", "the untagged network to VLAN 30"},
		{"nic0.30 nic0.31", "nic0.31", "VLAN 30 and VLAN 31 to VLAN 31"},
		{named + "30", named + "31", "VLAN 30 to VLAN 31"},
		{lower + "nic0.5", lower + "nic0.6", "VLAN 5.30 to VLAN 6.30"},
		{"bond0|iface bond0|bond-slaves nic0.5", "bond0|iface bond0|bond-slaves nic0.6", "VLAN 5 to VLAN 6"},
		{aware + "bridge-pvid 30", aware + "bridge-pvid 31", "the untagged network to VLAN 30"},
		{"nic0.30", "nic1.30", ""},
		{"nic0.30", named + "30", ""},
		{"nic0.30", lower + aware, ""},
		{"nic0.30", "nic0.30 nic1", ""},
		{"nic0", "bond0|iface bond0|bond-slaves nic0 nic1", ""},
		{"none", "nic0.30", ""},
		{"nic0", "vmbr7.5", ""},
	} {
		change := interfaces.Change{Old: bridgeOn(c.before), New: bridgeOn(c.after)}
		_, refused := guestProblem(change)
		assert.False(t, refused, "without guests: %+v", c)

		change.Links = interfaces.Links{{Name: "tap103i1", Master: "vmbr7"}}
		p, refused := guestProblem(change)
		if assert.Equal(t, c.want != "", refused, "%+v", c) && refused {
			assert.Equal(t, "vmbr7 would move from "+c.want+"; running guests use it: 103", p.Saw)
			assert.Equal(t, "guests:vmbr7", p.Allow)
		}
	}
}
