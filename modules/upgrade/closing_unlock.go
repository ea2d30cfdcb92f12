package upgrade

import (
	"context"
	"strconv"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/verdict"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// unlockRunning removes the locks that failed migrations of pxrun have left on guests that still run. Such a lock prevents
// backups and the next drain.
func (c closing) unlockRunning(ctx context.Context, f guestStates) (unlocked bool) {
	locked := lists.Filter(f.verdicts, func(v verdict.Verdict) bool { return v.Cause == "" && v.OwnLock })
	if len(locked) == 0 {
		return false
	}
	s, err := c.newStarter(ctx, f)
	if err != nil { // The drain of the guest's node tries again.
		return false
	}
	for _, v := range locked {
		g, _ := s.Guest(v.Guest.ID)
		if g.Lock == "migrate" && g.Node == v.Guest.Node && s.mayRunElsewhere(v) == nil && !mayHaveRunningTask(ctx, c.t, g) && unlock(ctx, c.t, g, "") == nil {
			c.t.Warn(g.Node, g.String()+" was still locked by its failed migration. It runs only on "+g.Node+", so pxrun has removed the lock")
			unlocked = true
		}
	}
	return unlocked
}

// rejoinTargets starts the cluster services of a node that has left the cluster while the drain's guests arrived there. Without
// quorum, these guests can neither be unlocked nor started. It reports whether a node has rejoined.
func (c closing) rejoinTargets(ctx context.Context, f guestStates) (rejoined bool) {
	var nodes []string
	for _, v := range f.verdicts {
		if v.Difference && v.Found.Moves && v.Guest.Lock == "migrate" && v.Guest.Node != c.returning && !v.Guest.ByHA() {
			nodes = lists.AppendNew(nodes, v.Guest.Node)
		}
	}
	if len(nodes) == 0 {
		return false
	}
	w, err := readClusterWithRecords(ctx, c.t, "", nil)
	if err != nil { // The verdict reports the guests.
		return false
	}
	for _, rejoin := range w.planRejoins(ctx, c.t, nodes) {
		c.t.Warn("", "guests are locked on a node that has left the cluster, so pxrun will "+rejoin.Summary)
		rejoined = rejoin.Apply(ctx, c.t) == nil || rejoined
	}
	return rejoined
}

// unlockOwn is the closing step for a running guest whose lock holds up a drain.
func unlockOwn(ctx context.Context, t module.Target, g guest.Guest) bool {
	c := newClosing(t)
	c.hurried, c.mayStart = true, func(verdict.Verdict) bool { return false }
	c.selects = func(id int, _ asfound.Guest) bool { return id == g.ID }
	f, err := c.run(ctx)
	return err == nil && f.unlocked
}

// unlock removes the lock of a failed migration, in the first possible way:
//
//  1. With qm or pct on the guest's node. These tools may be what the update has broken.
//  2. With the tools of the node reassignTo, to which it moves the configuration. "" omits this way.
//  3. By deleting the lock's line from the configuration.
func unlock(ctx context.Context, t module.Target, g guest.Guest, reassignTo string) error {
	switch {
	case g.Lock != "migrate", unlockGuest(ctx, t, g) == nil:
		return nil
	case reassignTo != "":
		return reassignGuest(ctx, t, g, reassignTo)
	}
	return moves.DeleteLock(ctx, t, g)
}

func unlockGuest(ctx context.Context, t module.Target, g guest.Guest) error {
	return runOn(ctx, t, g.Node, "unlock "+g.String(), transport.Command{
		Argv: []string{g.Kind.Tool(), "unlock", strconv.Itoa(g.ID)}, Mutates: true, Timeout: askTimeout,
	})
}

// reassignScript moves the configuration $1 to $2, as a migration does. The lock keeps the guest from starting meanwhile.
const reassignScript = `grep -q '^lock: migrate' "$1" && mv "$1" "$2"`

// reassignGuest gives a locked, stopped guest to another node, without using the tools of its present node.
func reassignGuest(ctx context.Context, t module.Target, g guest.Guest, to string) error {
	err := runOn(ctx, t, to, "move the configuration of "+g.String(), transport.Command{
		Script: reassignScript, Argv: []string{guest.ConfigFile(g.Node, g), guest.ConfigFile(to, g)}, Mutates: true, Timeout: askTimeout,
	})
	if err != nil {
		return err
	}
	g.Node = to
	return unlockGuest(ctx, t, g)
}
