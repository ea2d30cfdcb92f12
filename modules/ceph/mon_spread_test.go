package ceph

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/resilience"
	"github.com/stretchr/testify/require"
)

func TestNewMonitorsAreSpread(t *testing.T) {
	rooms := resilience.Locations{"room": {"a1": "a", "a2": "a", "a3": "a", "b1": "b", "b2": "b", "c1": "c"}}
	for _, c := range []struct{ existing, candidates, want string }{
		{"", "a1 a2 a3 b1 b2", "a1 a2 b1"},
		{"", "a1 a2 b1 b2 witness", "a1 b1 witness"},
		{"", "unplaced a1 a2 b1 c1", "a1 b1 c1"},
		{"a2 a3", "a1 b1 b2", "b1"},
		{"a1 a2 a3", "b1 c1", ""},
		{"", "w x y z", "w x y"},
		{"", "a1", "a1"},
	} {
		existing := strings.Fields(c.existing)
		got := spreadDaemons(rooms, existing, strings.Fields(c.candidates), fewestMons-len(existing))
		require.Equal(t, c.want, strings.Join(got, " "), "%+v", c)
	}
}

func TestASavedPlanKeepsItsMonitors(t *testing.T) {
	crush := &crushSettings{Kind: "room", Hosts: map[inventory.Ref]string{"a1": "a", "a2": "a", "b1": "b"}}
	target := &testkit.Target{Situated: module.Situation{Approved: []module.Change{{ID: "a1/ceph-mon"}, {ID: "a2/ceph-mon"}}}}
	require.Equal(t, []string{"a1", "a2"}, new(world).chooseNodes(target, kindMon, crush, nil, []string{"a1", "a2", "b1"}, 2))
}
