package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/tasklog"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// Suppose that somebody reboots a VM just before its node is drained. The VM briefly has no process, because qmeventd starts
// it some seconds after the task qmreboot has ended. The drain would treat the VM as stopped. This file finds such guests in
// the node's task log, and waits until they run.

const (
	// startsWithin is how long after the end of its task a guest may still come up.
	startsWithin = 15 * time.Second
	// bootsWithin is how long after its start a guest may ignore a shutdown request. drain_act.go passes it to startedWithin.
	bootsWithin = 2 * time.Minute
	// startPollInterval is the pause between two polls of a starting guest.
	startPollInterval = 2 * time.Second
)

// readClusterAfterStarts reads the cluster at a time when no guest of the node is about to start. It waits for one such
// guest and then reads everything again, for up to startLimit in total.
func readClusterAfterStarts(ctx context.Context, t module.Target, node string, away []string) (*world, error) {
	timeLeft := startLimit
	for {
		w, err := readClusterWithRecords(ctx, t, node, away)
		if err != nil || !t.Performing() { // a plan does not wait
			return w, err
		}
		starting, err := w.readStartingGuests(ctx, t, node)
		if err != nil || len(starting) == 0 {
			return w, err
		}
		if timeLeft < 0 {
			return nil, fmt.Errorf("%s: %s is started repeatedly but does not stay running", node, starting[0])
		}
		waited, err := waitWhileStarting(ctx, t, node, starting[0], timeLeft)
		if err != nil {
			return nil, err
		}
		timeLeft -= waited
	}
}

// readStartingGuests returns the guests of a node that have no process, but are about to start.
func (w *world) readStartingGuests(ctx context.Context, t module.Target, node string) ([]guest.Guest, error) {
	down := lists.Filter(w.Guests, func(g guest.Guest) bool {
		runs, known := w.Runs(g)
		return g.Node == node && !g.Template && known && !runs
	})
	if len(down) == 0 {
		return nil, nil
	}
	return startedWithin(ctx, t, node, down, startsWithin)
}

// waitWhileStarting polls until the guest is no longer starting or the limit is exceeded, and returns how long it has slept.
func waitWhileStarting(ctx context.Context, t module.Target, node string, g guest.Guest, limit time.Duration) (time.Duration, error) {
	for waited := startPollInterval; ; waited += startPollInterval {
		if err := t.Sleep(ctx, startPollInterval); err != nil {
			return 0, err
		}
		if !isStillStarting(ctx, t, node, g) || waited > limit {
			return waited, nil
		}
	}
}

// isStillStarting asks only the node whether a guest is about to start and has no process yet. A failed read counts as
// no: the reading of the cluster that follows reports it.
func isStillStarting(ctx context.Context, t module.Target, node string, g guest.Guest) bool {
	running, err := members.Read(ctx, t, node, guest.ReadRunning)
	if _, runs := running[g.ID]; err != nil || runs {
		return false
	}
	starting, err := startedWithin(ctx, t, node, []guest.Guest{g}, startsWithin)
	return err == nil && len(starting) > 0
}

// startedWithin returns the given guests that are starting on the node, or were started within the given duration.
func startedWithin(
	ctx context.Context, t module.Target, node string, guests []guest.Guest, within time.Duration,
) ([]guest.Guest, error) {
	r, err := members.Exec(ctx, t, node, transport.Command{Script: startTasksScript, Timeout: 20 * time.Second})
	if err != nil {
		return nil, fmt.Errorf("cannot read the tasks of %s: %w", node, err)
	}
	ages := startAges(r.Out())
	return slices.DeleteFunc(slices.Clone(guests), func(g guest.Guest) bool {
		age, started := ages[g.ID]
		return !started || age > within
	}), nil
}

// startTasksScript prints the node's time, then its running and recent tasks that start a guest.
const startTasksScript = `date +%s; grep -sE '^UPID(:[^:]*){4}:(qm|vz)(start|reboot):' /var/log/pve/tasks/active || :`

// startAges returns, by guest ID, the time since the last successful start or restart, or 0 if that task is still
// running. An unfinished task that is older than startLimit was left by a crash.
func startAges(text string) map[int]time.Duration {
	first, rest, _ := strings.Cut(text, "\n")
	now, _ := strconv.ParseInt(first, 10, 64) // without it, nothing is recent
	since := func(at time.Time) time.Duration { return time.Unix(now, 0).Sub(at).Abs() }
	ages := map[int]time.Duration{}
	for _, task := range tasklog.Parse(rest) {
		crashed := !task.Ended() && since(task.Start) > startLimit
		if task.Failed() || crashed {
			continue
		}
		var age time.Duration
		if task.Ended() {
			age = since(task.End)
		}
		id, _ := strconv.Atoi(task.ID) // no guest has 0
		if other, known := ages[id]; !known || age < other {
			ages[id] = age
		}
	}
	return ages
}
