package health_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

const pbs = "pbs: far\n\tserver 198.51.100.1\n\tcontent backup\n"

// snapshotOf is a backup of VM 100 that is some hours old, with further fields.
func snapshotOf(hours int, more string) string {
	return fmt.Sprintf(`{"volid":"far:%d","vmid":100,"ctime":%d,"size":9,"format":"pbs-vm"%s}`, hours, now-hours*3600, more)
}

func listed(backups ...string) string { return "\n@ far 0\n[" + strings.Join(backups, ",") + "]\n" }

func sawAll(u *health.Maintenance) string {
	var saw []string
	for _, f := range u.Findings {
		saw = append(saw, f.Saw)
	}
	return strings.Join(saw, "\n")
}

func TestWhetherAGuestCouldBeRecovered(t *testing.T) {
	type said = map[string]string
	const (
		conf              = "/etc/pve/nodes/pve1/qemu-server/100.conf:"
		inside            = "^guests that cannot be restored after a disaster because they have no backup outside the cluster: 100$"
		keyless           = "^.* need an encryption key that their backup storage does not have: 100$"
		failed, encrypted = `,"verification":{"state":"failed"}`, `,"encrypted":"ab:cd"`
		lost, unknown     = 0, -1
	)
	on := func(kind, options string) said {
		return said{"h_storage": kind + ": far\n\tcontent backup\n\t" + options + "\n"}
	}
	for name, c := range map[string]struct {
		pve1  said
		hours int
		saw   string
	}{
		"a Backup Server":   {nil, 26, "^$"},
		"a share":           {on("nfs", "server nas.example.com"), 26, "^$"},
		"a shared folder":   {on("dir", "path /mnt/nas\n\tshared 1"), 26, "^$"},
		"another Ceph":      {on("cephfs", "monhost 198.51.100.1"), 26, "^$"},
		"a plugin":          {on("s3", "bucket b"), 26, "^$"},
		"a node's folder":   {on("dir", "path /mnt/usb\n\tis_mountpoint 1"), lost, inside},
		"the own CephFS":    {on("cephfs", "path /mnt/pve/far"), lost, inside},
		"its monitors":      {on("cephfs", "monhost 10.0.0.1:6789;10.0.0.2:6789"), lost, inside},
		"a folder on it":    {on("dir", "path /mnt/pve/fs/b\n\tshared 1\n\ncephfs: fs\n\tcontent iso"), lost, inside},
		"a node's address":  {on("pbs", "server 10.0.0.2"), lost, inside},
		"a node's name":     {on("nfs", "server PVE2.example.com"), lost, inside},
		"its other address": {said{"addr": `[{"ifname":"vmbr1","addr_info":[{"family":"inet","local":"198.51.100.1","prefixlen":24}]}]`}, lost, inside},
		"loopback":          {on("pbs", "server ::1"), lost, inside},
		"a guest's address": {said{"u_guest_lines": conf + "ipconfig0: ip=198.51.100.1/24\n"}, lost, inside},
		"no backup":         {said{"u_lists": listed(), "u_backups": ""}, lost, inside},
		"no run of its job": {said{"u_backups": ""}, 26, "^guests in a backup job that have no recorded backup: 100$"},
		"nor a job":         {said{"u_lists": listed(), "u_jobs": ""}, lost, "^.* because they are not in any enabled backup job: 100$"},
		"unfinished":        {said{"u_lists": listed(snapshotOf(1, `,"size":1`))}, lost, inside},
		"of a container":    {said{"u_lists": listed(snapshotOf(1, `,"subtype":"lxc"`))}, lost, inside},
		"of an earlier VM":  {said{"u_guest_lines": fmt.Sprint(conf, "meta: creation-qemu=9.0,ctime=", now-60)}, lost, inside},
		"damaged":           {said{"u_lists": listed(snapshotOf(1, failed))}, lost, "only damaged backups: 100$"},
		"an older one":      {said{"u_lists": listed(snapshotOf(1, failed), snapshotOf(50, ""))}, 50, "^$"},
		"a verified one":    {said{"u_lists": listed(snapshotOf(1, ""), snapshotOf(9, `,"verification":{"state":"ok"}`))}, 9, "^$"},
		"its key":           {said{"u_lists": listed(snapshotOf(1, encrypted)), "u_keys": "far.enc", "h_storage": pbs + "\tencryption-key ab:cd\n"}, 1, "^$"},
		"another key":       {said{"u_lists": listed(snapshotOf(1, encrypted)), "u_keys": "far.enc", "h_storage": pbs + "\tencryption-key ef:01\n"}, lost, keyless},
		"no file of a key":  {said{"u_lists": listed(snapshotOf(1, encrypted)), "h_storage": pbs + "\tencryption-key ab:cd\n"}, lost, keyless},
		"offline":           {said{"u_lists": "\n@ far 0\nstorage 'far' is not online\n"}, unknown, "^cannot list the backups on far: .* not online$"},
		"cut":               {said{"u_lists": "\n@ far 0\n[{"}, unknown, "^cannot list"},
		"disabled":          {said{"h_storage": pbs + "\tdisable\n"}, unknown, "disabled"},
		"on a lost node":    {said{"h_storage": pbs + "\tnodes pve9\n"}, unknown, "no node with this storage is reachable"},
		"a second storage":  {said{"h_storage": pbs + "\nnfs: nas\n\tcontent backup\n"}, 26, "^cannot list the backups on nas"},
		"an open recovery":  {said{"u_recovery": `{"since":86400}`}, 26, "^a recovery is unfinished, started 1970-01-02 00:00 UTC: the recovered guests are not backed up$"},
		"a job during it":   {said{"u_recovery": `{"guests":[100]}`}, 26, "may prune their old backups$"},
		"an empty record":   {said{"u_recovery": ""}, 26, "^a recovery is unfinished: "},
		"disks left out": {said{"u_guest_lines": conf + strings.Join([]string{
			"scsi0: a:b,backup=1", "scsi1: a:c,backup=no", "ide2: none,media=cdrom,backup=0", "mp0: a:d,mp=/d", "mp1: a:e,backup=1,mp=/e",
			"mp2: /srv,backup=1,mp=/f", "[snapshot]", "scsi0: a:b,backup=0",
		}, "\n"+conf)}, 26, `that is excluded from backups: 100 \(mp0 mp2 scsi1\)$`},
	} {
		u := readMaintenanceOf(t, c.pve1, nil)
		require.Regexp(t, c.saw, sawAll(u), name)
		switch r := u.Recovery; c.hours {
		case lost:
			require.Equal(t, health.Recovery{Unrecoverable: []string{"100"}}, r, name)
		case unknown:
			require.Equal(t, health.Recovery{Unknown: []string{"100"}}, r, name)
		default:
			require.Equal(t, 1, r.Recoverable, name)
			require.Equal(t, time.Duration(c.hours)*time.Hour, r.Oldest.Age.Truncate(time.Minute), name)
			require.Equal(t, name == "its key", r.Encrypted, name)
		}
	}
}

func TestScenarioRecoveryIsJudgedByTheStorages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 2, func(s *lab.Spec) {
			s.Hosts[0].Guests = []guest.Spec{{ID: 100}, {ID: 101, Type: "lxc"}, {ID: 102}}
			s.Hosts = append(s.Hosts, lab.HostSpec{Name: "nas", Address: "192.0.2.9", Exports: []storage.Export{
				{Kind: "nfs", Name: "/a"}, {Kind: "nfs", Name: "/b"}, {Kind: "nfs", Name: "/c"},
			}})
		})
		target.Form()
		lists := &health.BackupLists{}
		read := func() (u *health.Maintenance, listings int, took time.Duration) {
			before, began := target.Lab.PerlStarts()["pvesh"], time.Now()
			_, u = health.ReadWithMaintenance(t.Context(), []string{"pve1", "pve2"}, target.Conn, health.UpdateCache{}, lists)
			return u, target.Lab.PerlStarts()["pvesh"] - before, time.Since(began)
		}
		target.Must("pve1", `set -e; for s in a b c; do pvesm add nfs nas-$s --server 192.0.2.9 --export /$s --content backup; done
vzdump 100 --storage nas-a; sleep 7200; vzdump 101 --storage nas-c; vzdump 102 --storage local
pvesm set nas-a --nodes pve1; echo 'mp0: /srv,mp=/srv' >>/etc/pve/lxc/101.conf`)
		u, listings, _ := read()
		require.Equal(t, []string{"102"}, u.Recovery.Unrecoverable, sawAll(u))
		require.Equal(t, map[string][]string{"101": {"mp0"}}, u.Recovery.LeftOut)
		require.Equal(t, "100", u.Recovery.Oldest.Guest)
		require.Equal(t, 2*time.Hour, u.Recovery.Oldest.Age.Truncate(time.Hour))
		require.Equal(t, 3, listings)

		u, listings, _ = read()
		require.Equal(t, 2, u.Recovery.Recoverable)
		require.Zero(t, listings, "the lists are kept")

		target.Must("pve1", "pvesm set nas-c --nodes pve2; rm /mnt/pve/nas-a/dump/*; sleep 61")
		u, _, _ = read()
		require.Equal(t, []string{"100", "102"}, u.Recovery.Unrecoverable, sawAll(u))

		target.Must("pve1", "pvesm set nas-c --delete nodes; sleep 61")
		target.Fault(lab.Fault{Kind: "storage-hang", Target: "nas", Value: "/a"})
		target.Fault(lab.Fault{Kind: "storage-hang", Target: "nas", Value: "/b"})
		u, _, took := read()
		require.Equal(t, []string{"100", "102"}, u.Recovery.Unknown, sawAll(u))
		require.Equal(t, 1, u.Recovery.Recoverable)
		require.Contains(t, sawAll(u), "on nas-b: timed out after 8 s")
		require.Less(t, took, 10*time.Second, "simulated time: both are waited for at once, beside the other reads")
	})
}
