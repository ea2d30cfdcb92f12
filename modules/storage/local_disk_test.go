package storage

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/stretchr/testify/require"
)

func diskTarget(t *testing.T, disks ...disk.Spec) *labkit.Target {
	t.Helper()
	return labkit.New(t, 1, func(s *lab.Spec) { s.Hosts[0].Disks = disks })
}

// poolTask declares a ZFS pool, or without a RAID level a thin pool, on disks such as "A" for ata-A.
func poolTask(name, raid string, disks ...string) string {
	kind := "type = \"lvmthin\""
	if raid != "" {
		kind = fmt.Sprintf("type = \"zfspool\"\nraid = %q", raid)
	}
	const prefix = `"/dev/disk/by-id/ata-`
	return fmt.Sprintf("pool = %q\n%s\ndisks = [%s\"]\n", name, kind, prefix+strings.Join(disks, `", `+prefix))
}

func TestLocalDiskArguments(t *testing.T) {
	for src, want := range map[string]string{
		poolTask("tank", "mirror", "A"):                                          "mirror needs at least 2 disks, not 1",
		poolTask("tank", "raid10", "A", "B", "C", "D", "E"):                      "an even number",
		poolTask("tank", "single", "A", "B"):                                     "single takes one disk",
		poolTask("tank", "", "A", "B"):                                           "lvmthin takes one disk",
		poolTask("tank", "mirror", "A", "A"):                                     "listed twice",
		poolTask("mirror1", "single", "A"):                                       "ZFS reserves",
		poolTask("tank", "", "A") + "ashift = 12":                                `require type = "zfspool"`,
		poolTask("tank", "single", "A") + "ashift = 4":                           "from 9 to 16",
		"type = \"zfspool\"\ndisks = [\"/dev/disk/by-id/a\"]":                    "needs a RAID level",
		"type = \"lvmthin\"\ndisks = [\"/dev/sdb1\"]":                            "is not a path in /dev/disk/by-id/",
		poolTask("tank", "", "A") + `wipe = { "/dev/disk/by-id/ata-A" = "yes" }`: "invalid wipe token",
	} {
		_, problems := testkit.TryArgs(t, localDisk(), src)
		require.Contains(t, strings.Join(problems, "\n"), want, src)
	}
}

func TestZpoolLayouts(t *testing.T) {
	for _, c := range []struct {
		config, raid string
		devices      int
	}{
		{"  /dev/sdb1", "single", 1},
		{"  /dev/sdb1;  /dev/sdc1", "a stripe of disk, disk", 2},
		{"  mirror-0;    /dev/sdb1;    /dev/sdc1;logs;  /dev/sdd1;spares;  /dev/sde1", "mirror", 2},
		{"  mirror-0;    /dev/sdb1;    replacing-1;      7318465093012345678;      /dev/sdd1", "mirror", 3},
		{"  mirror-0;    /dev/sdb1;    /dev/sdc1;  mirror-1;    /dev/sdd1;    /dev/sde1", "raid10", 4},
		{"  mirror-0;    /dev/sdb1;    /dev/sdc1;  /dev/sdd1", "a stripe of mirror, disk", 3},
		{"  raidz1-0;    /dev/sdb1;    /dev/sdc1;    /dev/sdd1", "raidz", 3},
		{"  raidz2-0;    /dev/sdb1;    /dev/sdc1;    /dev/sdd1;    /dev/sde1", "raidz2", 4},
	} {
		status := ""
		for _, pool := range [][2]string{{"tank2", "  /dev/sdy1"}, {"tank", c.config}, {"zz", "  /dev/sdz1"}} {
			rows := strings.ReplaceAll(pool[0]+";"+pool[1]+";", ";", "  ONLINE  0  0  0\n\t")
			status += fmt.Sprintf("  pool: %s\n state: ONLINE\nconfig:\n\n\tNAME  STATE  READ WRITE CKSUM\n\t%s\nerrors: No known data errors\n\n",
				pool[0], strings.TrimSuffix(rows, "\t"))
		}
		pool, found := parseZpool(status, "tank")
		require.True(t, found)
		require.Equal(t, c.raid, pool.raid())
		require.Len(t, pool.devices, c.devices, c.config)
		_, found = parseZpool(status, "tan")
		require.False(t, found)
	}
}

func TestDisksThatNoTokenFrees(t *testing.T) {
	sdb := func(fs string, below ...ceph.Disk) ceph.Disk {
		return ceph.Disk{Name: "sdb", Path: "/dev/sdb", Type: "disk", Size: 1 << 40, FS: fs, UUID: "u", Below: below}
	}
	for want, c := range map[string]struct {
		disks    []ceph.Disk
		devices  []device
		pvs      string
		reserved string
	}{
		"it is in use by safe (crypt)": {disks: []ceph.Disk{sdb("crypto_LUKS", ceph.Disk{Name: "safe", Type: "crypt"})}},
		"marked as ceph_bluestore":     {disks: []ceph.Disk{sdb("ceph_bluestore")}},
		"marked as mpath_member":       {disks: []ceph.Disk{sdb("mpath_member")}},
		"the volume group inactive":    {disks: []ceph.Disk{sdb("LVM2_member")}, pvs: "  WARNING: noise\n  /dev/sdb|inactive|1|3\n"},
		"the volume group wide":        {disks: []ceph.Disk{sdb("LVM2_member")}, pvs: "  /dev/sdb|wide|2|0\n"},
		"the site needs it for an OSD": {disks: []ceph.Disk{sdb("")}, reserved: "/dev/disk/by-id/wwn-1"},
		"/dev/sdc is another path": {
			disks: []ceph.Disk{sdb(""), {Path: "/dev/sdc"}}, devices: []device{{Path: "/dev/sdb", WWN: "0x5"}, {Path: "/dev/sdc", WWN: "0x5"}},
		},
	} {
		const name = "/dev/disk/by-id/ata-A"
		n := &nodeDisks{
			Node:    &ceph.Node{Disks: c.disks, Links: map[string]string{name: "/dev/sdb", "/dev/disk/by-id/wwn-1": "/dev/sdb"}},
			devices: c.devices, answers: map[string]string{"pvs": c.pvs},
		}
		a := localDiskArgs{Pool: "thin", Type: "lvmthin", Disks: []string{name}, Wipe: map[string]string{name: c.disks[0].Word()}}
		v := judgePool(n, a, map[string]string{c.reserved: "an OSD"})
		require.Len(t, v.refusals, 1, want)
		require.Contains(t, v.refusals[0].Saw, want)
		require.Empty(t, v.refusals[0].Override, want)
	}
}

func TestLocalDiskRefusals(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		disks := []disk.Spec{{ID: "ata-A"}, {ID: "ata-small", Size: 1 << 30}, {ID: "ata-lun", LUN: lunWWID}, {ID: "ata-passed"}}
		for _, content := range []string{"mounted", "osd", "raid", "zfs"} {
			disks = append(disks, disk.Spec{ID: "ata-" + content, Content: content})
		}
		target := diskTarget(t, disks...)
		target.Must("pve1", `printf '#was /dev/sdb\nscsi1: /dev/disk/by-id/ata-passed,size=1T\n' >/etc/pve/qemu-server/100.conf`)
		for src, saw := range map[string]string{
			poolTask("new", "", "LAB-SSD_SYSTEM"):   "pve-root is in use as /",
			poolTask("new", "", "mounted"):          "is in use as /mnt/data",
			poolTask("new", "", "osd"):              "ceph_bluestore",
			poolTask("new", "", "raid"):             "part of a RAID",
			poolTask("new", "", "zfs"):              "part of a ZFS pool",
			poolTask("new", "", "lun"):              "a LUN that other hosts may use",
			poolTask("new", "", "passed"):           "ata-passed is passed to guest 100",
			poolTask("new", "", "none"):             "the node has no /dev/disk/by-id/ata-none",
			poolTask("new", "", "small"):            "ata-small is 1.1 GB",
			poolTask("new", "mirror", "A", "small"): "ata-A has 960.2 GB, but",
			poolTask("tank", "single", "A"):         "a pool tank that is not imported",
			poolTask("var", "single", "A"):          "/var exists and is not empty",
			poolTask("etc", "single", "A"):          "would hide the mount /etc/pve",
			poolTask("pve", "", "A"):                "a volume group pve exists on /dev/sda3",
		} {
			refuses(t, target, localDisk(), src, saw)
		}
	})
}

func TestOnlyALocalNVMeNamespaceIsTaken(t *testing.T) {
	t.Parallel()
	for _, controller := range []string{"device", "device/nvme3"} {
		synctest.Test(t, func(t *testing.T) {
			target := diskTarget(t, disk.Spec{ID: "ata-near", Device: "nvme0n1"}, disk.Spec{ID: "ata-far", Device: "nvme0n10"})
			for name, transport := range map[string]string{"nvme0n1": "pcie", "nvme0n10": "tcp"} {
				target.Must("pve1", fmt.Sprintf("mkdir -p /sys/block/%s/%s && echo %s >/sys/block/%[1]s/%[2]s/transport", name, controller, transport))
			}
			refuses(t, target, localDisk(), poolTask("new", "", "far"), "a LUN that other hosts may use")
			changes, err := target.Plan(localDisk(), poolTask("new", "", "near"))
			require.NoError(t, err)
			require.NotEmpty(t, changes)
		})
	}
}

func TestAWipeNeedsTheTokenOfWhatIsOnTheDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target, m := diskTarget(t, disk.Spec{ID: "ata-A", Content: "partitions"}, disk.Spec{ID: "ata-B", Content: "ext4"}), localDisk()
		permit := func(src string) string {
			_, err := target.Plan(m, src)
			var refusals module.Refusals
			require.ErrorAs(t, err, &refusals)
			var entries []string
			for _, r := range refusals {
				entries = append(entries, regexp.MustCompile(`\{ (.*) \}`).FindStringSubmatch(r.Override)[1])
			}
			return src + "wipe = { " + strings.Join(entries, ", ") + " }"
		}
		mirror := poolTask("tank", "mirror", "A", "B")
		permitted := permit(mirror)
		changes, err := target.Plan(m, permitted)
		require.NoError(t, err)
		require.Equal(t, "the data on ata-A is destroyed", changes[0].Final)

		target.Must("pve1", "wipefs -a /dev/sdc && pvcreate /dev/sdc")
		require.ErrorContains(t, target.Apply(changes), "LVM2_member on sdc")
		require.Contains(t, target.Must("pve1", "lsblk -no FSTYPE /dev/sdb"), "ext4", "no disk is wiped")

		require.Equal(t, []string{
			"WIPE ata-A (960.2 GB, LAB-SSD, serial A) for pool tank", "WIPE ata-B (960.2 GB, LAB-SSD, serial B) for pool tank",
			"create ZFS pool tank (mirror)",
		}, target.Converge(m, permit(mirror)))
		require.Empty(t, target.Converge(m, permitted))
		require.Empty(t, target.Warnings())

		refuses(t, target, m, poolTask("tank", "single", "A"), "its layout is mirror")
		require.Empty(t, target.Converge(m, poolTask("tank", "mirror", "A", "C")))
		require.Contains(t, target.Warnings()[0], "pool tank is on /dev/sdb1, /dev/sdc1, which differs from the disks")
	})
}

func TestADiskThatTheBootNeedsIsNotWiped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target, m := diskTarget(t, disk.Spec{ID: "ata-A", Content: "ext4"}), localDisk()
		_, err := target.Plan(m, poolTask("tank", "single", "A"))
		require.Error(t, err)
		permitted := poolTask("tank", "single", "A") + regexp.MustCompile(`wipe = \{.*\}`).FindString(err.Error())
		for file, entry := range map[string]string{
			"/etc/fstab":                        "UUID=$(lsblk -no UUID /dev/sdb) /mnt/old ext4 defaults 0 2",
			"/etc/crypttab":                     "safe /dev/disk/by-id/ata-A none luks",
			"/etc/systemd/system/mnt-old.mount": "What=/dev/sdb\nWhere=/mnt/old",
		} {
			target.Must("pve1", fmt.Sprintf(`echo "%s" >%s`, entry, file))
			refuses(t, target, m, permitted, file)
			fix := "and remove its mount unit or its /etc/fstab entry"
			if file == "/etc/crypttab" {
				fix = "and remove its entry from /etc/crypttab"
			}
			refuses(t, target, m, permitted, fix)
			target.Must("pve1", "rm "+file)
		}
		require.Len(t, target.Converge(m, permitted), 2)
	})
}

func TestAFailedCreationNamesItsCauseAndOffersNoWipe(t *testing.T) {
	const name = "/dev/disk/by-id/ata-A"
	sdb := func(fs string) canned.Fact {
		const row = `{"blockdevices": [{"name": "sdb", "path": "/dev/sdb", "type": "disk", "size": 9000000000, "fstype": %q}]}`
		return canned.Read("disks", fmt.Sprintf(row, fs))
	}
	canned.Table{"it leaves something on the disk": {
		Given: canned.All(canned.Says("create a pool", "cannot label 'sdb'"), canned.After("create a pool", sdb("ext4"))),
		Fails: `^pool-new printed: cannot label 'sdb'\n[^=]*$`,
	}, "it prints nothing": {
		Given: canned.All(canned.Says("create a pool", ""), canned.After("create a pool", sdb("ext4"))),
		Fails: `^[^\n]*lsblk -f`,
	}}.Run(t, localDisk(), poolTask("new", "single", "A"),
		zfsNode(), sdb(""), canned.Read("links", name+" /dev/sdb\n"), canned.Read("devices", "{}"))
}

func TestAThinPoolIsFinishedInItsEmptyGroup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target, m := diskTarget(t, disk.Spec{ID: "ata-A"}, disk.Spec{ID: "ata-B"}), localDisk()
		target.Must("pve1", "vgcreate thin /dev/sdb")
		refuses(t, target, m, poolTask("thin", "", "B"), "a volume group thin exists on /dev/sdb")
		require.Equal(t, []string{"create thin pool thin in its empty volume group"}, target.Converge(m, poolTask("thin", "", "A")))
	})
}
