package upgrade

import (
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/power"
)

// Before a whole cluster shuts down (power_off.go), pxrun writes the shutdown record to the reachable nodes (s.up). The
// runbook cluster_start restores what it lists: the guests that ran, and the settings that the stop has changed.
// This file builds the record and changes those settings. They keep guests from starting at boot, before their storage
// is ready, and keep Ceph from moving data while nodes are off.

// wasRunning reports whether a guest counts as running, so that cluster_start must start it. If a node has just
// failed, the cluster keeps the status of its guests for some minutes.
func (s *clusterStop) wasRunning(g guest.Guest) bool {
	ranOnFailedNode := slices.Contains(s.unreachableNodes, g.Node) && g.Status == "running"
	return (s.runs(g) && !onlyForBackup(g)) || ranOnFailedNode
}

// onlyForBackup reports whether a VM is stopped, and has a process because a backup reads its disks.
func onlyForBackup(g guest.Guest) bool { return g.Lock == "backup" && g.Status == "prelaunch" }

// mustStayStopped reports whether a guest must not start before cluster_start.
func (s *clusterStop) mustStayStopped(g guest.Guest) bool {
	meantToRun := s.wasRunning(g) ||
		s.record.Has(power.Ran, g.SID()) || // an earlier attempt to stop the cluster has shut it down
		g.Managed.State == "started" // HA is asked to run it
	if !meantToRun {
		return true
	}
	if s.args.Autostart || s.args.Urgent() {
		return false
	}
	// A guest that stops last, such as a router, must start by itself: cluster_start may need it.
	stopsLast := slices.ContainsFunc(s.Last, func(l guest.Guest) bool { return l.ID == g.ID })
	return !stopsLast
}

// autostartsToDisable returns the guests whose onboot must be turned off, and the HA guests that must be set to
// stopped.
func (s *clusterStop) autostartsToDisable() (onboots, haGuests []guest.Guest) {
	onboots = s.guestsWhere(func(g guest.Guest) bool {
		return g.Autostarts() && s.mustStayStopped(g) && slices.Contains(s.up, g.Node)
	})
	haGuests = s.guestsWhere(func(g guest.Guest) bool {
		// HA neither starts a resource in the state "error" nor lets it be set to stopped.
		return g.Managed.State == "started" && g.Managed.Service.State != "error" && s.mustStayStopped(g)
	})
	return onboots, haGuests
}

// shutdownRecord returns the record that must be on the nodes before anything changes, including all existing entries.
// The record maps each entry to whether it is done, so false means that cluster_start must still handle it.
func (s *clusterStop) shutdownRecord() power.Record {
	r := power.Record{}
	r.Add(s.record.String()) // Add parses the text of a record, so this copies the existing entries
	add := func(kind, name string) { r[power.Entry{Stop: s.ID, Kind: kind, Name: name}] = false }
	for _, node := range s.up {
		add(power.Stopped, node) // the node takes part in the stop
		if s.HA && s.nodes[node].haRunning {
			add(power.HAOff, node) // its HA services will be stopped
		}
		for _, sid := range s.nodes[node].running {
			add(power.Ran, sid) // the guest has a process there
		}
	}
	for _, g := range s.guestsWhere(s.wasRunning) { // adds the guests of a node that has just failed
		add(power.Ran, g.SID())
	}
	// While it shuts down, a node adds an entry for each guest that has a process. A VM that has one only for a backup
	// must not be started later, so its entry is marked as done, which takes precedence.
	for _, g := range s.guestsWhere(onlyForBackup) {
		r[power.Entry{Stop: s.ID, Kind: power.Ran, Name: g.SID()}] = true
	}
	for _, name := range s.serverRoleEntries() {
		add(power.Serves, name) // "200=storage:tank": guest 200 must start before the users of that storage
	}
	onboots, haGuests := s.autostartsToDisable()
	for _, g := range onboots {
		add(power.Onboot, g.SID())
	}
	for _, g := range haGuests {
		add(power.HAState, g.SID())
	}
	return r
}

// disableAutostarts keeps onboot and HA from starting the guests that must wait for cluster_start.
func (s *clusterStop) disableAutostarts(ctx context.Context, t module.Target) error {
	if !s.quorate() { // /etc/pve is read-only, so cluster_start must handle the guests that the boot starts
		return nil
	}
	onboots, haGuests := s.autostartsToDisable()
	err := forGuestsByNode(ctx, onboots, func(ctx context.Context, g guest.Guest) error {
		return runOn(ctx, t, g.Node, "turn off onboot of "+g.String(), disableOnbootCommand(g))
	})
	for _, g := range haGuests {
		err = errors.Join(err, setHAState(ctx, t, s.site.From, g.SID(), "stopped"))
	}
	return err
}

// setNoout sets Ceph's noout flag through the node via. It records the flag first, so that cluster_start unsets it.
func (s *clusterStop) setNoout(ctx context.Context, t module.Target, via string) error {
	entry := power.Record{{Stop: s.ID, Kind: power.Flag, Name: "noout"}: false}
	if err := runOn(ctx, t, via, "write the shutdown record", power.Append(entry)); err != nil {
		return err
	}
	_ = onEach(ctx, s.up, urgentTimeout, func(ctx context.Context, node string) error { // copies, in case that node stays off
		return runOn(ctx, t, node, "write the shutdown record", power.Append(entry))
	})
	return runOn(ctx, t, via, "set noout", nooutCommand("set"))
}
