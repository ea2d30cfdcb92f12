package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// Proxmox VE locks a guest during a task such as a backup, and a locked guest can neither migrate nor shut down. A
// running drain therefore waits for the lock. The wait ends early in two cases, both for the lock "migrate":
//
//   - HA or pxrun is already moving the guest, which is what the drain wants.
//   - The lock is orphaned: its migration was interrupted, so nothing will ever remove it. The drain fails.

// orphanedLockChecks is how often in a row a lock must be seen without its task: the task may end between the two reads.
const orphanedLockChecks = 3

// awaitUnlocked waits until the guest is no longer locked, for example by a backup or a snapshot. It never removes the
// lock.
func (e emptying) awaitUnlocked(ctx context.Context, t module.Target, which guest.Guest) error {
	checksWithoutTask := 0
	checkUnlocked := func(ctx context.Context) error {
		ctx = transport.Afresh(ctx)
		site, err := moves.Read(ctx, t, e.w.actor)
		if err != nil {
			return err
		}
		g, exists := site.Guest(which.ID)
		if !exists || g.Lock == "" {
			return nil
		}
		migrating := g.Lock == "migrate" && (g.ByHA() || moves.UnderWay(ctx, t, []guest.Guest{g})[g.ID])
		if migrating { // the HA manager or pxrun is already moving the guest
			return nil
		}
		if looksOrphaned := g.Lock == "migrate" && !mayHaveRunningTask(ctx, t, g); looksOrphaned {
			checksWithoutTask++
		} else {
			checksWithoutTask = 0
		}
		if checksWithoutTask == orphanedLockChecks {
			return module.Fatal(orphanedLockError(ctx, t, g))
		}
		return fmt.Errorf("%s is locked (%s); check: %s config %d; pvenode task list --source active", g, g.Lock, g.Kind.Tool(), g.ID)
	}
	// WaitFor repeats the check until it returns nil or a Fatal error. WhileSeen gives up if the cluster loses the node.
	return members.WhileSeen(ctx, t, nil, e.node, func(ctx context.Context) error {
		return t.WaitFor(ctx, module.Condition{
			Name: fmt.Sprintf("%s is unlocked", which), Check: checkUnlocked, Timeout: max(e.args.Lock, time.Second), Every: 10 * time.Second,
		})
	})
}

// mayHaveRunningTask reports whether a Proxmox VE task is running for a guest. It is also true if a node cannot be
// read.
func mayHaveRunningTask(ctx context.Context, t module.Target, g guest.Guest) bool {
	f := gates.Read(ctx, t, g.Node, gates.ReadOptions{NoCeph: true})
	unreadable := func(s pve.NodeState) bool { return s.Err != nil }
	worksOnGuest := func(task gates.Worker) bool { return task.ID == strconv.Itoa(g.ID) && task.Type != "vncproxy" } // not a console
	return f.WorkersErr != nil || slices.ContainsFunc(f.States, unreadable) || slices.ContainsFunc(f.Workers, worksOnGuest)
}

// orphanedLockError explains the lock left by an interrupted migration. An interruption at the switch-over also leaves
// the VM paused.
func orphanedLockError(ctx context.Context, t module.Target, g guest.Guest) error {
	saw, fix := "", fmt.Sprintf("%s unlock %d", g.Kind.Tool(), g.ID)
	if g.Kind == guest.VM {
		if state, err := moves.QEMUState(ctx, t, g.Node, g.ID); err != nil {
			saw = ", and it may be paused"
		} else if state != "running" {
			saw, fix = ", and QEMU reports the state "+state, fmt.Sprintf("%s; qm resume %d", fix, g.ID)
		}
	}
	return fmt.Errorf("%s is locked (migrate), but no migration is running: the guest's last migration was interrupted%s\n"+
		"  next: check that the guest is not running on another node; then, on %s: %s\n  then: pxrun resume", g, saw, g.Node, fix)
}
