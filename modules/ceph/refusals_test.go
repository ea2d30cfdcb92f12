package ceph

import (
	"net/netip"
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
		"sees it online":               func(w *world) { w.earlier = forecast.Earlier{} },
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
