package upgrade

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

func isHeldByBackup(host string, refusals module.Refusals) bool {
	return slices.ContainsFunc(refusals, func(r *module.Refusal) bool {
		return slices.Contains([]string{"vzdump", "backup", "backup_server"}, strings.TrimPrefix(r.Problem, "busy:"+host+":"))
	})
}

// yieldToBackup waits for a backup that has begun on a drained node, and returns the refusals that remain. If the drain has
// shut guests down, it starts them instead. The engine then repeats the drain, which waits while they run.
func yieldToBackup(ctx context.Context, t module.Target, host string, o gateOptions, refusals module.Refusals) (_ module.Refusals, err error) {
	var starts []module.Change
	planStarts := func(ctx context.Context) error {
		record, err := readLedger(ctx, t, host)
		isShutDown := func(g ledgerGuest) bool { return g.Fate == rolling.StopsIt }
		if record != nil && record.Run == t.Run() && slices.ContainsFunc(record.Guests, isShutDown) {
			starts, err = planReturn(ctx, t, releaseArgs{Start: startLimit}, record, refusals) // A refused return only starts them.
		}
		return err
	}
	// To fail here would keep the guests down for longer than the backup does.
	if err := t.WaitFor(ctx, module.Condition{Name: host + " lists its guests", Timeout: time.Minute, Check: planStarts}); err != nil {
		t.Warn(host, "a backup delays the reboot, and any guests that were shut down stay down: "+moves.FirstLine(err))
	}
	for _, start := range starts {
		t.Warn(host, "a backup delays the reboot: the guests that were shut down run until it ends")
		_ = start.Apply(ctx, t) // It warns of each guest that stays down.
	}
	if len(starts) == 0 {
		o.BackupWait = drainArgs{}.backupWait(t)
		refusals, _, err = mayReboot(ctx, t, host, o)
	}
	if isHeldByBackup(host, refusals) { // The backup of a stopped VM looks like a running guest.
		refusals = slices.DeleteFunc(refusals, func(r *module.Refusal) bool { return strings.HasPrefix(r.Problem, "guest:") })
	}
	return refusals, err
}
