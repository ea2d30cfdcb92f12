package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// Proxmox VE locks a guest during a task (a gates.Worker) such as a backup, and a drain waits for that lock. An
// interrupted task leaves a stale lock behind, for which the drain would wait in vain. This file refuses such locks
// already in the plan, unless the user has accepted the problem. In doubt, a lock does not count as stale.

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
