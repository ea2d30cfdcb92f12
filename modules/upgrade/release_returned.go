package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// When a node (f.node) returns to service, its guests migrate back, and some may arrive stopped. This file decides which
// of them get a "rescue" (release_rescue.go), which starts a guest again on the node where it last ran. Only a guest
// that has migrated back has such a node, and it is rescued only after pxrun or HA has failed to start it here.

// startOrRescue starts a guest where it is. If the guest has just migrated back, it removes the lock of that migration
// first, and rescues a guest that does not start.
func (f filling) startOrRescue(ctx context.Context, t module.Target, g guest.Guest, onLocked func()) error {
	last := f.returnedFrom(g)
	if migratedBack := last != ""; !migratedBack {
		return startAgain(ctx, t, g, f.args.Start, onLocked)
	}
	if g.Lock == "backup" {
		g.Lock = "" // the lock stays in place, and the start waits for its backup
	}
	if g.Lock != "" { // removing it is safe only if the migration has ended, and neither node runs the guest
		if !isStoppedOn(f.w.Site, g, f.node, last) {
			return fmt.Errorf("%s is locked (%s), and may still run on %s", g, g.Lock, last)
		}
		if err := f.refuseBusyGuest(ctx, t, g, last); err != nil {
			return err
		}
	}
	err := unlockGuest(ctx, t, g)
	if err == nil {
		err = startAgain(ctx, t, g, f.args.Start, onLocked)
	}
	if err != nil {
		return f.rescue(ctx, t, g, last, err)
	}
	return nil
}

// rescueHAGuests rescues the guests that have returned to the node, and that the HA manager has stopped trying to start.
func (f filling) rescueHAGuests(ctx context.Context, t module.Target, dead []deadGuest) error {
	var errs []error
	for _, d := range dead {
		last := f.returnedFrom(d.guest)
		haGaveUp, migratedBack := d.lasting, last != ""
		mayStayDown := slices.Contains(f.args.MayStop, strconv.Itoa(d.guest.ID))
		if haGaveUp && migratedBack && !mayStayDown {
			errs = append(errs, f.rescue(ctx, t, d.guest, last, errors.New(d.saw)))
		}
	}
	return errors.Join(errs...)
}

// returnedFrom is the node from which a guest has migrated back to the released node, or "".
func (f filling) returnedFrom(g guest.Guest) string {
	if g.Node != f.node {
		return ""
	}
	if before, _ := f.guest(g.SID()); before.Node != f.node { // where it was when this task was planned
		return before.Node
	}
	recorded, _ := f.l.Find(g.SID()) // it was already back then, so ask the drain record
	return recorded.To               // where the drain had sent it
}
