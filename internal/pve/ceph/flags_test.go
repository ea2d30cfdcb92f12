package ceph_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMaintenanceFlags(t *testing.T) {
	status, err := ceph.ParseStatus([]byte(`{"health":{"status":"HEALTH_WARN","checks":{"OSDMAP_FLAGS":{"summary":{"message":"pauserd,noscrub,nosnaptrim,nofuture flag(s) set"}}}}}`))
	require.NoError(t, err)
	osds, err := ceph.ParseDump([]byte(`{"flags":"sortbitwise,noautoscale,future_format,pauserd,noscrub,nosnaptrim,nofuture,norebalance",
		"crush_node_flags":{"pve1":["noin","noout"],"pve2":["noout"]},"device_class_flags":{"ssd":["noup"]},"osds":[{"osd":3,"state":["exists","noout"]}]}`))
	require.NoError(t, err)
	var unset []string
	for _, f := range ceph.MaintenanceFlags(status, osds, []string{"pve1"}) {
		unset = append(unset, f.Unset())
	}
	assert.Equal(t, []string{
		"ceph osd unset nofuture", "ceph osd unset norebalance", "ceph osd unset pause", "ceph osd unset-group noin pve1",
		"ceph osd unset-group noout pve2", "ceph osd unset-group noup ssd", "ceph osd unset-group noout osd.3",
	}, unset)
}

func TestHousekeepingLeavesGroupsClean(t *testing.T) {
	for state, want := range map[string]bool{
		"active+clean+snaptrim": true, "active+clean+snaptrim_wait": true, "active+clean+scrubbing+deep+repair": true, "active+clean+future": true,
		"stale+active+clean": false, "active+clean+inconsistent": false, "active+clean+snaptrim_error": false, "active+clean+laggy": false,
		"clean+premerge+peered": false, "active+snaptrim": false, "unknown": false,
	} {
		var s ceph.Status
		s.PGs.Total, s.PGs.States = 2, []ceph.PGState{{state, 2}}
		assert.Equal(t, want, s.Clean() == "", state)
		assert.Equal(t, want, s.Unclean() == 0, state)
	}
}
