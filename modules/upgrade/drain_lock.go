package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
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
//
// The plan already refuses the stale lock of an interrupted task, unless the user accepts it. In doubt, a lock is not stale.

// orphanedLockChecks is how often in a row a lock must be seen without its task: the task may end between the two reads.
const orphanedLockChecks = 3

// lockWait returns how long to wait for a lock. Without lock_timeout, a run that has no window, or is close to the end of
// its window, waits for 30 minutes.
func (a drainArgs) lockWait(t module.Target) time.Duration {
	if a.Lock != nil {
		return *a.Lock
	}
	return gates.BackupWait(t)
}

// backupWait returns how long to wait for a backup job: as long as for its locks, but not in a plan.
func (a drainArgs) backupWait(t module.Target) time.Duration {
	if !t.Performing() {
		return 0
	}
	return a.lockWait(t)
}

// awaitUnlocked waits until the guest is no longer locked, for example by a backup or a snapshot. It removes only the
// lock of pxrun's own failed migration.
func (e emptying) awaitUnlocked(ctx context.Context, t module.Target, which guest.Guest) error {
	checksWithoutTask := 0
	checkUnlocked := func(ctx context.Context) error {
		ctx = transport.Afresh(ctx)
		site, err := moves.Read(ctx, t, e.w.actor)
		if err != nil {
			return err
		}
		isInBackup := func(g guest.Guest) bool {
			return g.Node == e.node && g.Lock == "backup" && !e.w.hasStaleLock(ctx, t, g)
		}
		g, exists := site.Guest(which.ID)
		if g.Lock == "" && e.awaitsBackups {
			g, exists = lists.Find(site.Guests, isInBackup)
		}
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
		if checksWithoutTask == orphanedLockChecks && !unlockOwn(ctx, t, g) {
			return module.Fatal(orphanedLockError(ctx, t, g))
		}
		return fmt.Errorf("%s is locked (%s); check: %s config %d; pvenode task list --source active", g, g.Lock, g.Kind.Tool(), g.ID)
	}
	// WaitFor repeats the check until it returns nil or a Fatal error. WhileSeen gives up if the cluster loses the node.
	return members.WhileSeen(ctx, t, nil, e.node, func(ctx context.Context) error {
		return t.WaitFor(ctx, module.Condition{
			Name: fmt.Sprintf("%s is unlocked", which), Check: checkUnlocked,
			Timeout: max(e.args.lockWait(t), time.Second), Every: 10 * time.Second,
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
		"  next: check that the guest is not running on another node; then, on %s: %s", g, saw, g.Node, fix)
}

// lockedGuests returns the IDs of the guests whose locks the drains of the simulated run p would wait for.
func lockedGuests(p rolling.Proof) (ids []int) {
	for _, step := range p.Steps() {
		for _, g := range step.Guests {
			// A deferred guest is shut down only if its node reboots.
			untouched := g.Fate == rolling.Stays || (g.Deferred && step.Reboot == rolling.No)
			if g.Locked != "" && !untouched {
				ids = lists.AppendNew(ids, g.ID)
			}
		}
	}
	return ids
}

// refuseStaleLocks refuses the given guests if no task will remove their locks. It skips nodes that already have a
// drain record, where the lock may come from that drain's own migration.
func (w *world) refuseStaleLocks(ctx context.Context, t module.Target, ids []int) (refusals module.Refusals) {
	for _, id := range ids {
		g, _ := w.Guest(id)
		if drained := w.ledgers[g.Node] != nil; drained || !w.hasStaleLock(ctx, t, g) {
			continue
		}
		p := checks.Problem{Check: "locked", Subject: problemSubject(g)}
		refusals = append(refusals, accept.RefuseProblem(t, accept.PolicyOf(t), p, &module.Refusal{
			Host: g.Node, Gate: gateTitles[rolling.GuestGate],
			Saw:  fmt.Sprintf("%s is locked (%s), and no task is running for it", g, g.Lock),
			Want: "no lock, or a task that will remove the lock",
			Look: fmt.Sprintf("pvenode task list --vmid %d", g.ID),
			Fix:  fmt.Sprintf("check the result of the guest's last task; then, on %s: %s unlock %d", g.Node, g.Kind.Tool(), g.ID),
		})...)
	}
	return refusals
}

// hasStaleLock reports whether a guest is certainly locked without a running task. It reads the lock again, because
// the task may have ended after the first read.
func (w *world) hasStaleLock(ctx context.Context, t module.Target, g guest.Guest) bool {
	ctx = transport.Afresh(ctx)
	f := gates.Read(ctx, t, g.Node, gates.ReadOptions{NoCeph: true, NoGuests: true})
	mayHold := func(task gates.Worker) bool { return mayHoldLock(task, g.ID) }
	if f.WorkersErr != nil || slices.ContainsFunc(f.Workers, mayHold) {
		return false
	}
	site, err := moves.Read(ctx, t, w.actor)
	if err != nil {
		return false
	}
	now, _ := site.Guest(g.ID)
	return now.Node == g.Node && now.Lock == g.Lock
}

// mayHoldLock reports whether a task may have locked a guest. A task's ID can have more than the guest's ID, as in "vm:100".
func mayHoldLock(task gates.Worker, guestID int) bool {
	numbers := strings.FieldsFunc(task.ID, func(r rune) bool { return !unicode.IsDigit(r) })
	concerns := task.ID == "" || slices.Contains(numbers, strconv.Itoa(guestID)) // a job for several guests names none
	return concerns && !task.Harmless()
}
