package upgrade

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/sourcegraph/conc/pool"
)

// This file starts the guests after the shutdown of a whole cluster, for the module power_restore. Guests with the same
// startup order form a stage, and start in parallel. The shutdown record says which guests ran before.
//
// The scripts take these arguments: $1 is qm or pct, $2 the guest's ID, $3 its HA ID (vm:100), and $4 its lock.
//
// The option onboot, which the shutdown has turned off for some guests, is restored here too.

// removeBackupLockScript removes the lock ($4) of a backup that the cluster's stop has ended. A node catches up on missed
// backups when it boots, so the lock may also belong to a running backup.
const removeBackupLockScript = `[ "$4" != backup ] || has_backup || "$1" unlock "$2"
`

// startOnceScript waits for the node's own autostarts, and then starts the guest unless it is already running. A VM in
// the state prelaunch has a process only for a backup, and so still needs the start.
var startOnceScript = guest.StartFunc + guest.RunningFunc + awaitBootScript + `if running_guests | grep -qx "$3"; then
	[ "$1" = qm ] && qm status "$2" | grep -q prelaunch || exit 0 # a backup's QEMU does not run the guest
else
	` + removeBackupLockScript + `fi
start_guest "$1" "$2"`

// prepareHAStartScript succeeds once no backup keeps the HA manager from starting a guest.
var prepareHAStartScript = guest.StartFunc + `await_unlock "$1" "$2" || exit
` + removeBackupLockScript

// queueStarts prepares the starts of one stage, without running them. The queue is shared by all stages.
func (r clusterRestore) queueStarts(queue *moves.StartQueue, stage []guest.Guest) []*moves.QueuedStart {
	return lists.Map(stage, func(g guest.Guest) *moves.QueuedStart {
		start := queue.Add(g, func(ctx context.Context, t module.Target, onLocked func()) error {
			err := r.startOne(ctx, t, g, onLocked)
			return moves.RecordStart(ctx, t, g, err)
		})
		start.Delay = g.Startup.Up
		return start
	})
}

// startStage starts the guests of one startup order, and waits for their longest startup delay.
func (r clusterRestore) startStage(ctx context.Context, t module.Target, stage []*moves.QueuedStart) error {
	const atOnce = 4 // for each node
	guests := lists.Map(stage, func(s *moves.QueuedStart) guest.Guest { return s.Guest })
	haGuests := lists.Filter(guests, guest.Guest.ByHA)
	stopWatchingHA := moves.NewHAStarts(r.site.From, haGuests...).Watch(ctx, t)
	defer stopWatchingHA()
	starts := pool.New().WithErrors().WithMaxGoroutines(atOnce * len(r.up))
	var delay time.Duration
	for _, s := range stage {
		delay = max(delay, s.Delay)
		starts.Go(func() error { return s.Run(ctx, t) })
	}
	failed := starts.Wait()
	begun := lists.Filter(stage, func(s *moves.QueuedStart) bool { return s.Err == nil })
	if err := onlyWarn(ctx, t, errors.Join(failed, r.awaitRunning(ctx, t, begun))); err != nil {
		return err
	}
	return t.Sleep(ctx, delay)
}

// awaitRunning waits until the guests are running, and reports those that are not.
func (r clusterRestore) awaitRunning(ctx context.Context, t module.Target, starts []*moves.QueuedStart) error {
	var down []*moves.QueuedStart // as of the latest check
	err := t.WaitFor(ctx, module.Condition{Name: "the guests are running", Timeout: r.args.StartWithin, Check: func(ctx context.Context) error {
		now := readPowerNodes(ctx, t, r.up, powerReadTimeout)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if down = lists.Filter(starts, func(s *moves.QueuedStart) bool { return !now.runs(s.Guest) }); len(down) > 0 {
			return fmt.Errorf("%s is not running", down[0].Guest)
		}
		return nil
	}})
	for _, s := range down {
		moves.RecordFailedStart(t, s.Guest.Node, s.Guest, err)
	}
	return err
}

// startOne waits for a guest's storages, and then starts the guest or asks the HA manager to do so. It calls onLocked
// before it waits for a lock.
func (r clusterRestore) startOne(ctx context.Context, t module.Target, g guest.Guest, onLocked func()) error {
	runScript := func(script string) error {
		command := transport.Command{
			Script: script, Argv: []string{g.Kind.Tool(), strconv.Itoa(g.ID), g.SID(), g.Lock}, Mutates: true, Timeout: awaitBootLimit + r.args.StartWithin,
		}
		return moves.Start{Guest: g, Command: command, OnLocked: onLocked}.Run(ctx, t)
	}
	nodeIsUp := r.usable(g.Node) // otherwise the node stays off, and HA recovers the guest elsewhere
	if nodeIsUp {
		if err := awaitTests(ctx, t, g.Node, "the storages of "+g.String(), storageReadyTests(r.servers, g)); err != nil {
			return err
		}
	}
	if !g.ByHA() {
		return runScript(startOnceScript)
	}
	if nodeIsUp {
		if err := runScript(prepareHAStartScript); err != nil {
			return err
		}
	}
	if g.Managed.Service.State == "error" {
		if err := r.clearHAError(ctx, t, g); err != nil {
			return err
		}
	}
	return setHAState(ctx, t, r.site.From, g.SID(), "started")
}

// clearHAError takes a resource out of the state error, where HA puts it if its storage was late at the boot.
func (r clusterRestore) clearHAError(ctx context.Context, t module.Target, g guest.Guest) error {
	// Only the state "disabled" clears the error, but an interruption would leave the guest disabled. So first add an entry
	// that is not yet done to the shutdown record, which makes a later run set the state back to "started".
	entry := power.Entry{Stop: t.WallTime().Unix(), Kind: power.HAState, Name: g.SID()}
	const done = false
	note := power.Append(power.Record{entry: done})
	if err := runOnEach(ctx, t, r.up, "write the shutdown record", note); err != nil {
		return err
	}
	if err := setHAState(ctx, t, r.site.From, g.SID(), "disabled"); err != nil {
		return err
	}
	return t.WaitFor(ctx, module.Condition{Name: g.String() + " has left the HA error state", Timeout: r.args.StartWithin, Check: func(ctx context.Context) error {
		now := readPowerView(ctx, t, []string{r.site.From}, powerReadTimeout)
		if again, _ := now.site.Guest(g.ID); !again.Managed.Known || again.Managed.Service.State == "error" {
			return errors.New("the HA manager has not processed the change yet")
		}
		return nil
	}})
}

// restoreOnbootOrShutDown is called for each guest whose onboot the stop meant to turn off. Normally it turns onboot on
// again. But a stop without quorum cannot change the option, so the boot may have started a guest that was not running
// before. Such a guest is shut down.
func (r clusterRestore) restoreOnbootOrShutDown(ctx context.Context, t module.Target, g guest.Guest) error {
	if r.startsUnwanted(g) {
		return runOn(ctx, t, g.Node, "shut down "+g.String(), transport.Command{
			Script: shutDownUnwantedScript, Argv: []string{g.Kind.Tool(), strconv.Itoa(g.ID), g.SID()}, Mutates: true, Timeout: awaitBootLimit,
		})
	}
	return runOn(ctx, t, g.Node, "turn on onboot of "+g.String(), restoreOnbootCommand(g))
}

// startsUnwanted reports whether a guest still has onboot, although it was not running before the stop.
func (r clusterRestore) startsUnwanted(g guest.Guest) bool {
	return g.OnBoot && !r.record.Has(power.Ran, g.SID())
}

// shutDownUnwantedScript shuts a guest down if the node's boot has started it. $1 is qm or pct, $2 the guest's ID, and $3 its
// HA ID (vm:100).
var shutDownUnwantedScript = guest.RunningFunc + awaitBootScript + `running_guests | grep -qx "$3" || exit 0
exec "$1" shutdown "$2"`
