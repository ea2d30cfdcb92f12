package health_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/stretchr/testify/require"
)

func local(read, text string) health.Local {
	return health.LocalOf("pve1", frame.Of(map[string]frame.Answer{read: {Text: []byte(text)}}))
}

func zpool(state string, disks ...string) string {
	text := "  pool: tank\n state: " + state + "\nconfig:\n\tNAME STATE READ WRITE CKSUM\n" +
		"\ttank " + state + " 0 0 0\n\t  mirror-0 " + state + " 0 0 0\n"
	for _, d := range disks {
		text += "\t    " + d + " 0 0 0\n"
	}
	return text + "errors: No known data errors\n#list\ntank\t1\n"
}

func TestOnlyAFurtherLossIsNew(t *testing.T) {
	const (
		up, down = "36|active|ready\n", "36|failed|faulty\n"
		orphan   = "36|undef|undef\n"
		array    = " : active raid1 sda1[0]\n      1046528 blocks super 1.2 "
		bond     = "iface bond0 inet manual\n\tbond-slaves a b\n@ /proc/net/bonding/bond0\n\tAggregator ID: 1\n" +
			"Slave Interface: a\nMII Status: up\nAggregator ID: 1\n"
		daemon = "\nId=pvestatd.service\nActiveState=active\n\nReloadResult=success\nId=pveproxy.service\nActiveState=active\n"
		btrfs  = "btrfs a\na:missing 0\na:working sda\n"
		second = "Slave Interface: b\nMII Status: "
	)
	degraded := zpool("DEGRADED", "sda ONLINE", "sdb ONLINE", "sdc REMOVED")
	for name, c := range map[string]struct{ read, before, now, want string }{
		"a disk":           {"h_zfs", zpool("ONLINE", "sda ONLINE"), degraded, "tank is DEGRADED: sdc is REMOVED"},
		"it is renamed":    {"h_zfs", degraded, zpool("DEGRADED", "sda ONLINE", "731846 UNAVAIL"), ""},
		"a second disk":    {"h_zfs", degraded, zpool("DEGRADED", "sda ONLINE", "sdb FAULTED", "sdc REMOVED"), "sdb is FAULTED"},
		"the last disk":    {"h_zfs", degraded, zpool("SUSPENDED", "sda REMOVED"), "SUSPENDED"},
		"a renamed array":  {"h_raid", "md127" + array + "[3/2] [UU_]", "md126" + array + "[3/2] [UU_]", ""},
		"a worse array":    {"h_raid", "md0" + array + "[3/2] [UU_]", "md0" + array + "[3/1] [U__]", "missing 2 of 3"},
		"a stopped array":  {"h_raid", "", "md0 : inactive sda[0](S)\n 1 blocks super 1.2\n", "md0 is inactive"},
		"a container":      {"h_raid", "", "md127 : inactive sda[0](S)\n 1 blocks super external:imsm\n", ""},
		"a Btrfs device":   {"h_btrfs", btrfs, btrfs + "a:missing 0", "missing 1 of 2"},
		"after a remount":  {"h_btrfs", btrfs + "a:missing 0", btrfs + "a:missing 1", ""},
		"a failed path":    {"h_multipath", up + up, up + down, "1 of 2 paths"},
		"unlisted paths":   {"h_multipath", up + up + up + up, up + up, "2 of 4 paths"},
		"an old path goes": {"h_multipath", up + up + down, up + up, ""},
		"standby, orphan":  {"h_multipath", "", up + "36|active|ghost\n35|undef|undef\n", ""},
		"a lost map":       {"h_multipath", up + up, orphan + orphan, "lost its multipath map"},
		"an unlisted LUN":  {"h_multipath", up + up, "", "lost its multipath map"},
		"a registered LUN": {"h_multipath", "", orphan + orphan + "/36/\n", "lost its multipath map"},
		"an unused LUN":    {"h_multipath", "", orphan + orphan + "/37/\n", ""},
		"a local disk":     {"h_multipath", orphan, orphan + "/36/\n", ""},
		"an orphan goes":   {"h_multipath", orphan + orphan, "", ""},
		"a dead map goes":  {"h_multipath", down + down, "", ""},
		"a cable":          {"h_bonds", "", bond + second + "down\n", "b is down"},
		"a lost card":      {"h_bonds", "", bond, "b is missing"},
		"no LACP":          {"h_bonds", "", bond + second + "up\nAggregator ID: 2\n", "b is outside"},
		"a whole bond":     {"h_bonds", "", bond + second + "up\nAggregator ID: 1\n", ""},
		"Open vSwitch":     {"h_bonds", "", "---- bond0 ----\nmember a: enabled\nmember b: disabled\n", "b is down"},
		"a share":          {"h_shares", "137 /a\n", "137 /a\nKilled\n137 /b c\n0 /d\n", "/b c does not respond"},
		"a stale share":    {"h_shares", "", "stat: cannot read '/a': Stale file handle\n1 /a\n", "Stale file handle"},
		"a failed reload":  {"h_reloads", "", "ReloadResult=exit-code" + daemon, "pvestatd has failed to reload"},
		"an old failure":   {"h_reloads", "ReloadResult=timeout" + daemon, "ReloadResult=timeout" + daemon, ""},
		"a good reload":    {"h_reloads", "", "ReloadResult=success" + daemon, ""},
		"a private share":  {"h_shares", "", "stat: cannot read '/a': Permission denied\n1 /a\n", ""},
	} {
		stopping, _ := local(c.read, c.now).Since(local(c.read, c.before))
		if c.want == "" {
			require.Empty(t, stopping, name)
			continue
		}
		require.Len(t, stopping, 1, name)
		require.Contains(t, stopping[0].Saw, c.want, name)
		require.Equal(t, c.read != "h_shares" && c.read != "h_reloads", stopping[0].Degraded, name)
	}
}

func TestAMapOfAnotherNodeIsExpected(t *testing.T) {
	for paths, lost := range map[string]bool{"36|undef|undef\n": true, "": false} {
		r := judge(t, func(a, b map[string]string) {
			a["h_multipath"] = "36|active|ready\n36|active|ready\n"
			b["h_multipath"] = paths
		})
		isLostMap := func(f pve.Finding) bool { return f.Degraded && f.Problem().Name() == "multipath:pve2:36+2" }
		require.Equal(t, lost, slices.ContainsFunc(r.Findings, isLostMap), paths)
	}
}

func TestAStorageIsCriticalOnlyIfDeadUnderAGuest(t *testing.T) {
	const conf, disk = "pve1/qemu-server/100.conf:", "scsi0: nas:100/a.raw,size=1G\n"
	const hangs = "137 /mnt/pve/nas\n"
	rows := func(local, nas int) string {
		return fmt.Sprintf("pve-storage-9.0/pve1/local:%d:9:1\npve-storage-9.0/pve1/nas:%d:9:1\n", now-local, now-nas)
	}
	type reads = map[string]string
	for name, c := range map[string]struct {
		reads reads
		dead  bool
	}{
		"it works":        {nil, false},
		"it hangs":        {reads{"h_shares": hangs}, true},
		"the read hangs":  {reads{"h_shares": "rc124|asked /mnt/pve/nas\nasked /b\n0 /b\n"}, true},
		"it has answered": {reads{"h_shares": "rc124|asked /mnt/pve/nas\nasked /b\n0 /mnt/pve/nas\n"}, false},
		"another hangs":   {reads{"h_shares": "137 /mnt/pve/na\n", "h_rrd": rows(200, 200)}, false},
		"it is skipped":   {reads{"h_rrd": rows(5, 90)}, true},
		"it is new":       {reads{"h_rrd": rows(5, now), "h_storage_time": fmt.Sprint(now - 5)}, false},
		"it is full":      {reads{"h_rrd": strings.ReplaceAll(rows(5, 5), ":9:1", ":9:9")}, false},
		"a stopped guest": {reads{"h_shares": hangs, "ha_rrd": "pve-vm-9.0/100:0:web:stopped:0:1:4:0:1:1\n"}, false},
		"a silent guest":  {reads{"h_shares": hangs, "ha_rrd": ""}, true},
		"a snapshot":      {reads{"h_shares": hangs, "h_locks": conf + "[old]\n" + conf + disk}, false},
		"a CD":            {reads{"h_shares": hangs, "h_locks": conf + "ide2: nas:iso/a.iso,media=cdrom\n"}, false},
		"a bind mount":    {reads{"h_shares": "137 /srv\n", "h_locks": conf + "mp0: /srv/a,mp=/a\n"}, true},
		"an unused LUN": {reads{
			"h_storage": "lvm: nas\n\tvgname a\n\tshared 1\n", "h_rrd": rows(90, 90), "h_multipath": "36|undef|undef\n",
		}, false},
		"a dead LUN": {reads{
			"h_storage": "lvm: nas\n\tvgname a\n\tshared 1\n", "h_rrd": rows(90, 90), "h_multipath": "36|failed|faulty\n",
		}, true},
	} {
		r := judge(t, func(a, _ map[string]string) {
			a["h_storage"] += "\nnfs: nas\n\tpath /mnt/pve/nas\n"
			a["h_locks"], a["h_rrd"] = "rc2|"+conf+disk, rows(5, 5)
			maps.Copy(a, c.reads)
		})
		require.Equal(t, c.dead, slices.ContainsFunc(r.Findings, health.IsDeadStorage), name)
	}
}

func TestCephIsToldByANodeThatCanAsk(t *testing.T) {
	const twoOut = `{"health":{"status":"HEALTH_OK"},"osdmap":{"num_osds":6,"num_up_osds":4,"num_in_osds":4}}`
	for _, first := range []string{"rc3|", "rc124|", "rc1|timed out"} {
		r := judge(t, func(a, b map[string]string) { a["h_ceph"], b["h_ceph"] = first, twoOut })
		require.Equal(t, "HEALTH_OK", r.Ceph.Health)
		lost := slices.DeleteFunc(r.Findings, func(f pve.Finding) bool { return !f.Degraded })
		require.Len(t, lost, 1)
		require.Equal(t, []pve.Loss{{Part: "OSD_DOWN/1"}, {Part: "OSD_DOWN/2"}}, lost[0].Losses)
	}
	r := judge(t, func(a, b map[string]string) { a["h_ceph"], b["h_ceph"] = "rc3|", "rc3|" })
	require.Equal(t, "unknown", r.Ceph.Health)
}

func FuzzLocalFindings(f *testing.F) {
	f.Add(zpool("DEGRADED", "sda REMOVED"))
	f.Add("md0 : active\n [2/1] [U_]\n36|failed|faulty\n137 /a\n@ bond0\nSlave Interface: a\n")
	f.Fuzz(func(_ *testing.T, text string) {
		for _, read := range health.LocalReads() {
			local(read.Name, text).Findings()
		}
	})
}
