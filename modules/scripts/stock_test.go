package scripts_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/stretchr/testify/require"
)

func TestBuiltInScriptsAreLuaAndSayWhatTheyTake(t *testing.T) {
	require.GreaterOrEqual(t, len(stock.Scripts()), 12)
	for _, s := range append(stock.Scripts(), stock.Modules()...) {
		_, problems := lua.New(nil).Compile(s.Name, s.Source)
		require.Empty(t, problems, s.Name)
		require.True(t, strings.HasSuffix(s.Summary, "."), "%s begins with a sentence", s.Name)
		require.NotEmpty(t, s.Doc, s.Name)
	}
	shared := ""
	for _, m := range stock.Modules() {
		shared += string(m.Source)
	}
	for _, s := range stock.Scripts() {
		for _, arg := range s.Args {
			require.Regexp(t, `args\.`+arg.Name+`\b|words\.(number|flag)\("`+arg.Name+`"`, string(s.Source)+shared, "%s declares an argument that it does not read", s.Name)
		}
	}
}

// verdict plans a gate of a built-in script, and returns how the gate stands and what was read.
func verdict(t *testing.T, on *labkit.Target, script, args string) (outcome, reading string) {
	t.Helper()
	before := len(on.Records())
	changes, err := on.Plan(labkit.Only(t, scripts.All(), "gate"), fmt.Sprintf("script = \"pxrun:%s\"\nwithin = \"0s\"\nargs = { %s }", script, args))
	records := on.Records()
	require.Greater(t, len(records), before, "%s: %v", script, err)
	read := records[len(records)-1].(module.Reading)
	require.Equal(t, "pxrun:"+script, read.Gate)
	if err != nil {
		return outcomeOf(err), read.Saw
	}
	require.Empty(t, changes)
	require.True(t, read.OK)
	return "pass", read.Saw
}

// outcomeOf tells from the advice of a refusal how the gate's script ended. More time helps only after retry().
func outcomeOf(err error) string {
	switch {
	case strings.Contains(err.Error(), "needs more time"):
		return "retry"
	case strings.Contains(err.Error(), "fix: resolve the problem that the gate reports"):
		return "fail"
	}
	return "error"
}

// expect wants an outcome and a reading that holds some words.
func expect(t *testing.T, on *labkit.Target, script, args, outcome, words string) {
	t.Helper()
	have, reading := verdict(t, on, script, args)
	require.Equal(t, outcome, have, "%s: %s", script, reading)
	require.Contains(t, reading, words)
}

// during has a fault while f runs.
func during(t *testing.T, on *labkit.Target, f lab.Fault, then func()) {
	t.Helper()
	id, err := on.Lab.AddFault(f)
	require.NoError(t, err)
	then()
	require.NoError(t, on.Lab.ClearFault(id))
}

func TestWrongNamesOfBuiltInScriptsAreErrorsOfTheFile(t *testing.T) {
	gate := labkit.Only(t, scripts.All(), "gate")
	for src, want := range map[string]string{
		`script = "pxrun:zfs_helth"`:                                 `"zfs_helth" is not a built-in script. Did you mean "zfs_health"?`,
		"script = \"pxrun:zfs_health\"\nargs = { max_use = \"90\" }": `zfs_health takes no argument "max_use". Did you mean "max_used"?`,
	} {
		_, problems := testkit.TryArgs(t, gate, src)
		require.Len(t, problems, 1)
		require.Contains(t, problems[0], want)
	}
}

func TestScriptsAboutOneHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pve1 := labkit.New(t, 1, func(s *lab.Spec) {
			s.Hosts[0].Pools, s.Hosts[0].Subscription = []string{"tank", "tank/vm"}, "pve1c-0123456789"
			s.Hosts[0].Disks = []disk.Spec{{Device: "sdb"}, {Device: "nvme0n1"}}
		})
		fault := func(kind, value string) lab.Fault { return lab.Fault{Kind: kind, Target: "pve1", Value: value} }
		broken := func(program string) lab.Fault {
			return lab.Fault{Kind: "fail", Target: "pve1", Match: program, Every: true, Value: "5:it is broken"}
		}

		expect(t, pve1, "zfs_health", "", "pass", "tank is online and 1 % full")
		expect(t, pve1, "zfs_health", `max_used = "90%"`, "error", "max_used must be a number, got 90%")
		expect(t, pve1, "zfs_health", `pools = "tank, other"`, "fail", "there is no pool other")
		for what, want := range map[string][2]string{
			"degraded": {"fail", "tank is DEGRADED"}, "resilvering": {"retry", "tank is being resilvered"}, "full": {"fail", "tank is 97 % full"},
			"attaching": {"retry", "tank is being resilvered"},
			"errors":    {"fail", "tank has had 0 read, 0 write and 3 checksum errors on ata-LAB-SSD_tank2-part3"},
			"damaged":   {"fail", "has damaged data: 1 data errors"},
		} {
			during(t, pve1, fault("zfs-pool", "tank:"+what), func() { expect(t, pve1, "zfs_health", "", want[0], want[1]) })
		}
		during(t, pve1, broken("zpool"), func() { expect(t, pve1, "zfs_health", "", "error", "it is broken") })

		expect(t, pve1, "smart_health", "", "pass", "3 disks are healthy")
		for value, want := range map[string][2]string{
			"sdb:failing": {"fail", "/dev/sdb fails its SMART health check, has an attribute at its threshold"}, "sdb:pending": {"fail", "/dev/sdb has 8 bad sectors"},
			"nvme0n1:worn": {"fail", "/dev/nvme0 has used 98 % of its life"}, "sdb:worn": {"fail", "/dev/sdb has used 98 % of its life"}, "sdb:silent": {"pass", "2 disks are healthy; /dev/sdb without SMART data"},
		} {
			during(t, pve1, fault("disk-smart", value), func() { expect(t, pve1, "smart_health", "", want[0], want[1]) })
		}
		during(t, pve1, fault("disk-smart", "sdb:failing"), func() { expect(t, pve1, "smart_health", `except = "/dev/sdb"`, "pass", "2 disks are healthy") })
		during(t, pve1, fault("disk-smart", "nvme0n1:worn"), func() { expect(t, pve1, "smart_health", `except = "/dev/nvme0n1"`, "pass", "2 disks are healthy") })
		during(t, pve1, broken("smartctl"), func() { expect(t, pve1, "smart_health", "", "error", "it is broken") })

		expect(t, pve1, "certificate_expiry", "", "pass", "certificates are valid for")
		expect(t, pve1, "certificate_expiry", `days = "10000"`, "fail", "/etc/pve/local/pve-ssl.pem expires in")
		expect(t, pve1, "certificate_expiry", `files = "/etc/pve/nodes/*/pve-ssl.pem"`, "pass", "1 certificates are valid for")
		expect(t, pve1, "certificate_expiry", `files = "/etc/none.pem"`, "error", "/etc/none.pem cannot be read as a certificate")
		expect(t, pve1, "certificate_expiry", `files = "/etc/hostname"`, "error", "/etc/hostname cannot be read")

		expect(t, pve1, "subscription", "", "pass", "Proxmox VE Community Subscription 1 CPU/year is active until")
		expect(t, pve1, "subscription", `days = "400"`, "fail", "expires in")
		pve1.Must("pve1", "pvesubscription delete")
		expect(t, pve1, "subscription", "", "fail", "is not active: notfound (There is no subscription key)")
		during(t, pve1, broken("pvesubscription"), func() { expect(t, pve1, "subscription", "", "error", "it is broken") })
	})
}

// What smartctl 7.4 says of a server with a RAID controller: its volume is no disk that could be asked, the disks behind it are.
func TestDisksBehindARaidControllerAreAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pve1 := labkit.New(t, 1, nil)
		pve1.Must("pve1", `cat >/usr/local/bin/smartctl <<'EOF'
#!/bin/sh
case "$*" in
*--scan*) echo '{"devices": [{"name": "/dev/sda", "info_name": "/dev/sda", "type": "scsi"}, {"name": "/dev/bus/0", "info_name": "/dev/bus/0 [megaraid_disk_04]", "type": "megaraid,4"},
  {"name": "/dev/bus/0", "info_name": "/dev/bus/0 [megaraid_disk_05]", "type": "megaraid,5"}]}' ;;
*"-d megaraid,4 "*) echo '{"smart_status": {"passed": true}, "scsi_percentage_used_endurance_indicator": 97}' ;;
*"-d megaraid,5 "*) echo '{"smart_status": {"passed": true}, "ata_smart_attributes": {"table": [{"id": 202, "name": "Percent_Lifetime_Remain", "value": 4, "raw": {"value": 96}}]}}' ;;
*) echo "{\"smartctl\": {\"messages\": [{\"string\": \"Smartctl open device: /dev/sda failed: $(cat /tmp/why)\"}]}}"; exit 2 ;;
esac
EOF
chmod 755 /usr/local/bin/smartctl; echo "DELL or MegaRaid controller, please try adding '-d megaraid,N'" >/tmp/why`)
		expect(t, pve1, "smart_health", "", "fail", "megaraid_disk_04 has used 97 % of its life; megaraid_disk_05 has used 96 % of its life")
		expect(t, pve1, "smart_health", `max_wear = "98"`, "pass", "2 disks are healthy; /dev/sda without SMART data")
		expect(t, pve1, "smart_health", `except = "megaraid_disk_04, megaraid_disk_05"`, "fail", "no disk of pve1 reports SMART data")
		pve1.Must("pve1", "echo 'Unknown USB bridge' >/tmp/why")
		expect(t, pve1, "smart_health", "", "fail", "/dev/sda cannot be read: Smartctl open device: /dev/sda failed: Unknown USB bridge. To skip this disk, add it to args.except")
	})
}

func TestScriptsAboutTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pve := labkit.New(t, 2, nil)
		pve.Form()
		add := func(node string, s guest.Spec) { require.NoError(t, pve.Lab.AddGuest(t.Context(), node, s)) }
		add("pve1", guest.Spec{ID: 100, Name: "web", Disks: []guest.Disk{{Storage: "local-lvm", SizeGiB: 4}}, Running: true})
		add("pve2", guest.Spec{ID: 101, Name: "mail", Type: "lxc", Tags: []string{"prod"}, Disks: []guest.Disk{{Storage: "local-lvm", SizeGiB: 4}}})

		expect(t, pve, "backup_freshness", "", "fail", "2 of 2 guests have no backup from the last 26 h: 100 (web) has no usable backup, 101 (mail) has no usable backup")
		pve.Must("pve1", "vzdump 100 --storage local --mode snapshot --compress zstd")
		expect(t, pve, "backup_freshness", `except = "101"`, "pass", "1 guests have a backup from the last 26 h")
		expect(t, pve, "backup_freshness", `tag = "prod"`, "fail", "1 of 1 guests")
		during(t, pve, lab.Fault{Kind: "guest-lock", Target: "pve2", Value: "101"}, func() { expect(t, pve, "backup_freshness", "", "retry", "a backup is running") })
		during(t, pve, lab.Fault{Kind: "fail", Target: "pve1", Match: "pvesh", Every: true, Value: "5:it is broken"}, func() {
			expect(t, pve, "backup_freshness", `except = "101"`, "fail", "pve1 cannot list its storages")
			expect(t, pve, "orphaned_disks", "", "retry", "pve1 cannot list its storages")
		})

		pve.Must("pve1", "echo '#see https://docs.example/' >>/etc/pve/qemu-server/100.conf") // a note is no disk
		expect(t, pve, "orphaned_disks", "", "pass", "0 of")
		pve.Must("pve2", "pvesm alloc local-lvm 777 vm-777-disk-0 4G")
		expect(t, pve, "orphaned_disks", "", "fail", "4.0 GiB: local-lvm:vm-777-disk-0 on pve2")
		during(t, pve, lab.Fault{Kind: "guest-lock", Target: "pve2", Value: "101:disk"}, func() { expect(t, pve, "orphaned_disks", "", "retry", "guest 101 is locked (disk)") })
		expect(t, pve, "orphaned_disks", `allow = "1"`, "pass", "1 of")
		expect(t, pve, "orphaned_disks", `except = "local-lvm"`, "pass", "0 of")
		pve.Must("pve1", "pvesm add dir gone --path /mnt/gone --content images --is_mountpoint 1 --disable 1 && pvesm set gone --disable 0")
		expect(t, pve, "orphaned_disks", `allow = "1"`, "retry", "gone cannot be read")
		expect(t, pve, "orphaned_disks", `allow = "1", except = "gone"`, "pass", "1 of")
		pve.Must("pve1", "pvesm remove gone")
		// What a broken migration leaves has the name of a disk that is in use elsewhere; a replica has it too.
		pve.Must("pve2", "pvesm free local-lvm:vm-777-disk-0 && pvesm alloc local-lvm 100 vm-100-disk-0 4G")
		expect(t, pve, "orphaned_disks", "", "fail", "local-lvm:vm-100-disk-0 on pve2")
		pve.Must("pve1", "printf 'local: 100-0\\n\\ttarget pve2\\n\\tsource pve1\\n' >/etc/pve/replication.cfg")
		expect(t, pve, "orphaned_disks", "", "pass", "0 of")

		have, reading := verdict(t, pve, "cluster_health", `severity = "critical"`)
		require.Equal(t, "pass", have, reading)
		require.Contains(t, reading, "2 of 2 nodes are online, with 2 of 2 votes")
		require.NoError(t, pve.Lab.AddUpdates([]string{"pve1"}, "pve-manager=9.9.9"))
		pve.Must("pve1", "rm -f /etc/apt/sources.list.d/*.sources; echo 'deb http://download.proxmox.com/debian/pve trixie pve-no-subscription' >/etc/apt/sources.list.d/pve.list; apt-get update && apt-get -y install pve-manager")
		_, reading = verdict(t, pve, "cluster_health", `ignore = "disk"`)
		require.Contains(t, reading, "different versions")
		_, reading = verdict(t, pve, "cluster_health", "")
		require.NotContains(t, reading, "different versions", "an upgrade mends it, and must not wait for it")
		expect(t, pve, "cluster_health", `severity = "grave"`, "error", "severity must be critical, warning or info")
		during(t, pve, lab.Fault{Kind: "corosync-down", Target: "pve2"}, func() {
			pve.Eventually("pve1", "! pvecm status | grep -q 'Quorate:          Yes'")
			expect(t, pve, "cluster_health", `severity = "critical"`, "retry", "no guest can be started or migrated")
		})
	})
}
