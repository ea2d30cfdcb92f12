package ceph

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// healthy is what a plan knows of the cluster that made returns.
func healthy(t *testing.T) *world {
	t.Helper()
	w, err := look(t.Context(), made(t).target())
	require.NoError(t, err)
	for i, osd := range w.Map.OSDs {
		w.Map.OSDs[i].Above = map[string]string{"root": "default", "host": osd.Host}
	}
	return w
}

func TestAStorageIsNotRegisteredBlindly(t *testing.T) {
	for id, want := range map[string]string{"vm": "storage.cfg could not be read", "-x": "not a valid name"} {
		w := healthy(t)
		w.Unread = map[string]string{"storages": "timed out"}
		assert.Empty(t, w.storage(id, "rbd", "pool", map[string]string{"pool": "vm"}, nil))
		testkit.Refused(t, w.refusals, want)
	}
}

func TestWhenCephCannotDoWithoutANode(t *testing.T) {
	for want, change := range map[string]func(*world){
		"":                             func(*world) {},
		"reports the node as online":   func(w *world) { w.earlier = forecast.Earlier{} },
		"1 of 3 monitors":              func(w *world) { w.Status.QuorumNames = []string{"pve1", "pve3"} },
		"no other node runs a manager": func(w *world) { w.local = nil },
		"run 0 metadata servers":       func(w *world) { w.Filesystems = make([]ceph.Filesystem, 1) },
		"1 of its 3 replicas":          func(w *world) { w.Map.OSDs[0].Up = false },
	} {
		w := healthy(t)
		w.earlier = forecast.Own(0, module.Change{ID: "pve3/power-off"})
		change(w)
		w.gateNode("pve3", w.Map.OSDs[2:], map[string]netip.Addr{"pve3": {}}, w.earlier)
		testkit.Refused(t, w.refusals, want)
	}
}

func TestTheMonitorsThatStayMustHaveAQuorum(t *testing.T) {
	for want, quorum := range map[string][]string{
		"":                         {"pve1", "pve2", "pve3", "pve4", "pve5"},
		"only 3 in the quorum":     {"pve1", "pve2", "pve3", "pve4"},
		"2 monitors would be left": {"pve1", "pve2", "pve3"},
	} {
		s := made(t)
		s.confMons, s.quorum = append(s.confMons, "pve4", "pve5", "pve6", "pve7"), quorum
		_, err := testkit.TryPlan(t, cephMon(), s.target(), "ensure = \"absent\"\nnodes = [\"pve3\"]")
		testkit.Refused(t, err, want)
	}
}

func TestARemovalOfADaemonLooksAgain(t *testing.T) {
	s := made(t)
	s.on("mds ok-to-stop", fails("Error EBUSY: no standby\n", 16))
	testkit.Refused(t, removeMonitor(t.Context(), s.target(), "pve3", "pve1", "pve3"), "there are 3 monitors")
	testkit.Refused(t, removeMDS(t.Context(), s.target(), "pve3", "pve3"), "no standby")
	assert.NotContains(t, strings.Join(s.ran, "\n"), "destroy")
}

func TestAnUnreadConfigurationIsNotAMissingOne(t *testing.T) {
	for _, plan := range []func(*world){
		func(w *world) { w.initialise(networks{}, []string{"pve1"}) },
		func(w *world) { w.answers("remove OSDs") },
	} {
		w := healthy(t)
		w.Cluster = &ceph.Cluster{Unread: map[string]string{"conf": "timed out"}}
		plan(w)
		testkit.Refused(t, w.refusals, "ceph.conf could not be read")
	}
}

func TestAnOSDsDatabaseNeedsAnotherDisk(t *testing.T) {
	for device, want := range map[string]string{"nvme0n1": "", "sdc": "are the same disk"} {
		w := healthy(t)
		w.part(disk{"pve1", diskBlock{Device: byIDOf("pve1", "sdc")}}, "database", byIDOf("pve1", device), "create an OSD")
		testkit.Refused(t, w.refusals, want)
	}
}

func TestAnUpgradeNeedsEveryNode(t *testing.T) {
	for want, c := range map[string]struct {
		limit  []string
		unread map[string]string
	}{
		"":                             {},
		"pve3 is not part of this run": {limit: []string{"pve1", "pve2"}},
		"could not be read":            {unread: map[string]string{"daemons": "timed out"}},
	} {
		u, target := &upgrade{world: healthy(t)}, made(t).target()
		target.Limit, u.local["pve3"].Unread = c.limit, c.unread
		assert.Equal(t, want == "", u.reachable(target), want)
		testkit.Refused(t, u.refusals, want)
	}
}
