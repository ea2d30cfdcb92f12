package cluster

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/sshkey"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// offWithin bounds a shutdown, and HA's recovery after it.
const offWithin = 15 * time.Minute

// planStop leaves the node off and without guests. What runs on a living node is for drain.
func (r *replacing) planStop(ctx context.Context, t module.Target) ([]module.Change, error) {
	site, err := r.guestsOn(ctx, t, r.from)
	if err != nil {
		return nil, err
	}
	running := r.online(r.node)
	data := copies{removal: r.removal, t: t, site: site}
	retired := r.given.Permanent && !r.listed
	var refusals module.Refusals
	if running {
		moves.AskNodes(ctx, t, site, r.conf.Names())
		for _, link := range r.self.Interfaces { // it may serve a storage at any of its addresses
			for _, a := range link.Addrs {
				data.own = append(data.own, a.Addr().String())
			}
		}
		data.warnOfLiving(ctx)
		refusals = r.stranded(ctx, data)
		if !t.Performing() { // The run asks right before the power-off.
			refusals = append(refusals, gates.AboutHost(t, r.node).Look(ctx).Refusals(t, r.node, r.gateName())...)
		}
	} else if !r.record.PoweredOff && !retired {
		data.warnOfDead(ctx)
	}
	var before, after []module.Change // the power goes between them
	var byHA []string
	for _, g := range site.Guests {
		switch runs, _ := site.Runs(g); {
		case g.Node != r.node, running && runs && t.Block() != nil && t.Block().Planning:
		case running && runs:
			refusals = append(refusals, r.refuse(g.String()+" still runs on the node", "a drained node", "qm list; pct list", "migrate or shut down the guest")...)
		case slices.Contains(r.given.Abandon, g.ID) && !g.ByHA():
			after = append(after, r.keepConfig(g))
		case running:
			c, refused := r.migrateStopped(site, g)
			before, refusals = append(before, c), append(refusals, refused...)
		case g.ByHA():
			byHA, refusals = append(byHA, g.String()), append(refusals, r.unrecoverable(ctx, data, g)...)
		default:
			c, refused := r.moveConfig(ctx, data, g)
			after, refusals = append(after, c), append(refusals, refused...)
		}
	}
	if len(refusals) > 0 {
		return nil, refusals
	}
	if r.record.Format == 0 && !retired {
		before = append(before, r.begin(ctx, t))
	}
	if off, due := r.powerOff(ctx, t, running); due {
		before = append(before, off)
	}
	if len(byHA) > 0 {
		before = append(before, r.awaitHA(byHA))
	}
	return append(before, after...), nil
}

func (v *removal) guestsOn(ctx context.Context, t module.Target, from string) (*guest.Site, error) {
	site, err := members.Read(ctx, t, from, guest.Read)
	if err != nil {
		return nil, err
	}
	if why := site.Missing("configs", "storages", "members", "ha resources", "replication"); why != "" {
		return nil, module.Refusals{{
			Host: v.args.Node, Gate: "remove " + v.args.Node, Saw: why, Want: "readable configurations of the node's guests",
			Look: "timeout 5 ls /etc/pve/nodes/" + v.args.Node, Fix: "find out why " + from + " does not respond",
		}}
	}
	moves.AskPlugins(ctx, t, site)
	return site, nil
}

// begin records by which keys the old machine is known.
func (r *replacing) begin(ctx context.Context, t module.Target) module.Change {
	old := sshkey.Fingerprints(r.self.HostKeys)
	if len(old) == 0 {
		if key, err := r.shownKey(ctx, t); err != nil || !key.Trusted || !r.reinstalled(ctx, t, key) {
			old = key.Known
		}
	}
	return r.noting("begin", "record the host keys of the old "+r.node, func(rec *replaceRecord) { rec.OldKeys = old })
}

// powerOff is the change after which the old machine is silent, and whether it is due.
func (r *replacing) powerOff(ctx context.Context, t module.Target, running bool) (module.Change, bool) {
	if !running && (!r.listed || !r.record.PoweredOff || r.isOff(ctx, t) == nil) {
		return module.Change{}, false
	}
	return module.Change{
		ID: r.node + "/power-off", Host: r.node, Action: module.Run, Risk: module.RiskDisruptive, Summary: "power " + r.node + " off",
		Undoes: []string{module.EverythingOn(r.node)},
		Apply: func(ctx context.Context, t module.Target) error {
			if running {
				if err := r.mayPowerOff(ctx, t); err != nil {
					return module.Untouched(err)
				}
				if err := r.note(ctx, t, func(rec *replaceRecord) { rec.PoweredOff = true }); err != nil {
					return err
				}
				_, err := act(ctx, t, r.node, transport.Command{Argv: []string{"systemctl", "poweroff"}, Mutates: true})
				if _, lost := errors.AsType[*transport.LostError](err); err != nil && !lost {
					return err
				}
			}
			return t.WaitFor(ctx, module.Condition{Name: r.node + " is powered off", Timeout: offWithin, Every: 5 * time.Second, Check: func(ctx context.Context) error {
				r.removal = viewRemoval(r.args, r.cluster, remaining(ctx, t, r.node))
				r.byInventory(t)
				return r.isOff(ctx, t)
			}})
		},
	}, true
}

// mayPowerOff reads the cluster anew: hours of migrations may have passed since the gates of drain.
func (r *replacing) mayPowerOff(ctx context.Context, t module.Target) error {
	dependents, _, err := gates.AboutHost(t, r.node).Await(ctx, t, 0, gates.BackupWait(t))
	if err != nil {
		return err
	}
	if refusals := dependents.Refusals(t, r.node, r.gateName()); len(refusals) > 0 {
		return refusals
	}
	now, err := survey(ctx, t, r.given)
	if err != nil {
		return err
	}
	if !now.leaving || !now.online(r.node) {
		return errors.New(r.node + " has changed since the plan: resume the run")
	}
	if err := now.checkRunning(); err != nil {
		return err
	}
	for _, g := range now.guests() {
		if !slices.ContainsFunc(r.given.Abandon, func(id int) bool { return strconv.Itoa(id) == g.ID }) {
			return r.refuse("guest "+g.ID+" is now on the node", "a node without guests", "qm list; pct list", "resume the run to migrate the guest")
		}
	}
	if v := gates.CephBears(ctx, t, now.from, r.node); !v.OK {
		return r.refuse(v.Saw, v.Want, v.Look, v.Fix)
	}
	clients := gates.Options{GoesDown: true, NoCeph: true, Only: []string{infra.Check}, Policy: accept.PolicyOf(t)}
	if refusals := gates.Look(ctx, t, r.node, clients).Refusals(r.gateName()); len(refusals) > 0 {
		return refusals
	}
	return nil
}

func (r *replacing) isOff(ctx context.Context, t module.Target) error {
	if r.conf == nil || r.online(r.node) {
		return errors.New("the other nodes still report the node as online")
	}
	alive, err := r.signsOfLife(ctx, t)
	if alive != nil {
		return errors.New(alive.Saw)
	}
	return err
}
