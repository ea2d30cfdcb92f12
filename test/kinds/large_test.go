package kinds_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/internal/pve"
	pveguest "github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

const firstLargeID = 1000

// largeSite has n more VMs, with four drives and two snapshots each. Only the one in the middle of every answer uses
// the security group "rare", and in a snapshot the storage "rare".
func largeSite(t *testing.T, n int) *site {
	t.Helper()
	return newSiteWith(t, 0, 2, func(_ *lab.Spec, f *lab.Formed) {
		f.Files = map[string]string{"storage.cfg": "dir: local\n\tpath /var/lib/vz\n\tcontent iso\n\nlvmthin: local-lvm\n" +
			"\tthinpool data\n\tvgname pve\n\tcontent images,rootdir\n\ndir: rare\n\tpath /srv\n\tcontent images\n"}
		f.Files["firewall/cluster.fw"] = "[group rare]\nIN ACCEPT -p tcp -dport 80\n"
		// Comments stand for many HA resources, which the lab would be slow to manage.
		comments := strings.Repeat("# "+strings.Repeat("x", 97)+"\n", 3000)
		f.Files["ha/groups.cfg"] = comments + "\ngroup: middle\n\tnodes pve1\n\n" + comments
		f.Files["ha/rules.cfg"] = comments + comments
		for id := firstLargeID; id < firstLargeID+n; id++ {
			body := fmt.Sprintf("memory: 64\nname: v%d\n", id)
			for d := range 4 {
				body += fmt.Sprintf("scsi%d: local-lvm:vm-%d-disk-%[1]d,aio=io_uring,cache=none,discard=on,iothread=1,size=1G,ssd=1\n", d, id)
			}
			config := body + "\n[one]\n" + body + "snaptime: 1\n\n[two]\n" + body + "snaptime: 2\n"
			rules := "[RULES]\n" + strings.Repeat("IN ACCEPT -p tcp -dport 443 -log nolog\n", 16)
			if id == firstLargeID+n/2 {
				rules += "GROUP rare\n"
				config += fmt.Sprintf("vmstate: rare:%d/vm-%[1]d-state-two.raw\n", id)
			}
			f.Files[fmt.Sprintf("nodes/pve1/qemu-server/%d.conf", id)] = config
			f.Files[fmt.Sprintf("firewall/%d.fw", id)] = rules
		}
	})
}

// measured notes the longest answer.
func measured(conn transport.Conn, longest *int) transport.Conn {
	return transport.Trace("pve1", func(c transport.Traced) { *longest = max(*longest, len(c.Result.Stdout)) })(conn)
}

func TestEveryProbeOfAClusterIsReadWholeAboveOneMiB(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 1100
		s := largeSite(t, n)
		defer s.close()
		probesAreWhole(t, s, n)
	})
}

func TestScenarioFiveThousandGuestsAreReadWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n, middle = 5000, firstLargeID + 2500
		s := largeSite(t, n)
		defer s.close()
		probesAreWhole(t, s, n)
		plan := func(want int, tasks string) string {
			s.declare(tasks)
			return s.expect(want, "plan", "site", "--detailed-exitcode", "-i", s.dir)
		}
		require.Contains(t, plan(engine.ExitRefused, `task "storage" "rare" { ensure = "absent" }`), fmt.Sprint(middle))
		require.Contains(t, plan(engine.ExitRefused, `task "firewall" "f" { enabled = false }`), fmt.Sprint(middle))
		plan(engine.ExitChanges, fmt.Sprintf(`task "ha_resource" "r" { resources = ["vm:%d"] }`, middle))
		plan(engine.ExitDone, fmt.Sprintf(`task "vm" "v%d" { id = %[1]d }`, middle))
		_, status := s.run("status", "-i", s.dir)
		require.Contains(t, status, "5002")
		s.expect(engine.ExitDone, "plan", "rolling_upgrade", "-i", s.dir)
	})
}

// probesAreWhole reads a largeSite over SSH with every probe that grows with the cluster.
func probesAreWhole(t *testing.T, s *site, n int) {
	ssh, err := labkit.SSH(t, s.lab).Dial(t.Context(), inventory.Host{Name: "pve1", Address: "192.0.2.11"})
	require.NoError(t, err)
	var longest int
	ctx, conn := t.Context(), measured(ssh, &longest)
	large := func(probe string, err error) {
		t.Helper()
		require.NoError(t, err, probe)
		require.Greater(t, longest, transport.OutputLimit, probe)
		longest = 0
	}

	storages, err := storage.Read(ctx, "pve1", conn)
	large("storages", err)
	require.Empty(t, storages.Unread)
	drives := map[int]int{}
	for _, d := range storages.Drives {
		drives[d.Guest]++
	}
	for id := firstLargeID; id < firstLargeID+n; id++ {
		require.GreaterOrEqual(t, drives[id], 4, id)
	}

	guests, err := pveguest.Read(ctx, "pve1", conn)
	large("guests", err)
	require.Empty(t, guests.Unread)
	require.Equal(t, n+2, len(guests.Guests))

	guests, texts, err := pveguest.ReadWhole(ctx, "pve1", conn)
	large("whole configs", err)
	require.Empty(t, guests.Missing("configs"))
	require.Equal(t, n+2, len(texts))

	state, err := ha.Read(ctx, "pve1", conn)
	large("HA", err)
	require.Equal(t, []int{1, n + 2}, []int{len(state.Groups), len(state.Guests)})

	status := health.Read(ctx, []string{"pve1"}, func(context.Context, string) (transport.Conn, error) { return conn, nil })
	large("status", status.Nodes[0].Err)
	require.Equal(t, n+2, health.Judge(status, pve.Wanted{Cluster: "lab"}).Guests.Total)

	copied, err := snapshot.Read(ctx, "pve1", conn, func(context.Context, string, string) (transport.Conn, error) {
		return nil, os.ErrNotExist
	})
	large("snapshot", err)
	require.Equal(t, n+2, len(copied.Guests))

	for name, want := range map[string]int{"vm": n + 2, "firewall": n + 1} {
		tasks, err := labkit.Only(t, builtIn.All(), name).(object.Source).Existing(ctx, "pve1", conn)
		large("import of "+name, err)
		require.Equal(t, want, len(tasks), name)
	}
}
