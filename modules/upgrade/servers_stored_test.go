package upgrade

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestStoredServers(t *testing.T) {
	const drained = `{"guests":[{"sid":"ct:200","guest":"ct 200","fate":"stopped","serves":["mount:pve1:/mnt/a","qdevice","storage:tank"]}]}`
	l, _, err := parseLedgers("pve1", transport.Result{Stdout: []byte(drained)})
	require.NoError(t, err)
	require.Equal(t, "ct 200", l.StoppedArbiter())

	v := powerView{record: power.Record{}, servers: infra.Servers{Roles: infra.Roles{200: l.Guests[0].Serves}}}
	v.record.Add("1795330134 serves 200=mount:pve1:/mnt/a open\n")
	v.record.Add("1795330134 serves 200=qdevice open\n1795330134 serves 200=storage:tank open\n")
	require.Equal(t, v.record.Pending(power.Serves), v.serverRoleEntries())
}
