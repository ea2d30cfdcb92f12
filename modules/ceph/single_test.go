package ceph

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	labdisk "github.com/pxrun/pxrun/lab/disk"
	"github.com/stretchr/testify/require"
)

func TestLabOneNodeOnPartitions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const part = byID + "nvme-N-part"
		tgt := labkit.New(t, 1, func(s *lab.Spec) {
			s.Hosts[0].Disks = []labdisk.Spec{
				{ID: "nvme-N-part1", Content: "mounted"}, {ID: "nvme-N-part2"}, {ID: "nvme-N-part3"},
				{ID: "nvme-N-part4", Size: 100 * gib}, {ID: "nvme-N-part5", Content: "lvm"},
				{ID: "ata-OLD", Content: "osd"}, {ID: "ata-A-part1"}, {ID: "ata-GUEST-part1"},
			}
		})
		db := `db_device = "` + part + `4"`
		tgt.Converge(cephInit(), "network = \"10.0.2.0/24\"\nrepository = \"no-subscription\"\npool \"vm\" {}\n"+
			one(part+"2", db)+one("/dev/nvme0n1p3"))
		tgt.Must("pve1", "sleep 60; ceph health | grep HEALTH_OK && qm create 100 --scsi0 "+byID+"ata-GUEST")

		for args, want := range map[string]string{
			one(part + "1"):                             "in use as /mnt/data",
			one(part + "4"):                             "the block.db of osd.0",
			one(part + "9"):                             "has no partition 9",
			one(byID + "ata-LAB-SSD_SYSTEM-part1"):      "stop using the disk first: sda1 is reserved for the BIOS boot loader",
			one(byID + "ata-GUEST-part1"):               "100",
			one(byID+"ata-A-part1", db):                 "set a smaller db_size",
			one(byID+"ata-A-part1") + one(byID+"ata-A"): "is also listed",
		} {
			_, err := tgt.Plan(cephOSD(), args)
			testkit.Refused(t, err, want)
		}

		const neighbours = "lsblk -dno UUID,PARTUUID " + part + "1 " + part + "2"
		before := tgt.Must("pve1", neighbours)
		for _, used := range []string{part + "5", byID + "ata-OLD"} {
			_, err := tgt.Plan(cephOSD(), one(used))
			require.Error(t, err)
			tgt.Converge(cephOSD(), one(used, printed.FindString(err.Error())))
		}
		require.Equal(t, before, tgt.Must("pve1", neighbours))

		tgt.Converge(cephPool(), "name = \"fast\"\ncrush_rule = \"nv\"\ndevice_class = \"ssd\"")
		require.Regexp(t, `"type":\s*"osd"`, tgt.Must("pve1", "ceph osd crush rule dump nv"))
		tgt.Must("pve1", "pveceph pool destroy fast")

		tgt.Converge(cephOSD(), "ensure = \"absent\"\nids = [0]\ncleanup = true")
		tgt.Converge(cephOSD(), one(part+"2", db))
	})
}

func TestTheRuleOfOneNodeIsReportedOnTwo(t *testing.T) {
	for second, want := range map[string]int{"pve1": 0, "pve2": 1} {
		w := world{Cluster: &ceph.Cluster{
			Rules: []ceph.Rule{{Name: defaultRule, Domain: "osd"}},
			Map: &ceph.OSDMap{
				Pools: []ceph.Pool{{Name: "vm"}},
				OSDs:  []ceph.OSD{{Host: "pve1", In: true, Weight: 1}, {Host: second, In: true, Weight: 1}},
			},
		}}
		w.outgrown()
		require.Len(t, w.warnings, want)
	}
}
