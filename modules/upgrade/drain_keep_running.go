package upgrade

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// An update of corosync or pve-cluster needs a drain because HA could reset the node. With drain = "auto", guests that would have
// to stop for such a drain keep running, if HA has not armed the node's watchdog:
//
//  1. keepsGuests decides that for the simulation, and the drain record lists those guests like the guests of an undrained node.
//  2. Other drains can arm the node. So requireUnarmed reads HA again before the installation, and asks for a second drain.
//  3. The module reboot does not restart a node on which those guests run.

// keepsGuests reports whether the guests of a node may keep running. drainRecord is nil for a node in service.
func (a drainArgs) keepsGuests(host module.RollHost, drainRecord *ledger, run string, state *ha.State) bool {
	changes := forecast.Work(host)
	demand, reboot := sumOfDemands(changes), workOf(host).Reboot
	hasOtherReason := reboot == rolling.Yes || len(demand.DrainWithoutFencing()) > 0 || len(demand.Foreign) > 0 || hasUnknownEffect(changes)
	if a.Mode != drainAuto || hasOtherReason || hasBegunStops(drainRecord) {
		return false
	}
	isUnarmed := state != nil && state.ArmedOn(host.Name) == ""
	if drainRecord.DrainedBy(run) && drainRecord.KeepsGuests() {
		return isUnarmed || len(demand.Fencing) == 0 // the installation may be running, or over
	}
	isKnown := changes.Any() && host.Unknown == "" && !demand.Unsure
	return isUnarmed && isKnown && reboot == rolling.No
}

// hasBegunStops reports whether a drain has decided to stop a guest. That guest may be shutting down right now.
func hasBegunStops(drainRecord *ledger) bool {
	return drainRecord != nil && slices.ContainsFunc(drainRecord.Guests, func(g ledgerGuest) bool {
		return g.Fate == rolling.StopsIt || g.MovesWithoutHA() && g.IsContainer()
	})
}

// requireUnarmed checks, right before an installation, that the guests which the drain has left running are still in no danger.
func requireUnarmed(ctx context.Context, t module.Target, heading string, demand packages.Demand) error {
	host := t.Host().Name
	if refusals := refuseIfDrainNeeded(host, heading, demand.DrainWithoutFencing()); len(refusals) > 0 {
		return refusals
	}
	if len(demand.Fencing) == 0 {
		return nil
	}
	why := "the HA state cannot be read"
	if state, err := members.Read(ctx, t, host, ha.Read); err == nil {
		why = state.ArmedOn(host)
	}
	if why == "" {
		return nil
	}
	// EmptyAgain repeats this check if the second drain finds the node unarmed, and so changes nothing.
	return &module.NeedsDrainError{EmptyAgain: true, Why: why, Cause: module.Refusals{{
		Host: host, Gate: heading, Saw: "guests run on the node, and HA could reset it during the installation: " + why,
		Want: "a node without guests, or without an active HA agent", Look: "ha-manager status",
	}}}
}

// runsKeptGuests reports whether this run's drain has left guests running, because it expected no reboot.
func runsKeptGuests(ctx context.Context, t module.Target) bool {
	if !t.Performing() || module.AsksOnlyForWork(ctx) { // a reboot that is known before the drain stops those guests
		return false
	}
	h, _ := t.Upgrade().LastRoll().Find(t.Host().Name)
	if args, _ := h.Args.(*drainArgs); args == nil || args.Mode != drainAuto || workOf(h).Reboot == rolling.Yes {
		return false
	}
	record, _ := readLedger(ctx, t, h.Name) // without the record, the reboot's gates refuse any running guest
	return record.DrainedBy(t.Run()) && record.KeepsGuests()
}
