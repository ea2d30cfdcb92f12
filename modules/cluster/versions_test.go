package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestANodeIsComparedWithTheNewestPackagesAndTheOldestKernel(t *testing.T) {
	type versions = map[string]string
	neighbours := []versions{
		{"qemu-server": "9.0.9", "kernel": "6.14.11-4-pve", "ceph-base": "19.2.3-pve2", "corosync": "3.1.9-pve2"},
		{"qemu-server": "9.0.10", "kernel": "6.17.2-1-pve"},
	}
	older, newer := behind(versions{"qemu-server": "9.0.9", "kernel": "6.14.11-4-pve", "corosync": "3.1.10-pve1", "lxc-pve": "6"}, neighbours)
	require.Equal(t, versions{"qemu-server": "9.0.10"}, older)
	require.Equal(t, versions{"corosync": "3.1.9-pve2"}, newer)
	older, _ = behind(versions{"kernel": "6.14.8-2-pve", "ceph-base": "19.2.3-pve1"}, neighbours)
	require.Equal(t, versions{"kernel": "6.14.11-4-pve", "ceph-base": "19.2.3-pve2"}, older)
}
