package gates

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

func TestAGuestProcessThatATaskMayEndIsWaitedFor(t *testing.T) {
	for worker, lasting := range map[Worker]bool{
		{Node: "pve1", Type: "vzdump"}:                          false,
		{Node: "pve1", Type: "qmshutdown", ID: "100"}:           false,
		{Node: "pve1", Type: "vncproxy", ID: "100"}:             true,
		{Node: "pve1", Type: "qmshutdown", ID: "101"}:           true,
		{Node: "pve2", Type: "qmigrate", ID: "100", To: "pve1"}: false,
		{Node: "pve2", Type: "qmigrate", ID: "101", To: "pve1"}: true,
	} {
		v := Facts{Node: "pve1", Running: map[int]guest.Kind{100: guest.VM}, Workers: []Worker{worker}}.guests(Options{})
		require.False(t, v.OK)
		require.Equal(t, lasting, v.Lasting, "%s", worker)
	}
}
