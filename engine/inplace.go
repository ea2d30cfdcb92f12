package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
)

// Suppose that the only update for a host is a new text editor. That does not disturb its guests, so a rolling upgrade may
// leave them running, and upgrade the host "in place". The run must then keep to that decision, even after a resume: a host
// that was not drained must not be rebooted.
//
// The drain module makes the decision. This file shows it the planned changes, and remembers what it has decided.
// The decisions are approved together with the planned package versions, so both are in Engine.packages, under one lock.

// publishBlockWork tells the modules of a rolling block what the block is going to do on each host.
func (b *book) publishBlockWork(block *Rolling, hosts []string, works map[string]*hostWork) {
	overview := module.Roll{Block: block.Name, Planning: true}
	for _, host := range hosts {
		work := works[host]
		overview.Hosts = append(overview.Hosts, module.RollHost{
			Name:    host,
			Work:    work.changes,
			Unknown: work.unknown, // why some changes cannot be planned yet, or ""
			Idle:    work.idle,    // why the host has nothing to do, or ""
		})
	}
	b.rolls.Store(block, overview)
}

// KeepInPlace is called by the drain module when it decides not to drain a host. Until the plan is approved, that is only a
// proposal, which approvePackages records later. A decision during the run is recorded at once.
func (t *target) KeepInPlace(host string) {
	t.e.packages.mu.Lock()
	defer t.e.packages.mu.Unlock()
	decision := t.inPlaceRecord(host)
	proposal := &t.b.proposed
	if proposal.approved {
		t.e.recordInPlace(context.Background(), decision)
	} else {
		proposal.inPlace = append(proposal.inPlace, decision)
	}
}

// recordInPlace makes decisions binding, and writes the new ones to the journal. The caller must hold e.packages.mu.
func (e *Engine) recordInPlace(ctx context.Context, decisions ...module.InPlace) {
	for _, decision := range decisions {
		if !slices.Contains(e.packages.inPlace, decision) {
			e.packages.inPlace = append(e.packages.inPlace, decision)
			e.tell(ctx, noStep, noHost, decision)
		}
	}
}

// KeptInPlace tells a module, such as the reboot, whether there is a binding decision not to drain a host.
func (t *target) KeptInPlace(host string) bool {
	t.e.packages.mu.Lock()
	defer t.e.packages.mu.Unlock()
	return slices.Contains(t.e.packages.inPlace, t.inPlaceRecord(host))
}

// staysInPlace is KeptInPlace, but also counts the decisions of the plan that is being made.
func (t *target) staysInPlace(host string) bool {
	t.e.packages.mu.Lock()
	defer t.e.packages.mu.Unlock()
	return slices.Contains(slices.Concat(t.e.packages.inPlace, t.b.proposed.inPlace), t.inPlaceRecord(host))
}

// inPlaceRecord returns the value that says "the drain task of the current rolling block does not drain this host".
// It is the zero value if there is no such task.
func (t *target) inPlaceRecord(host string) module.InPlace {
	drain := t.b.drainTaskOf(t.n.block)
	if drain == nil {
		return module.InPlace{}
	}
	return module.InPlace{Task: drain.task.Path, Node: host}
}
