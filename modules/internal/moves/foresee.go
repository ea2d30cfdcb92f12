package moves

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// Edit is a change of what the HA manager is told.
type Edit struct {
	Before, After *ha.State
	Nodes         []string
	// Own are guests whose moves belong to the change even if they were due before it.
	Own []string
	// Timeout is how long the manager may be idle while a move is due.
	Timeout time.Duration
	// First is where an edit of several changes begins.
	First *module.Change
}

// hopeless are the reasons for which a migration fails however often the HA manager tries it.
var hopeless = []guest.Code{
	guest.LocalMedium, guest.LocalPath, guest.MappingMissing, guest.StorageMissing, guest.StorageContent,
	guest.StorageKind, guest.HasSnapshot, guest.HasClones, guest.BridgeMissing,
}

// Foresee adds the moves that an edit causes to its change: to the impact, and as a wait to Apply. Unless the change has
// an Intent, they become that. It refuses a move that is sure to fail, since the manager would repeat it without end.
// A container's replica is synced before the edit, and the container's gates are asked.
func (e Edit) Foresee(ctx context.Context, t module.Target, c *module.Change) error {
	manager := rolling.Manager{Nodes: e.Nodes, RebalanceOnStart: true} // whether anything can move is known without a read
	if len(manager.Settle(e.After)) == 0 && !e.starts() {
		return nil
	}
	site, err := e.read(ctx, t, c.Host, &manager)
	if err != nil {
		return err
	}
	due, others := manager.Settle(e.Before), map[string]bool{}
	for _, r := range due {
		others[r.Guest.SID()] = true
	}
	moves := slices.DeleteFunc(manager.Settle(e.After), func(r rolling.Relocation) bool {
		same := func(o rolling.Relocation) bool { return o.Guest.ID == r.Guest.ID && o.To == r.To }
		return !slices.Contains(e.Own, r.Guest.SID()) && slices.ContainsFunc(due, same)
	})
	if len(moves) == 0 {
		return nil
	}
	wait := &settling{host: c.Host, manager: manager, others: others, timeout: e.Timeout}
	first := cmp.Or(e.First, c)
	var restarts []sitegate.Guest
	for _, r := range moves {
		wait.moves = append(wait.moves, r.Guest.SID())
		if err := note(t, site, r, c); err != nil {
			return err
		}
		if g, _ := site.Guest(r.Guest.ID); r.Way == guest.Restart {
			if !others[r.Guest.SID()] { // No gate can hold a move that is due already.
				restarts = append(restarts, Gated(g))
				if err := guardRestart(ctx, t, g, first); err != nil {
					return err
				}
			}
			first.Apply = members.InOrder(func(ctx context.Context, t module.Target) error {
				return module.Untouched(SyncReplica(ctx, t, site, g, r.To, FirstSyncLimit))
			}, first.Apply)
		}
		delete(others, r.Guest.SID())
	}
	forecast.Add(c, moves)
	if e.After.Manager != nil && e.After.Manager.Disarmed != "" {
		c.Impact.Warnings = append(c.Impact.Warnings, "HA is disarmed: the guests migrate when HA is armed again")
		return nil
	}
	c.Apply = members.InOrder(c.Apply, wait.await)
	return sitegate.GuardRestart(ctx, t, first, c, restarts...)
}

// guardRestart asks about a container that restarts for its move. One that an earlier task creates is not known yet.
func guardRestart(ctx context.Context, t module.Target, g guest.Guest, c *module.Change) error {
	if g.ID == 0 {
		return nil
	}
	return gates.Stop{Guest: g, Verb: "restart"}.Guard(ctx, t, c)
}

// starts reports whether the edit starts a guest, which a scheduler may then place anew.
func (e Edit) starts() bool {
	return slices.ContainsFunc(e.After.Guests, func(g ha.Guest) bool {
		if g.Running != "stopped" {
			return false
		}
		r, _ := e.After.Resource(g.SID)
		return r.State == "started"
	})
}

// read completes the manager's settings. The site is empty if there is no cluster yet, or if nothing moves.
func (e Edit) read(ctx context.Context, t module.Target, host string, manager *rolling.Manager) (*guest.Site, error) {
	if manager.RebalanceOnStart = false; e.Before.From == "" {
		return &guest.Site{}, nil
	}
	options, err := members.Read(ctx, t, host, pve.ReadDatacenter)
	if err != nil {
		return nil, err
	}
	for _, diffs := range forecast.Each[[]pve.DatacenterDiff](forecast.Of(t)) {
		for _, d := range diffs {
			options[d.Option] = d.Want
		}
	}
	crs := config.ParseProperties(options["crs"], "ha")
	manager.Scheduler, manager.RebalanceOnStart = crs["ha"], config.Bool(crs["ha-rebalance-on-start"])
	if !manager.RebalanceOnStart && len(manager.Settle(e.After)) == 0 {
		return &guest.Site{}, nil
	}
	site, err := Again(ctx, t, host, e.Nodes...)
	if err == nil && site.Nodes[host] != nil {
		manager.Version = site.Nodes[host].HAManager
		site.ReadMachines(ctx, t.Conn, e.Nodes)
	}
	return site, err
}

// mayRemove reports whether earlier tasks may remove an obstacle to a move without changing the guest's devices.
func mayRemove(earlier forecast.Earlier, obstacle guest.Code) bool {
	effects := forecast.Opaque | forecast.CallsAPI | forecast.Files | forecast.Storages | forecast.Drains | forecast.Joins
	switch obstacle {
	case guest.HasSnapshot: // the removal of a snapshot has no effect of its own
		return earlier.Any()
	case guest.BridgeMissing:
		effects |= forecast.Rewires | forecast.AppliesSDN | forecast.Reboots | forecast.Services
	default:
		effects |= forecast.Maps | forecast.Ceph | forecast.Mounts
	}
	return earlier.May(effects) || earlier.Some(func(c forecast.Change) bool { return c.Path() != forecast.Path{} })
}

// note adds one move to a change.
func note(t module.Target, site *guest.Site, r rolling.Relocation, c *module.Change) error {
	g, there := site.Guest(r.Guest.ID)
	if !there {
		g = r.Guest
	}
	how := map[guest.Way]string{guest.Live: "live", guest.Restart: "with a restart", guest.Offline: "before it starts"}[r.Way]
	text := fmt.Sprintf("the HA manager migrates %s from %s to %s, %s", g, r.Guest.Node, r.To, how)
	c.Impact.Moves, c.Impact.Warnings = c.Impact.Moves+1, append(c.Impact.Warnings, text)
	c.Impact.Migrations = append(c.Impact.Migrations, module.Moved{Guest: g.String(), From: r.Guest.Node, To: r.To})
	if r.Way == guest.Restart {
		c.Risk, c.Impact.Stops = module.RiskDisruptive, append(c.Impact.Stops, module.Stop{Guest: g.String()})
	}
	if !there {
		return nil
	}
	g.Managed = guest.Managed{} // the manager's own state is no obstacle to it
	passthrough := r.Way == guest.Live && len(g.Devices) > 0
	for _, why := range guest.CanMove(site, g, r.To, guest.Options{LocalDisks: true, Restart: true, Mine: true}).Reasons {
		device := passthrough && why.Code == guest.LocalDevice
		fails := device || slices.Contains(hopeless, why.Code)
		mayPass := forecast.Of(t).MayFree(g.ID) || mayRemove(forecast.Of(t), why.Code)
		if fails && !mayPass && !t.Situation().Comparing {
			return &module.Refusal{
				Gate: c.Summary, Saw: fmt.Sprintf("the HA manager would repeatedly fail to migrate %s to %s: %s", g, r.To, why.Saw),
				Want: why.Want, Look: why.Look, Fix: "fix the cause, or choose nodes that let the guest stay on " + g.Node,
			}
		}
		c.Impact.Warnings = append(c.Impact.Warnings, fmt.Sprintf("the migration of %s to %s may fail: %s", g, r.To, why.Saw))
	}
	return nil
}

// NoteRebalancing adds to a change of the datacenter's option crs that the HA manager may move guests for it. Nothing
// tells which or when: that follows the load (pve-ha-manager 5.2.0, Manager.pm, load_balance).
func NoteRebalancing(ctx context.Context, t module.Target, before, after string, c *module.Change) error {
	was, crs := config.ParseProperties(before, "ha"), config.ParseProperties(after, "ha")
	delete(was, "ha-rebalance-on-start")
	delete(crs, "ha-rebalance-on-start")
	if maps.Equal(was, crs) || !config.Bool(crs["ha-auto-rebalance"]) || crs["ha"] != "static" && crs["ha"] != "dynamic" {
		return nil
	}
	state, err := ReadHA(ctx, t, c.Host)
	if err != nil {
		return err
	}
	var names []string
	for _, r := range state.Resources {
		if g, there := state.Guest(r.SID); there && r.State == "started" && !r.NoRebalance {
			names = append(names, guest.Named(g).String())
		}
	}
	text := "from now on the HA manager migrates guests to balance the load; containers restart when they migrate"
	c.Impact.Outages = append(c.Impact.Outages, strings.TrimSuffix(text+": "+strings.Join(names, ", "), ": "))
	return nil
}
