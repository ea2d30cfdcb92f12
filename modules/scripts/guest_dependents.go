package scripts

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// This file asks who depends on a guest that a script shuts down, reboots or rolls back.

// settleWithin is how long a guest's stop waits for a node that is booting or does not answer.
const settleWithin = time.Minute

func (g *scriptGuest) inquiry(about guest.Guest) gates.Inquiry {
	q := gates.AboutGuest(g.c.site, g.c.connect, g.c.wanted.Name, about)
	q.Policy = g.c.policy()
	q.IgnoresInstallations = g.withoutScript // Patching follows the installation itself, and may roll back one that hangs.
	return q
}

// stopOf is nil for a guest that serves nobody because it is stopped, and for a module that asks by itself.
func (g *scriptGuest) stopOf(verb string, op guest.Operation, d guest.Detail) *gates.Stop {
	if !d.Running() || g.withoutScript {
		return nil
	}
	_, rollsBack := op.(guest.Rollback)
	return &gates.Stop{Guest: d.Guest, Verb: verb + " of", StaysOff: !op.Predict(d).Running(), Discards: rollsBack}
}

// awaitStop is for the moment before a stop. A script need not have a run, so it cannot use stop.Await.
func (g *scriptGuest) awaitStop(ctx context.Context, a actor, stop *gates.Stop) error {
	if stop == nil {
		return nil
	}
	backupWait := gates.LeastBackupWait
	if g.c.target != nil {
		backupWait = gates.BackupWait(g.c.target)
	}
	q := g.inquiry(stop.Guest)
	q.IgnoresInstallations = stop.Discards
	left, _, err := q.Await(ctx, a, settleWithin, backupWait)
	if err != nil {
		return module.Untouched(err)
	}
	if refusals := left.Refusals(g.c.target, stop.Guest.Node, stop.Verb+" "+stop.Guest.String()); len(refusals) > 0 {
		return module.Untouched(refusals)
	}
	return nil
}
