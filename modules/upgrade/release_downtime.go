package upgrade

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/pve/tasklog"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// The run's report shows how long each guest was down. pxrun measures this when it starts a guest itself. If the node's
// boot or the HA manager was faster, the return to service (type filling) reconstructs the downtime: from the time that
// the drain noted in a file at the shutdown, to the guest's start in the task log.

// recordAutostarts records the downtimes of those given guests that the drain has shut down, and reports whether it
// found any. If a downtime cannot be read, the report uses the time at which the guest was next seen running.
func (f filling) recordAutostarts(ctx context.Context, t module.Target, guests ...ledgerGuest) bool {
	c := transport.Command{Script: startsScript, Timeout: 20 * time.Second}
	for _, d := range guests {
		if d.Fate == rolling.StopsIt {
			c.Argv = append(c.Argv, d.SID)
		}
	}
	if len(c.Argv) == 0 {
		return false
	}
	r, err := members.Try(ctx, t, f.node, c)
	if err != nil {
		return false
	}
	found := parseAutostarts(r.Out())
	for _, g := range guests {
		if d, ok := found[g.SID]; ok {
			d.Guest = g.Guest
			t.Record(f.node, d)
		}
	}
	return len(found) > 0
}

// startsScript takes guests in the form vm:100. It prints the node's Unix time, and then a line "GUEST SHUTDOWN_TIME
// START_TASK..." for each guest whose shutdown is still noted.
const startsScript = `date +%s
for sid in "$@"; do
	stopped=$(cat "` + stoppedNotes + `$sid" 2>/dev/null) || continue
	echo "$sid $stopped" $(cat /var/log/pve/tasks/index.1 /var/log/pve/tasks/index /var/log/pve/tasks/active 2>/dev/null |
		grep -E ":(qm|vz)start:${sid#*:}:" | cut -d' ' -f1)
done`

// parseAutostarts reads the output of startsScript. The last start counts: an earlier one may have failed.
func parseAutostarts(text string) map[string]module.Downtime {
	head, rest, _ := strings.Cut(text, "\n")
	now, _ := strconv.ParseInt(head, 10, 64)
	out := map[string]module.Downtime{}
	for line := range strings.Lines(rest) {
		words := strings.Fields(line)
		if len(words) < 3 {
			continue
		}
		sid, shutdownTime, startTasks := words[0], words[1], words[2:]
		var started int64
		for _, task := range tasklog.Parse(strings.Join(startTasks, "\n")) {
			started = max(started, task.Start.Unix())
		}
		if stopped, err := strconv.ParseInt(shutdownTime, 10, 64); err == nil && stopped < started && started <= now {
			out[sid] = module.Downtime{
				How: "stopped", Took: time.Duration(started-stopped) * time.Second, Ago: time.Duration(now-started) * time.Second,
			}
		}
	}
	return out
}
