package upgrade

import (
	"context"
	_ "embed"
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// People and backup jobs keep working while pxrun runs. A migration or a start may therefore fail only because somebody
// else has removed, moved, stopped or locked the guest. The independent checks in this file recognize such cases, so
// that the run does not treat them as its own failure. If the evidence cannot be read, the failure stands.

// whyMigrationIsObsolete explains why a failed migration is no longer needed, or returns "" if it is still needed.
// Only a stop after the Unix time since counts.
func whyMigrationIsObsolete(ctx context.Context, t module.Target, move *moves.Move, failed error, since int64) string {
	if errors.Is(failed, moves.ErrStopped) {
		return move.Guest.String() + " is no longer running, so it stays on " + move.Guest.Node
	}
	_, hangs := errors.AsType[*members.HungError](failed)
	_, lost := errors.AsType[*members.LostError](failed)
	if failed == nil || hangs || lost { // a hung or lost migration may still be running
		return ""
	}
	site, err := moves.Again(ctx, t, move.Actor, move.Guest.Node, move.Target) // reads the guests afresh
	if err != nil {
		return ""
	}
	g, exists := site.Guest(move.Guest.ID)
	switch runs, known := site.Runs(g); {
	case !exists:
		return move.Guest.String() + " was removed outside this run"
	case g.Node != move.Guest.Node && g.Node != move.Target:
		return fmt.Sprintf("%s was migrated to %s outside this run", g, g.Node)
	case known && !runs:
		if judgeSince(ctx, t, site, g, move.Guest.Node, since).IsMeant() {
			return g.String() + " was stopped outside this run"
		}
	}
	return ""
}

// restartedInPlace reports whether somebody has started a guest on the source node of its failed migration since the given
// Unix time. It is false if the guest has reached the target and is stopped there (DownOnTarget).
func restartedInPlace(ctx context.Context, t module.Target, move *moves.Move, since int64) bool {
	site, err := moves.Again(ctx, t, move.Actor, move.Guest.Node)
	if err != nil || move.DownOnTarget {
		return false
	}
	v := judgeSince(ctx, t, site, move.Guest, move.Guest.Node, since)
	return v.Cause == "" && v.LastRan == move.Guest.Node && !v.Started.IsZero()
}

// isShutDownByBackup reports whether a backup in the mode "stop" has shut a container down, and so will restart it.
// Unlike for a VM, that shutdown has no task. Only the backup's log shows it (pve-manager 9, VZDump.pm).
func isShutDownByBackup(ctx context.Context, t module.Target, g guest.Guest) bool {
	if g.Lock != "backup" || g.Kind != guest.CT {
		return false
	}
	r, err := members.Try(ctx, t, g.Node, transport.Command{
		Argv: []string{"grep", "-qs", "INFO: stopping virtual guest", fmt.Sprintf("/var/log/vzdump/lxc-%d.log", g.ID)}, Timeout: askTimeout,
	})
	return err == nil && r.Exit == 0
}
