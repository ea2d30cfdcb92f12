package scripts

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// This file asks who depends on a guest that a script reboots or rolls back.

// settleWithin is how long a guest's restart waits for a node that is booting or does not answer.
const settleWithin = time.Minute

func (g *scriptGuest) inquiry(about guest.Guest) gates.Inquiry {
	q := gates.AboutGuest(g.c.site, g.c.connect, g.c.wanted.Name, about)
	q.Policy = g.c.policy()
	return q
}

// asksDependents is false for a guest that serves nobody because it is stopped, and for a module that asks by itself.
func (g *scriptGuest) asksDependents(d guest.Detail) bool { return d.Running() && !g.withoutScript }

// refuseDependents is for the plan of a restart. Clients that the script has shut down before do not count.
func (g *scriptGuest) refuseDependents(ctx context.Context, task restartTask, d guest.Detail) error {
	if !g.asksDependents(d) || g.c.preview == nil {
		return nil
	}
	q := g.inquiry(d.Guest)
	if g.c.target != nil {
		q.Readings = gates.SharedReadings(g.c.target)
	}
	q.WillBeOff = func(client guest.Guest) bool {
		planned, err := (&scriptGuest{c: g.c, id: client.ID, fields: told(client)}).read(ctx)
		return err == nil && planned.Node == client.Node && !planned.Running()
	}
	return g.refusalOf(q.Look(ctx), task, d)
}

// awaitDependents is for the moment before a restart.
func (g *scriptGuest) awaitDependents(ctx context.Context, a actor, task restartTask, d guest.Detail) error {
	if !g.asksDependents(d) {
		return nil
	}
	backupWait := gates.LeastBackupWait
	if g.c.target != nil {
		backupWait = gates.BackupWait(g.c.target)
	}
	left, _, err := g.inquiry(d.Guest).Await(ctx, a, settleWithin, backupWait)
	if err == nil {
		err = g.refusalOf(left, task, d)
	}
	if err != nil {
		return module.Untouched(err)
	}
	return nil
}

func (g *scriptGuest) refusalOf(objections gates.Objections, task restartTask, d guest.Detail) error {
	if refusals := objections.Refusals(g.c.target, d.Node, task.name+" of "+d.String()); len(refusals) > 0 {
		return refusals
	}
	return nil
}
