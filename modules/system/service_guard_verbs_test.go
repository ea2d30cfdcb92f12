package system

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestTheGuardOfClusterUnitsGoesByTheVerb(t *testing.T) {
	const idle = "pve\ncluster\nlrm {\"state\":\"wait_for_agent_lock\"}\n"
	for _, c := range []struct {
		args     serviceArgs
		activity string
		refused  bool
	}{
		{serviceArgs{Name: "corosync", State: "restarted"}, idle, true},
		{serviceArgs{Name: "corosync.service", State: "stopped"}, idle, true},
		{serviceArgs{Name: "corosync", Masked: new(true)}, idle, true},
		{serviceArgs{Name: "corosync", State: "reloaded"}, idle, false},
		{serviceArgs{Name: "pve-ha-lrm", State: "restarted"}, idle, false},
		{serviceArgs{Name: "pve-ha-lrm", State: "restarted"}, idle + "watchdog\n", true},
		{serviceArgs{Name: "pve-ha-lrm", State: "restarted"}, "pve\ncluster\n", true},
		{serviceArgs{Name: "chrony", State: "restarted"}, idle + "watchdog\n", false},
	} {
		steps, err := c.args.decide("pve1", unitState{load: "loaded", active: "active", file: "enabled"})
		require.NoError(t, err)
		require.Len(t, steps, 1)
		err = c.args.refuse("pve1", steps[0].verb, transport.Result{Stdout: []byte(c.activity)})
		require.Equal(t, c.refused, err != nil, "%s with %q: %v", steps[0].change.Summary, c.activity, err)
	}
}

func TestWhichUnitsGuestsNeed(t *testing.T) {
	guests := []guest.Guest{{Kind: guest.VM, ID: 100}, {Kind: guest.CT, ID: 200}, {Kind: guest.CT, ID: 201}}
	for want, names := range map[string][]string{
		"ceph": {
			"ceph.target", "ceph-osd.target", "ceph-mds.target", "ceph-osd@3", "ceph-osd@3.service", "ceph-mon@pve1",
			`system-ceph\x2dosd.slice`,
		},
		"vm:100ct:200ct:201": {"networking", "networking.service", "openvswitch-switch", "open-iscsi", "pve-guests"},
		"ct:200ct:201":       {"lxc", "lxcfs"},
		"ct:200":             {"pve-container@200"},
		"vm:100":             {"qemu.slice"},
		"":                   {"ceph-crash", "ceph-mgr@pve1", "ceph-mgr.target", "multipathd", "iscsid", "lxc-net", "pve-container@20", "chrony"},
	} {
		for _, name := range names {
			unit := serviceArgs{Name: name}.unit()
			got := ""
			if cephUnit.MatchString(unit) {
				got = "ceph"
			}
			for _, g := range guests {
				if guestUnit.MatchString(unit) && dependsOn(g, unit) {
					got += g.SID()
				}
			}
			require.Equal(t, want, got, name)
		}
	}
}
