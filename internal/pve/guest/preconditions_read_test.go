package guest

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

func TestEachVMGetsItsOwnPreconditions(t *testing.T) { synctest.Test(t, testOwnPreconditions) }

func testOwnPreconditions(t *testing.T) {
	conn := testkit.NewConn(t, "pve1")
	for id, r := range map[string]testkit.Reply{
		"100": {Stdout: `{"running":1}`},
		"101": {Stdout: `Use of uninitialized value $conf{"cpu"}` + "\n" + `{"running":1,"local_resources":["usb0"]}` + "\na late warning\n"},
		"102": {Stdout: `{"running":1}`, Exit: 255},
		"103": {Err: &transport.TimeoutError{}},
		"104": {Stderr: "VM is locked (backup)\n", Exit: 255},
	} {
		conn.On("pvesh get /nodes/pve1/qemu/"+id+"/migrate", r)
	}
	got, err := ReadPreconditions(t.Context(), "pve1", conn, []Guest{{ID: 100}, {ID: 101}, {ID: 102}, {ID: 103}, {ID: 104}})
	require.EqualError(t, err, "cannot query pve1 for the migration preconditions of 103: timed out after 60 s")
	none := map[string][]Obstacle{}
	require.Equal(t, map[int]Preconditions{
		100: {Running: true, Not: none}, 101: {Running: true, Not: none, LocalResources: []string{"usb0"}},
		102: {Refused: "exit 255 without a message"}, 104: {Refused: "VM is locked (backup)"},
	}, got)
}

func TestEachNoOfProxmoxCounts(t *testing.T) {
	p := ParsePreconditions(`{"running":1,"allowed_nodes":["a"],"not_allowed_nodes":{"a":{"unavailable_storages":[]},"b":{"later":{"x":1}},"c":{}}}`, 0)
	for target, want := range map[string]int{"a": 0, "b": 1, "c": 1} {
		m := Move{Target: target}
		m.Add(p, Options{})
		require.Len(t, m.Reasons, want, target)
	}
	require.Contains(t, p.Not["b"][0].Saw, "later")
}
