package testbench

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGuestsOfTestsAreReadAsPeopleWriteThem(t *testing.T) {
	for _, c := range []struct {
		guest map[string]any
		want  string
	}{
		{map[string]any{"id": 100.0}, "a guest needs its id and node"},
		{map[string]any{"id": 5.0, "node": "pve1"}, "the ID must be 100 or more"},
		{map[string]any{"id": 100.0, "node": "pve1", "disk": "shared"}, "disk=shared: use the form storage:GiB"},
		{map[string]any{"id": 100.0, "node": "pve1", "ha": 3.0}, "ha must be true or a table"},
	} {
		_, err := testGuest(c.guest)
		require.ErrorContains(t, err, c.want)
	}
	g, err := testGuest(map[string]any{
		"id": 1000000.0, "node": "pve2", "type": "lxc", "tags": []any{"a", "b"}, "disk": []any{"shared:8", "shared:9"}, "running": false, "ha": map[string]any{"group": "g"},
	})
	require.NoError(t, err)
	require.Equal(t, "pve2", g.Node)
	require.Equal(t, 1000000, g.Spec.ID)
	require.False(t, g.Spec.Running)
	require.Equal(t, []string{"a", "b"}, g.Spec.Tags)
	require.Len(t, g.Spec.Disks, 2)
	require.Equal(t, map[string]string{"state": "started", "group": "g"}, g.HA)
}
