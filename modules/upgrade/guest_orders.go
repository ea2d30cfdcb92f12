package upgrade

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// People keep working while pxrun runs. If a guest is unexpectedly down, pxrun must know why: it starts a guest that
// has failed, but never one that somebody has stopped on purpose. This file tells the two apart from the task log of
// Proxmox VE. A deliberate start or stop of a guest is called an "order".

// ordersScript defines the shell functions tasks_of and last_order, which read a node's task log and print a guest's
// last order since a given time. A stop between the task stopall and the node's boot is part of a reboot, and not an
// order. Earlier boots show only as the task startall. The log is rotated at 50 kB (libpve-common-perl 9,
// RESTEnvironment.pm, active_workers).
var ordersScript = "task_log=" + shellescape.Quote(tasksFile) + "\n" + ordersFile

//go:embed guest_orders.sh
var ordersFile string

// tasksFile is the script that distinguishes a guest's power-off from a crash, by the evidence that package incident
// describes. It is a shell script because undos need it too. A stop that the system journal does not explain counts as
// a crash.
//
//go:embed guest_tasks.sh
var tasksFile string

// The outputs of last_order.
const (
	orderNone        = ""
	orderStart       = "start"
	orderStop        = "stop"
	orderStopAndMove = "stop-and-move"
)

// lastOrder returns the last order for a guest on a node since the given Unix time, or orderNone.
func lastOrder(ctx context.Context, t module.Target, node string, id int, since int64) (string, error) {
	r, err := members.Try(ctx, t, node, transport.Command{
		Script: ordersScript + `sh -c "$(tasks_of "$1" "$2")" | last_order "$1" "$2"`,
		Argv:   []string{strconv.Itoa(id), strconv.FormatInt(since, 10)}, Timeout: 20 * time.Second,
	})
	return r.Out(), err
}

// stoppedByHand reports whether somebody has stopped a guest since the given Unix time, with a Proxmox VE task or from
// inside the guest. earlier lists nodes on which the guest may have been stopped before it was migrated.
func stoppedByHand(ctx context.Context, t module.Target, g guest.Guest, since int64, earlier ...string) (bool, error) {
	if g.ByHA() { // the tasks of the HA manager look like a person's
		return g.Managed.State == "stopped" || g.Managed.State == "disabled", nil
	}
	order, err := lastOrder(ctx, t, g.Node, g.ID, since)
	if order != orderNone || err != nil {
		return order == orderStop || order == orderStopAndMove, err
	}
	for _, node := range earlier {
		if node == "" || node == g.Node {
			continue
		}
		order, err := lastOrder(ctx, t, node, g.ID, since)
		if err != nil {
			return false, err
		}
		if order == orderStopAndMove {
			return true, nil
		}
	}
	return false, nil
}

// isLockedByRunningTask reports whether a guest is locked by a task that is still running, such as a backup that has stopped it.
func isLockedByRunningTask(ctx context.Context, t module.Target, g guest.Guest) bool {
	if g.Lock == "" {
		return false
	}
	return slices.ContainsFunc(gates.Read(ctx, t, g.Node, gates.ReadOptions{NoCeph: true}).Workers, func(w gates.Worker) bool {
		if w.Type == "vzdump" { // a job for several guests names none
			return g.Lock == "backup"
		}
		return w.ID == strconv.Itoa(g.ID) && w.Type != "vncproxy" // an open console holds no lock
	})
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

// whyMigrationIsObsolete explains why a failed migration is no longer needed, or returns "" if it is still needed.
// since is the Unix time at which the migration was planned.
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
		if byHand, _ := stoppedByHand(ctx, t, g, since, move.Guest.Node); byHand { // in doubt the move has failed
			return g.String() + " was stopped outside this run"
		}
	}
	return ""
}

// restartedInPlace reports whether somebody has started a guest on the migration's source node since the given Unix
// time.
func restartedInPlace(ctx context.Context, t module.Target, move *moves.Move, since int64) bool {
	order, _ := lastOrder(ctx, t, move.Guest.Node, move.Guest.ID, since) // in doubt the move has failed
	return order == orderStart && !move.DownOnTarget
}

// wasChangedExternally reports whether somebody has removed, migrated or stopped a guest that pxrun meant to start.
// Only a stop after the Unix time since counts.
func wasChangedExternally(ctx context.Context, t module.Target, was guest.Guest, since int64) bool {
	site, err := moves.Read(ctx, t, was.Node)
	if err != nil {
		return false
	}
	g, exists := site.Guest(was.ID)
	if !exists {
		return true
	}
	if g.Node != was.Node && !g.ByHA() { // an HA guest may move without a person
		return true
	}
	byHand, _ := stoppedByHand(ctx, t, g, since) // in doubt the start has failed
	timeKnown := since > 0                       // otherwise the stop may be an old one
	return byHand && timeKnown
}
