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

// People and backup jobs keep working while pxrun runs. A migration or a start may therefore fail only because somebody
// else has removed, moved, stopped or locked the guest. The independent checks in this file recognize such cases, so
// that the run does not treat them as its own failure. If the evidence cannot be read, the failure stands.
//
// pxrun starts a guest that has failed, but never one that somebody has stopped on purpose. The task log of Proxmox VE tells
// the two apart. A deliberate start or stop is called an "order".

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
		if byHand, _ := stoppedOnPurpose(ctx, t, g, since, move.Guest.Node); byHand { // an unreadable task log proves nothing
			return g.String() + " was stopped outside this run"
		}
	}
	return ""
}

// restartedInPlace reports whether somebody has started a guest on the source node of its failed migration since the given
// Unix time. It is false if the guest has reached the target and is stopped there (DownOnTarget).
func restartedInPlace(ctx context.Context, t module.Target, move *moves.Move, since int64) bool {
	order, _ := readLastOrder(ctx, t, move.Guest.Node, move.Guest.ID, since) // an unreadable task log proves nothing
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
	byHand, _ := stoppedOnPurpose(ctx, t, g, since) // an unreadable task log proves nothing
	timeKnown := since > 0                          // otherwise the stop may be an old one
	return byHand && timeKnown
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

// taskLogFuncs defines two shell functions. Together, they print the last order for guest 100 since a Unix time:
//
//	sh -c "$(tasks_of 100 1700000000)" | last_order 100 1700000000
//
// tasks_of prints the text of listTasksScript ($task_log), with the ID and the time filled in. Running that text is left to
// the caller, because an undo may have to run it on another node. last_order picks the last order from the listed tasks.
//
// The stops of a node's reboot are not orders, so last_order ignores those between the task stopall and the next boot.
// It recognizes boots before the current one by their task startall.
var taskLogFuncs = "task_log=" + shellescape.Quote(listTasksScript) + "\n" + lastOrderFuncs

//go:embed guest_orders.sh
var lastOrderFuncs string

// listTasksScript lists a guest's tasks. Old ones may be missing, because the log is rotated at 50 kB
// (libpve-common-perl 9, RESTEnvironment.pm, active_workers). The script adds a power-off from inside the guest if
// the system journal shows one. Any other stop without a task counts as a crash.
//
//go:embed guest_tasks.sh
var listTasksScript string

// The outputs of last_order.
const (
	orderNone        = ""
	orderStart       = "start"
	orderStop        = "stop"
	orderStopAndMove = "stop-and-move" // the guest was stopped, and then migrated away
)

// readLastOrder returns the last order for a guest on a node since the given Unix time, or orderNone.
func readLastOrder(ctx context.Context, t module.Target, node string, id int, since int64) (string, error) {
	r, err := members.Try(ctx, t, node, transport.Command{
		Script: taskLogFuncs + `sh -c "$(tasks_of "$1" "$2")" | last_order "$1" "$2"`,
		Argv:   []string{strconv.Itoa(id), strconv.FormatInt(since, 10)}, Timeout: 20 * time.Second,
	})
	return r.Out(), err
}

// stoppedOnPurpose reports whether somebody has stopped a guest since the given Unix time, with a Proxmox VE task or from
// inside the guest. earlier lists nodes on which the guest may have been stopped before it was migrated.
func stoppedOnPurpose(ctx context.Context, t module.Target, g guest.Guest, since int64, earlier ...string) (bool, error) {
	if g.ByHA() { // the tasks of the HA manager look like a person's
		return g.Managed.State == "stopped" || g.Managed.State == "disabled", nil
	}
	order, err := readLastOrder(ctx, t, g.Node, g.ID, since)
	if order != orderNone || err != nil {
		return order == orderStop || order == orderStopAndMove, err
	}
	// The present node has no order, so the guest may have arrived there already stopped.
	for _, node := range earlier {
		if node == "" || node == g.Node {
			continue
		}
		order, err := readLastOrder(ctx, t, node, g.ID, since)
		if err != nil {
			return false, err
		}
		if order == orderStopAndMove {
			return true, nil
		}
	}
	return false, nil
}
