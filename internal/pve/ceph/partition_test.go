package ceph_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/stretchr/testify/require"
)

const partitionName = "/dev/disk/by-id/scsi-A1-part2"

// partitioned is a node whose sdb2 has further fields of lsblk.
func partitioned(fields string) testNode {
	return testNode{
		disks: []string{with(blank("sdb", "A1"), `{"name":"sdb1","type":"part","fstype":"zfs_member"},
			{"name":"sdb2","kname":"sdb2","path":"/dev/sdb2","type":"part",`+fields+`}`)},
		links: []string{"scsi-A1 /dev/sdb", "scsi-A1-part2 /dev/sdb2", "lvm-pv-uuid-x /dev/sdb2"},
	}
}

func TestWhichPartitionsAreTaken(t *testing.T) {
	inRAID := partitioned(`"size":1`)
	inRAID.disks[0] = strings.Replace(inRAID.disks[0], `"fstype":null`, `"fstype":"isw_raid_member"`, 1)
	database := partitioned(`"fstype":"ceph_bluestore"`)
	database.volumes = `{"0":[{"path":"/dev/sdb2","type":"db"}]}`
	for name, row := range map[string]struct {
		node  testNode
		found ceph.Found
		busy  bool
	}{
		"empty":      {partitioned(`"size":1`), ceph.Free, false},
		"once LVM":   {partitioned(`"parttype":"e6d6d379-f507-44c2-a23c-238f2a3df928"`), ceph.Free, false},
		"once ZFS":   {partitioned(`"parttype":"6a898cc3-1dd2-11b2-99a6-080020736631"`), ceph.Carries, false},
		"files":      {partitioned(`"fstype":"xfs"`), ceph.Carries, false},
		"GRUB":       {partitioned(`"parttype":"21686148-6449-6e6f-744e-656564454649"`), ceph.Carries, true},
		"EFI":        {partitioned(`"parttype":"c12a7328-f81f-11d2-ba4b-00a0c93ec93b"`), ceph.Carries, true},
		"extended":   {partitioned(`"parttype":"0x5"`), ceph.Carries, true},
		"unlocked":   {partitioned(`"children":[{"name":"c","type":"crypt"}]`), ceph.Carries, true},
		"in a RAID":  {inRAID, ceph.Carries, true},
		"a database": {database, ceph.Serves, false},
	} {
		m := ceph.MatchDisk(row.node.node(), mapOf(), "6f1c", partitionName)
		require.Equal(t, row.found, m.Found, name)
		require.Equal(t, row.busy, len(m.Disk.Busy()) > 0, name)
	}
}

func TestAnOSDOnAPartitionIsNamedByIt(t *testing.T) {
	given := partitioned(`"fstype":"LVM2_member","children":[` + volume("ceph--v-osd--block--f", "dm-1") + `]`)
	given.osds = []string{"0 block /dev/ceph-v/osd-block-f /dev/dm-1"}
	n := given.node()
	d, _ := n.DiskOf(0, "block")
	require.Equal(t, []string{partitionName}, n.Names(d))
	whole := ceph.MatchDisk(n, mapOf(), "6f1c", "/dev/disk/by-id/scsi-A1")
	require.Equal(t, ceph.HasOSD, whole.Found, "earlier imports name the disk")
}
