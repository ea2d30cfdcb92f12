package ceph

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

// word stands for the permission that the plan prints; a disk for which it prints none gets one of other days.
const word = `wipe = "WORD"`

var printed = regexp.MustCompile(`wipe = "([a-z0-9]+-[0-9a-f]{8})"`)

// permitted plans once without the permission and writes what was printed into the arguments.
func permitted(tb testing.TB, s *site, args string) string {
	tb.Helper()
	if !strings.Contains(args, word) {
		return args
	}
	found := "ext4-00000000"
	if _, err := testkit.TryPlan(tb, cephOSD(), s.target(), strings.ReplaceAll(args, word, "")); err != nil {
		if m := printed.FindStringSubmatch(err.Error()); m != nil {
			found = m[1]
		}
	}
	return strings.ReplaceAll(args, "WORD", found)
}

// one names a disk of pve1 in the task.
func one(device string, more ...string) string {
	return fmt.Sprintf("disk {\n  node = \"pve1\"\n  device = %q\n  %s\n}\n", device, strings.Join(more, "\n  "))
}

func TestDisks(t *testing.T) {
	sdc, db := byIDOf("pve1", "sdc"), byIDOf("pve1", "nvme0n1")
	dbLine := fmt.Sprintf("db_device = %q", db)
	tests := []struct {
		name  string
		args  string
		given func(*site, *fake)
		plan  string // the one change
		risk  module.Risk
		saw   []string // of the refusal
	}{
		{name: "empty", args: one(sdc), plan: "create an OSD from ata-ACME_pve1-sdc on pve1"},
		{name: "with a database", args: one(sdc, dbLine), plan: "create an OSD from ata-ACME_pve1-sdc on pve1"},
		{name: "beside other databases", args: one(sdc, dbLine), given: func(_ *site, n *fake) { n.disks["nvme0n1"] = "db:0" }, plan: "create an OSD from ata-ACME_pve1-sdc on pve1"},
		{name: "already an OSD", args: one(byIDOf("pve1", "sdb"))},
		{name: "already an OSD, and wipe", args: one(byIDOf("pve1", "sdb"), word)},
		{name: "a file system", args: one(sdc), given: func(_ *site, n *fake) { n.disks["sdc"] = "ext4" }, saw: []string{"/dev/sdc (960.2 GB, ACME, serial pve1-sdc): ext4 on sdc", "if you do not need the data on the disk: wipe = \"ext4-"}},
		{name: "a file system, and wipe", args: one(sdc, word), given: func(_ *site, n *fake) { n.disks["sdc"] = "ext4" }, plan: "WIPE ata-ACME_pve1-sdc on pve1 and create an OSD on it", risk: module.RiskDestructive},
		{name: "partitions", args: one(sdc), given: func(_ *site, n *fake) { n.disks["sdc"] = "part" }, saw: []string{"partition sdc1"}},
		{name: "mounted, and wipe", args: one(sdc, word), given: func(_ *site, n *fake) { n.disks["sdc"] = "mounted" }, saw: []string{"sdc in use as /mnt/data", "stop using the disk first"}},
		{name: "an OSD of a cluster that is no more", args: one(sdc), given: func(_ *site, n *fake) { n.disks["sdc"] = "osd:7" }, saw: []string{"osd.7, which the cluster does not know"}},
		{name: "an OSD of a cluster that is no more, and wipe", args: one(sdc, word), given: func(_ *site, n *fake) { n.disks["sdc"] = "osd:7" }, plan: "WIPE ata-ACME_pve1-sdc on pve1 and create an OSD on it", risk: module.RiskDestructive},
		{name: "pulled out", args: one(sdc), given: func(_ *site, n *fake) { delete(n.disks, "sdc") }, saw: []string{"the node has no " + sdc, "if the disk was replaced"}},
		{name: "an OSD on another disk than it was", args: one(byIDOf("pve1", "sdb")), given: func(s *site, _ *fake) { s.osds[0].device = "sdb=ACME_OLD" }, saw: []string{"osd.0 last ran on the disk ACME_OLD, but is now on the disk with serial number pve1-sdb"}},
		{name: "a disk of another node, and wipe", args: one(sdc, word), given: func(_ *site, n *fake) { n.disks["sdc"] = "osd:1" }, saw: []string{"the disk contains osd.1, but osd.1 last ran on pve2 (the OSD is up)"}},
		{name: "cut off", args: one(sdc), given: func(s *site, n *fake) {
			n.disks["sdc"] = "osd:9"
			s.osds = append(s.osds, fakeOSD{id: 9})
		}, saw: []string{"the disk contains osd.9, which is down and belongs to no host", "ceph osd purge 9"}},
		{name: "cut off, and wipe", args: one(sdc, word), given: func(s *site, n *fake) {
			n.disks["sdc"] = "osd:9"
			s.osds = append(s.osds, fakeOSD{id: 9})
		}, plan: "WIPE ata-ACME_pve1-sdc on pve1 and create an OSD on it", risk: module.RiskDestructive},
		{name: "databases of OSDs, and wipe", args: one(sdc, word), given: func(_ *site, n *fake) { n.disks["sdc"] = "db:0" }, saw: []string{"the disk contains the block.db of osd.0", "a disk that no OSD of this cluster needs"}},
		{name: "databases of OSDs that are no more, and wipe", args: one(sdc, word), given: func(_ *site, n *fake) { n.disks["sdc"] = "db:7" }, plan: "WIPE ata-ACME_pve1-sdc on pve1 and create an OSD on it", risk: module.RiskDestructive},
		{name: "a permission of other days", args: one(sdc, `wipe = "ext4-00000000"`), given: func(_ *site, n *fake) { n.disks["sdc"] = "ext4" }, saw: []string{"ext4 on sdc", `the wipe token "ext4-00000000" does not match the current content of the disk`, `if you do not need the data on the disk: wipe = "ext4-`}},
		{name: "a permission for an empty disk", args: one(sdc, `wipe = "ext4-00000000"`), plan: "create an OSD from ata-ACME_pve1-sdc on pve1"},
		{name: "a database on a disk that is in use", args: one(sdc, dbLine), given: func(_ *site, n *fake) { n.disks["nvme0n1"] = "ext4" }, saw: []string{"for the OSD's database: ext4 on nvme0n1", "never wiped"}},
		{name: "a database on an OSD's disk", args: one(sdc, fmt.Sprintf("db_device = %q", byIDOf("pve1", "sdb"))), saw: []string{"osd-block"}},
		{name: "a database on a disk that is gone", args: one(sdc, dbLine), given: func(_ *site, n *fake) { delete(n.disks, "nvme0n1") }, saw: []string{"the node has no " + db}},
		{name: "a database on a disk that is to be an OSD", args: one(sdc, dbLine) + one(db), saw: []string{"is specified both as the OSD's database device and as an OSD disk"}},
		{name: "an unknown node", args: strings.Replace(one(sdc), "pve1\"", "pve9\"", 1), saw: []string{"pve9 is not a node of cluster"}},
		{name: "no Ceph", args: one(sdc), given: func(_ *site, n *fake) { n.ceph = "" }, saw: []string{"Ceph is not installed"}},
		{name: "an installation that was cut off", args: one(sdc), given: func(_ *site, n *fake) { n.flag = true }, saw: []string{"/run/pve-ceph-install-flag exists"}},
		{name: "outside of the network", args: one(sdc), given: func(_ *site, n *fake) { n.addresses = n.addresses[:1] }, saw: []string{"no interface has an address in Ceph's public network"}},
		{name: "outside of the cluster network", args: one(sdc), given: func(s *site, _ *fake) { s.private = "10.0.4.0/24" }, saw: []string{"no interface has an address in Ceph's cluster network 10.0.4.0/24"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := made(t)
			if tt.given != nil {
				tt.given(s, s.nodes["pve1"])
			}
			args := permitted(t, s, tt.args)
			if len(tt.saw) > 0 {
				text := refused(t, cephOSD(), s.target(), args)
				for _, want := range tt.saw {
					require.Contains(t, text, want)
				}
				return
			}
			changes := testkit.Plan(t, cephOSD(), s.target(), args)
			if tt.plan == "" {
				require.Empty(t, changes)
				return
			}
			require.Equal(t, []string{tt.plan}, testkit.Summaries(changes))
			require.Equal(t, tt.risk, changes[0].Risk)
			if tt.risk == module.RiskDestructive {
				require.NotEmpty(t, changes[0].Before.(map[string]any)["destroyed"])
			}
		})
	}
}

func TestAMissingDiskOfAnOSDIsAFinding(t *testing.T) {
	s := made(t)
	s.osds[0].up = false
	n := s.nodes["pve1"]
	n.disks["sdb"], n.serials["sdb"] = "", "NEW"
	target := s.target()
	require.Empty(t, testkit.Plan(t, cephOSD(), target, one(byIDOf("pve1", "sdb"))))
	told := strings.Join(target.Warnings(), "\n")
	require.Contains(t, told, "/dev/disk/by-id/ata-ACME_NEW")
	require.Contains(t, told, "replace_osd --arg osd=0")
}

func TestDisksAreNamedTheLastingWay(t *testing.T) {
	for _, device := range []string{
		"/dev/md0", "/dev/disk/by-path/pci-1", "sdb", "/dev/disk/by-id/", "/dev/disk/by-id/../sdb",
	} {
		_, problems := testkit.TryArgs(t, cephOSD(), one(device))
		require.Contains(t, strings.Join(problems, "\n"), "is not a path in /dev/disk/by-id/", device)
	}
	s := made(t)
	tgt := s.target()
	osdsOf(tgt, "pve1", osd("/dev/sdc"))
	require.Contains(t, refused(t, cephOSD(), tgt, ""), "this device is currently "+byIDOf("pve1", "sdc"))

	changes, err := testkit.TryPlan(t, cephOSD(), s.target(), one("/dev/sdb")+one("/dev/sdc"))
	require.NoError(t, err, "every OSD of the node is on a named disk")
	require.Len(t, changes, 1)
	require.Equal(t, "create an OSD from ata-ACME_pve1-sdc on pve1", changes[0].Summary)
}

func TestADiskOfTwoNamesIsOneDisk(t *testing.T) {
	s := made(t)
	s.nodes["pve1"].also = "/dev/disk/by-id/wwn-0x5 /dev/sdc"
	text := refused(t, cephOSD(), s.target(), one(byIDOf("pve1", "sdc"))+one("/dev/disk/by-id/wwn-0x5"))
	require.Contains(t, text, "this is the same disk as "+byIDOf("pve1", "sdc")+": /dev/sdc")
}

func TestArguments(t *testing.T) {
	tests := []struct {
		module module.Module
		args   string
		want   string
	}{
		{cephOSD(), `ensure = "absent"`, "specify the OSDs to remove, for example"},
		{cephOSD(), `ids = [1]`, `ids" and "cleanup" require ensure = "absent"`},
		{cephOSD(), one(byIDOf("a", "b")) + one(byIDOf("a", "b")), "is listed twice for pve1"},
		{cephOSD(), one(byIDOf("a", "b"), fmt.Sprintf("db_device = %q", byIDOf("a", "b"))), "do not repeat that disk in db_device or wal_device"},
		{cephOSD(), one(byIDOf("a", "b"), fmt.Sprintf("db_device = %q", byIDOf("a", "c")), fmt.Sprintf("wal_device = %q", byIDOf("a", "c"))), "omit wal_device"},
		{cephOSD(), "disk {\n  node = [\"pve1\", \"pve2\"]\n  device = \"" + byIDOf("a", "b") + "\"\n}", "specify exactly one node for a disk"},
		{cephOSD(), one(byIDOf("a", "b"), "wipe = true"), "plan again to see the token for this disk"},
		{cephOSD(), one(byIDOf("a", "b"), `wipe = "all"`), "plan again to see the token for this disk"},
		{cephOSD(), "ensure = \"absent\"\nids = [1]\nstart_stopped = true", "only when OSDs are created"},
		{cephInstall(), `version = "hammer"`, `"hammer" is not a release of Ceph`},
		{cephInit(), "network = \"10.0.3.0/24\"\nsize = 2\nmin_size = 3", "min_size 3 is more than size 2"},
		{cephInit(), "network = \"10.0.3.0/24\"\npool \"-x\" {}", "is not a valid name for a pool"},
		{cephInit(), "network = \"10.0.3.0/24\"\npool \"a\" {\n  target_size = \"much\"\n}", `invalid size "much"`},
		{cephPool(), "device_class = \"ssd\"", "set crush_rule to the rule's name"},
		{cephPool(), "lower = [\"pg_num\"]", `"pg_num" is not one of size, min_size`},
		{cephPool(), "destroy = \"vm\"", `destroy" requires ensure = "absent"`},
		{cephFlag(), "flag = \"pause\"\nnode = \"pve1\"", "pause can only be set for the whole cluster"},
		{cephFlag(), "ensure = \"absent\"\ntemporary = true", `temporary" requires ensure = "present"`},
		{cephMDS(), `nodes = ["1node"]`, "begins with a digit"},
	}
	for _, tt := range tests {
		_, problems := testkit.TryArgs(t, tt.module, tt.args)
		require.Contains(t, strings.Join(problems, "\n"), tt.want, tt.args)
	}
}
