package scripts

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/provision"
)

// refuseRestart asks the guest's node about what its config does not tell.
func (g *scriptGuest) refuseRestart(ctx context.Context, task restartTask, d guest.Detail) error {
	actual, err := g.locate(ctx)
	if err != nil || actual.Node != d.Node { // a preview has moved it, so that no node can be asked yet
		return err
	}
	switch op := task.Cycle.(type) {
	case guest.Rollback:
		err = g.refuseDisks(ctx, op, d)
	case guest.Reboot:
		if d.Kind == guest.VM {
			err = g.refusePaused(ctx, op, d)
		}
	}
	after := task.Predict(d)
	if err != nil || !after.Running() || task.unchecked || g.c.target == nil {
		return err
	}
	err = provision.CheckStart(ctx, g.c.target, g.id, after.Options)
	refusals, _ := errors.AsType[module.Refusals](err)
	for _, r := range refusals {
		r.Gate = task.name + " of " + d.String()
		module.Offer(r, permit.Text(`allow = {"cannot_start"}`))
		if g.withoutScript {
			module.Offer(r, permit.Permission{})
		}
	}
	return err
}

func (g *scriptGuest) refusePaused(ctx context.Context, op guest.Reboot, d guest.Detail) error {
	answer, err := g.c.API(ctx, fmt.Sprintf("/nodes/%s/qemu/%d/status/current", d.Node, d.ID), nil)
	if err != nil {
		return err
	}
	fields, _ := answer.(map[string]any)
	state, _ := fields["qmpstatus"].(string)
	return op.RefusePaused(d, state)
}

func (g *scriptGuest) refuseDisks(ctx context.Context, op guest.Rollback, d guest.Detail) error {
	site, err := g.c.ask(ctx, d.Node)
	if err != nil {
		return err
	}
	for _, disk := range d.DisksOf(op.Name) {
		at, _ := config.FindSection(site.Storages, disk.Storage)
		if err := op.RefuseDisk(d, disk, at); err != nil {
			return err
		}
		if at.Type != "zfspool" {
			continue
		}
		// Its status does not matter: Proxmox VE asks the same before it stops the guest.
		list := []string{"zfs", "list", "-H", "-t", "snapshot", "-o", "name", "-s", "creation", at.Values["pool"] + "/" + disk.Name()}
		r, err := runOn(ctx, g.c.connect, d.Node, transport.Command{Argv: list})
		if err != nil {
			return err
		}
		if err := op.RefuseForeign(d, disk, strings.Split(r.Out(), "\n")); err != nil {
			return err
		}
	}
	return nil
}
