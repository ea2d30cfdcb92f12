package upgrade

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/stretchr/testify/require"
)

func TestTheRecordHasTheGuestsThatRan(t *testing.T) {
	vm := func(id int, node, status, lock string) guest.Guest {
		return guest.Guest{ID: id, Kind: guest.VM, Node: node, Status: status, Lock: lock}
	}
	s := clusterStop{Stop: power.Stop{ID: 7}, powerView: &powerView{
		up: []string{"pve1"}, unreachableNodes: []string{"dead"}, nodes: map[string]powerNode{"pve1": {running: []string{"vm:100", "vm:101"}}},
		site: &guest.Site{Guests: []guest.Guest{
			vm(100, "pve1", "running", "backup"), vm(101, "pve1", "prelaunch", "backup"), vm(102, "pve1", "running", ""),
			vm(103, "dead", "running", ""), vm(104, "dead", "stopped", ""),
		}},
	}}
	record := s.shutdownRecord()
	record.Add("7 ran vm:101 open\n") // its node sees only a process
	require.Equal(t, []string{"vm:100", "vm:103"}, record.Pending(power.Ran))
}
