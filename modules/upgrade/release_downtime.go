package upgrade

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/pve/tasklog"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// The run's report shows how long each guest was down. pxrun measures this when it starts a guest itself. If a migration, the node's
// boot or the HA manager has started the guest, the nodes' task logs tell.

// recordAutostarts records the downtimes of those given guests that the drain has shut down, and reports whether it
// found any. If a downtime cannot be read, the report uses the time at which the guest was next seen running.
func (f filling) recordAutostarts(ctx context.Context, t module.Target, guests ...ledgerGuest) (found bool, _ error) {
	for _, g := range guests {
		if g.Fate != rolling.StopsIt {
			continue
		}
		// pxrun's own start has removed the note of the shutdown.
		stopped := f.stoppedAt(ctx, t, g.SID)
		if stopped == 0 {
			continue
		}
		d, ended, err := readDowntime(ctx, t, g.SID, time.Unix(stopped, 0), f.args.Start, f.node)
		if err != nil {
			return found, err
		}
		if ended {
			d.Guest, d.How, found = g.Guest, "stopped", true
			t.Record(f.node, d)
		}
	}
	return found, nil
}

// recordRestart records the downtime of a container that a migration has restarted. Without the task logs, it is the migration's time.
func (w *world) recordRestart(ctx context.Context, t module.Target, m haMigration, limit time.Duration) error {
	d, _, err := readDowntime(ctx, t, m.sid, w.Now, limit, m.from, m.to)
	t.Record(m.to, module.Downtime{Guest: m.guest, How: "restarted", Took: cmp.Or(d.Took, m.took), Ago: d.Ago})
	return err
}

// guestTasksScript prints the node's Unix time, and the tasks that have stopped or started a guest such as vm:100.
const guestTasksScript = `date +%s
cat /var/log/pve/tasks/index.1 /var/log/pve/tasks/index /var/log/pve/tasks/active 2>/dev/null | grep -E ":((qm|vz)(start|shutdown)|vzmigrate):${1#*:}:"`

// readDowntime reads a guest's last outage on some nodes, which began at or after a time. A container is listed as running
// some seconds before it serves, so this waits for the end of its start. The next guest of its gate stops only afterwards.
// It fails if the start takes longer than the limit. With the limit 0, it does not wait.
func readDowntime(
	ctx context.Context, t module.Target, sid string, since time.Time, limit time.Duration, nodes ...string,
) (d module.Downtime, ended bool, err error) {
	var isStarting bool
	read := func(ctx context.Context) error {
		// A failed read does not end the wait for a start that was seen.
		if tasks, now := readGuestTasks(ctx, t, sid, nodes); len(tasks) > 0 {
			last := tasks[len(tasks)-1]
			d, ended = lastDowntime(tasks, since.Truncate(time.Second), now)
			isStarting = ended && !last.Ended() && strings.HasSuffix(last.Kind, "start")
		}
		if isStarting {
			return errors.New("its start task is still running on " + nodes[len(nodes)-1] + " (check: pvenode task list --source active)")
		}
		return nil
	}
	if read(ctx) != nil && limit > 0 {
		err = t.WaitFor(ctx, module.Condition{Name: sid + " has started", Check: read, Timeout: limit, Every: time.Second})
	}
	return d, ended, err
}

// readGuestTasks returns no task unless all nodes answer. now is the time of the last node.
func readGuestTasks(ctx context.Context, t module.Target, sid string, nodes []string) (_ []tasklog.Task, now time.Time) {
	var lines string
	for _, node := range nodes {
		r, err := members.Try(ctx, t, node, transport.Command{Script: guestTasksScript, Argv: []string{sid}, Timeout: 20 * time.Second})
		if err != nil {
			return nil, now
		}
		head, rest, _ := strings.Cut(string(r.Stdout), "\n")
		now, _ = pve.ParseUnixTime(head)
		lines += rest
	}
	return tasklog.Parse(lines), now
}

// lastDowntime lasts from the beginning of a stop to the end of the last start, which may still be running.
func lastDowntime(tasks []tasklog.Task, since, now time.Time) (_ module.Downtime, ended bool) {
	stopped, running, isDown := since, now, false
	for _, task := range tasks {
		switch {
		case task.Start.Before(since), task.Failed():
		case strings.HasSuffix(task.Kind, "start"):
			running, isDown, ended = cmp.Or(task.End, now), false, true
		case !isDown:
			stopped, isDown, ended = task.Start, true, false
		}
	}
	if !ended || running.After(now) {
		return module.Downtime{}, false
	}
	return module.Downtime{Took: running.Sub(stopped), Ago: now.Sub(running)}, true
}
