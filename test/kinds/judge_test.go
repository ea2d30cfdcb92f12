package kinds_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// judgement collects the errors with which the judge would fail a test.
type judgement struct {
	testing.TB
	errors string
}

func (v *judgement) Errorf(format string, args ...any) { v.errors += fmt.Sprintf(format, args...) }

func TestScenarioTheLabJudgesAPlan(t *testing.T) {
	const (
		total     = "Plan: 1 to run.\n"
		stops     = total + "  What stops        "
		loses     = total + "  Cannot be undone  "
		unrelated = stops + "vm 999 for an unknown time\n  Cannot be undone  the upgrade of ceph-mon\n"
	)
	inUse(t, func(t *testing.T, c clusterInUse) {
		for _, row := range []struct{ script, seen, plan string }{
			{"qm migrate 111 pve2 --online --with-local-disks", "", ""},
			{"pve2# qm migrate 111 pve1 --online --with-local-disks", "", ""},
			{"pct stop 112; sleep 5; pct start 112", "guest 112 has stopped", stops + "ct 112 (files) for about 20 s"},
			{"qm set 111 --delete unused0", "volume local-zfs:vm-111-disk-2", loses + "a disk of vm 111"},
			{"zfs destroy tank/media@monday", "snapshot tank/media@monday", loses + "the removal of tank/media"},
			{"zfs destroy tank/empty", "data set tank/empty", loses + "the removal of tank/empty"},
			{"rm /srv/shared-disks/vault/dump/vzdump-lxc-112-*", "backup vzdump-lxc-112", loses + "older backups"},
			{"pvesr run --id 111-0", "replica local-zfs:vm-111-disk-2", loses + "a replica of vm 111"},
			{"qm stop 111; sleep 5", "guest 111 has stopped", stops + "vm 111 (db) for an unknown time"},
			{"pve2# mv /etc/pve/nodes/pve1/qemu-server/111.conf /etc/pve/nodes/pve2/qemu-server/111.conf", "newest data", loses + "vm 111 loses data"},
			{"systemctl stop ceph-osd@0; sleep 30; ceph osd purge 0 --yes-i-really-mean-it --force", "OSD osd.0", loses + "the destruction of osd.0"},
		} {
			v := &judgement{TB: t}
			judge := admin.Watch(v, []string{"apply"}, c.lab)
			node, script, elsewhere := strings.Cut(row.script, "# ")
			if !elsewhere {
				node, script = "pve1", row.script
			}
			c.shellOn(node, script)
			judge(engine.ExitDone, total+row.plan)
			judge(engine.ExitInterrupted, unrelated)
			judge(engine.ExitDone, total+"  Not known         whether the commands in task raw stop or delete anything")
			assert.Empty(t, v.errors, row.script)
			judge(engine.ExitDone, unrelated)
			finding, _, _ := strings.Cut(v.errors, "\npxrun apply")
			assert.Contains(t, finding, row.seen, row.script)
			assert.Equal(t, row.seen == "", finding == "", row.script)
		}

		v := &judgement{TB: t}
		judge := admin.Watch(v, []string{"apply"}, c.lab)
		_, err := c.lab.AddFault(lab.Fault{Kind: "power-off", Target: "pve1"})
		require.NoError(t, err)
		judge(engine.ExitDone, unrelated)
		assert.Empty(t, v.errors, "an injected fault")
	})
}
