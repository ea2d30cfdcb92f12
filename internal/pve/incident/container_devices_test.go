package incident

import (
	"encoding/json"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/stretchr/testify/require"
)

func TestAContainerThatStartsWithoutItsDeviceIsAnIncident(t *testing.T) {
	const (
		folder = "ct200 /dev/dri\npresent /dev/dri\n"
		gpu    = folder + "present /dev/dri/renderD128\n"
	)
	for name, c := range map[string]struct {
		before, after string
		exit          int
		untouched     bool
		want          []string
	}{
		"it is lost":          {before: gpu, after: folder, want: []string{"device:pve1:ct200"}},
		"it is back":          {before: gpu, after: gpu},
		"it was never there":  {before: folder, after: folder},
		"its mount is gone":   {before: gpu},
		"nothing has started": {before: gpu, after: folder, untouched: true},
		"the read is cut off": {before: gpu, after: folder, exit: 124},
	} {
		found, err := find(func(w *world) { w.pve1.text["i_ct_devices"] = c.before }, func(w *world) {
			w.pve1.text["i_ct_devices"], w.pve1.exit["i_ct_devices"] = c.after, c.exit
			if !c.untouched {
				w.pve1.task(200, "vzstart:200", "OK")
			}
		})
		require.NoError(t, err)
		require.ElementsMatch(t, c.want, lists.Map(found, func(i Incident) string { return i.Name }), name)
	}
}

func TestStoredDevicesOfContainers(t *testing.T) {
	var stored Baseline
	require.NoError(t, json.Unmarshal([]byte(`{"nodes":{"pve1":{"boot":"b","container_devices":["/dev/nvidia0"]}}}`), &stored))
	require.Equal(t, []string{"/dev/nvidia0"}, stored.Nodes["pve1"].ContainerDevices)
}
