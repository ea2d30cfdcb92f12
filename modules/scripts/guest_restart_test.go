package scripts

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

func TestRebootAndRollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 3, func(s *lab.Spec) {
			disks := []guest.Disk{{Storage: "local-lvm", SizeGiB: 1}}
			s.Hosts[0].Guests = []guest.Spec{{ID: 100, Disks: disks}, {ID: 101}, {ID: 102, Deaf: true}, {ID: 200, Type: "lxc", Disks: disks}}
		})
		target.Form()
		on := func(script string) string { return target.Must("pve1", script) }
		run := func(id, src string) error {
			script, problems := lua.New(nil).Compile("x.lua", []byte("local g = cluster():guest("+id+") "+src))
			require.Empty(t, problems)
			_, err := script.Run(t.Context(), newCall(target, access{changes: true}, nil, lastingScript))
			return err
		}
		on("ha-manager add vm:101")
		for id, tool := range map[string]string{"100": "qm", "101": "qm", "200": "pct"} {
			process := func() string { return on(tool + " status " + id + " --verbose | grep ^pid") }
			require.NoError(t, run(id, `g:start() g:snapshot("old") g:set({memory = 768})`))
			before := process()
			require.NoError(t, run(id, `assert(g:reboot())`))
			require.NotEqual(t, before, process())
			require.Contains(t, on(tool+" config "+id+" --current 1"), "memory: 768")

			require.NoError(t, run(id, `assert(g:rollback("old"))`))
			require.Contains(t, on(tool+" status "+id), "running")
			require.NotContains(t, on(tool+" config "+id), "memory: 768")
			require.NoError(t, run(id, `g:rollback("old", {start = false}) g:rollback("old")`))
			require.Contains(t, on(tool+" status "+id), "stopped")
			require.NoError(t, run(id, `g:rollback("old", {start = true})`))
		}
		require.Contains(t, on("sleep 20; ha-manager status"), "vm:101 (pve1, started)", "after the manager's next rounds")

		require.ErrorContains(t, run("102", `g:start() g:reboot({timeout = 2})`), "is still running")
		on("echo 'sleep 120; touch /root/cleaned' >/root/qm; systemd-run sh /root/qm cleanup 102 1 0")
		require.NoError(t, run("102", `g:reboot({timeout = 2, force = true})`))
		on("test -e /root/cleaned")

		on("sed -i '1i net5: virtio,bridge=gone' /etc/pve/qemu-server/100.conf; qm snapshot 100 bad")
		require.ErrorContains(t, run("100", `g:reboot()`), "would fail to start")
		require.NoError(t, run("100", `g:rollback("old")`))
		require.ErrorContains(t, run("100", `g:rollback("bad")`), "would fail to start")
		require.Contains(t, on("qm status 100"), "running")
		on("pvesm set local-lvm --disable 1")
		require.ErrorContains(t, run("100", `g:rollback("old")`), "whose storage is not available")

		on(`pvesm set local-lvm --disable 0; printf '#!/bin/sh\n' >/usr/local/sbin/qm; chmod +x /usr/local/sbin/qm; sleep 2`)
		require.ErrorContains(t, run("100", `g:reboot()`), "had no effect")
		require.ErrorContains(t, run("100", `g:rollback("old")`), "had no effect")
	})
}

func TestAScriptsStartOutlastsABackup(t *testing.T) {
	for src, backupTakes := range map[string]string{`g:shutdown() g:start()`: "6m", `g:reboot()`: "6m", `g:snapshot("old") g:rollback("old")`: "70m"} {
		t.Run(src, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				target := labkit.New(t, 1, func(s *lab.Spec) {
					s.Hosts[0].Guests = []guest.Spec{{ID: 200, Type: "lxc", Running: true, Disks: []guest.Disk{{Storage: "local-lvm", SizeGiB: 1}}}}
				})
				target.DetachOverSSH()
				target.BeforeFirstStart("pve1", 200, func() { target.BeginBackup("pve1", 200, backupTakes) })
				script, problems := lua.New(nil).Compile("x.lua", []byte("local g = cluster():guest(200) "+src))
				require.Empty(t, problems)
				_, err := script.Run(t.Context(), newCall(target, access{changes: true}, nil, lastingScript))
				require.NoError(t, err)
				require.Equal(t, []string{"pve1"}, target.Lab.Guests().Where(200))
				require.Equal(t, []string{"down", "running"}, target.StartReports(200))
			})
		})
	}
}

func TestSnapshotsAndRollbacksWaitForASync(t *testing.T) {
	for _, call := range []string{`snapshot("new")`, `delete_snapshot("old")`, `rollback("old")`} {
		synctest.Test(t, func(t *testing.T) {
			target := labkit.New(t, 2, func(s *lab.Spec) {
				for i := range s.Hosts {
					s.Hosts[i].Pools = []string{"tank"}
				}
			})
			target.Form()
			target.Must("pve1", "pvesm add zfspool tank --pool tank --content images,rootdir")
			container := guest.Spec{ID: 200, Type: "lxc", Running: true, Disks: []guest.Disk{{Storage: "tank", SizeGiB: 1}}}
			require.NoError(t, target.Lab.AddGuest(t.Context(), "pve1", container))
			target.Fault(lab.Fault{Kind: "slow", Target: "pve1", Phase: "replication:sync", Value: "10m"})
			target.Must("pve1", "pct snapshot 200 old; pvesr create-local-job 200-0 pve2 --schedule 03:00; systemd-run pvesr run --id 200-0; sleep 10")
			require.Contains(t, target.Must("pve1", "pvesr status"), "SYNCING")

			script, problems := lua.New(nil).Compile("x.lua", []byte("cluster():guest(200):"+call))
			require.Empty(t, problems)
			_, err := script.Run(t.Context(), newCall(target, access{changes: true}, nil, lastingScript))
			require.NoError(t, err)
			require.NotContains(t, target.Must("pve1", "pvesr status"), "SYNCING", call)
		})
	}
}
