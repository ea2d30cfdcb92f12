package upgrade

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/tasklog"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// The run's report shows the downtime of each migration. When the HA manager migrates a guest, pxrun does not see the
// migration's output, so it reads the downtime from the task log afterwards.

// haMigration is a guest that the HA manager has migrated between two nodes. sid is its HA ID, such as vm:100, and
// guest is its name in messages.
type haMigration struct {
	sid, guest, from, to string
	took                 time.Duration
}

// migrationDowntimeScript prints, for each VM (vm:100), for how many milliseconds its last migration off this node froze it; 0 if no task log says.
const migrationDowntimeScript = tasklog.LastFunc + `for sid in "$@"; do
	ms=$(last_task qmigrate "${sid#vm:}" 500 | grep -ao 'downtime [0-9]* ms' | tail -n 1 | tr -cd 0-9)
	echo "${ms:-0}"
done`

// recordMigrationDowntimes reports the downtime of migrations, in one round trip per source node. What cannot be read is left out.
// It returns the failure of the migrations, or else that of a container that has not started within the limit.
func (w *world) recordMigrationDowntimes(ctx context.Context, t module.Target, migrations []haMigration, limit time.Duration, failure error) error {
	bySource := map[string][]haMigration{}
	for _, m := range migrations {
		if strings.HasPrefix(m.sid, "ct:") {
			if failure != nil { // No wait delays it.
				limit = 0
			}
			failure = cmp.Or(failure, w.recordRestart(ctx, t, m, limit))
			continue
		}
		bySource[m.from] = append(bySource[m.from], m)
	}
	for _, node := range slices.Sorted(maps.Keys(bySource)) {
		c := transport.Command{Script: migrationDowntimeScript, Timeout: 20 * time.Second}
		for _, m := range bySource[node] {
			c.Argv = append(c.Argv, m.sid)
		}
		r, err := members.Try(ctx, t, node, c)
		answers := strings.Fields(r.Out())
		if err != nil || len(answers) != len(c.Argv) {
			continue
		}
		for i, m := range bySource[node] {
			if ms, _ := strconv.Atoi(answers[i]); ms > 0 {
				t.Record(m.to, module.Downtime{Guest: m.guest, How: "live", Took: time.Duration(ms) * time.Millisecond})
			}
		}
	}
	return failure
}
