package cluster

import (
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/handback"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// The new machine has no replicas, and a container is down while its migration copies its disks. HA takes a node that joins for
// online for one round, in spite of maintenance mode, and sends its guests home (pve-ha-manager, NodeStatus.pm, update).
// So HA is made to forget the home of replicated containers, and pxrun sends them there after their first sync.

// planHolding returns the record's list of such containers, and the changes for those whose home HA still knows.
func (r *replacing) planHolding() (held []string, changes []module.Change) {
	held = slices.Clone(r.record.Held)
	for _, g := range r.allGuests {
		sid := g.SID()
		_, replicated := g.JobTo(r.node)
		switch recorded := slices.Contains(held, sid); {
		case recorded && g.Managed.State == "ignored": // An earlier attempt was cut off.
		case g.Kind != guest.CT || !replicated || g.Managed.State != "started" || g.Managed.Service.MaintenanceNode != r.node:
			continue
		case !recorded:
			held = append(held, sid)
		}
		summary := "keep " + g.String() + " on " + g.Node + " until the new machine has its replica"
		c := r.command("hold/"+sid, summary)
		c.Apply = func(ctx context.Context, t module.Target) error {
			run := func(ctx context.Context, command transport.Command) error {
				command.Timeout = removeTimeout
				_, err := members.Run(ctx, t, r.from, summary, command)
				return err
			}
			if err := run(ctx, handback.Suspend(g)); err != nil { // Its mark lets status and release find the guest after a kill.
				return err
			}
			err := r.awaitManager(ctx, t, "HA has dropped "+sid, func(m *ha.Manager) bool { return m.Services[sid].Node == "" })
			return errors.Join(err, run(context.WithoutCancel(ctx), handback.Command(g, "started")))
		}
		changes = append(changes, c)
	}
	return held, changes
}

// syncReplicas precedes each step that lets HA send guests to the new machine.
func (r *replacing) syncReplicas(ctx context.Context, t module.Target) error {
	site, err := r.guestsOn(ctx, t, r.from)
	if err != nil {
		return err
	}
	for _, g := range site.Guests {
		if job, _ := g.JobTo(r.node); g.ByHA() && g.Node != r.node && !job.Disabled {
			if err := moves.SyncReplica(ctx, t, site, g, r.node, moves.FirstSyncLimit); err != nil {
				return err
			}
		}
	}
	return nil
}

// returnHeld does what HA would have done at the end of maintenance mode.
func (r *replacing) returnHeld(ctx context.Context, t module.Target) error {
	for _, sid := range r.record.Held {
		var runsElsewhere bool
		err := r.awaitManager(ctx, t, "HA uses "+r.node, func(m *ha.Manager) bool {
			runsElsewhere = m.Services[sid].State == "started" && m.Services[sid].Node != r.node
			return m.Nodes[r.node] == "online"
		})
		if err == nil && runsElsewhere {
			err = r.command("", "return "+sid, "ha-manager", "relocate", sid, r.node).Apply(ctx, t)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
