package upgrade

import (
	"context"
	_ "embed"
	"strconv"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// People keep working while pxrun runs. If a guest is unexpectedly down, pxrun must know why: it starts a guest that
// has failed, but never one that somebody has stopped on purpose. This file tells the two apart from the task log of
// Proxmox VE. A deliberate start or stop of a guest is called an "order".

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
