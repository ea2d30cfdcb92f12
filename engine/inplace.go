package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/expect"
)

// A rolling upgrade need not drain a host whose updates do not disturb its guests. It then upgrades the host "in place". The
// drain module makes that decision, and the run must keep to it, even after a resume: the host still runs its guests, so it must
// not be rebooted. This file supplies the input of the decision, and stores the result:
//
//  1. publishBlockWork shows the drain module what is planned for each host.
//  2. The module calls KeepInPlace for a host that needs no drain.
//  3. Once the plan is approved, recordInPlace writes the decision to the journal.
//  4. Other modules, such as the reboot, ask KeptInPlace.
//
// The decisions are approved and stored together with the planned package versions (packages.go), and share their lock.

// publishBlockWork makes the planned changes of each host of a rolling block available to the block's modules.
func (b *book) publishBlockWork(block *Rolling, hosts []string, works map[string]*hostWork) {
	roll := module.Roll{Block: block.Name, Planning: true}
	for _, host := range hosts {
		w := works[host]
		roll.Hosts = append(roll.Hosts, module.RollHost{Name: host, Work: w.changes, Unknown: w.unknown, Idle: w.idle})
	}
	b.rolls.Store(block, roll)
}

// KeepInPlace implements expect.Keeper. It decides that the current rolling block does not drain a host.
func (t *target) KeepInPlace(host string) {
	t.e.packages.mu.Lock()
	defer t.e.packages.mu.Unlock()
	record := t.inPlaceRecord(host)
	if plan := &t.b.proposed; !plan.approved {
		plan.inPlace = append(plan.inPlace, record) // The approval passes these to recordInPlace.
		return
	}
	t.e.recordInPlace(context.Background(), record)
}

// recordInPlace stores new records and writes them to the journal. The caller must hold e.packages.mu.
func (e *Engine) recordInPlace(ctx context.Context, records ...expect.InPlace) {
	for _, record := range records {
		if !slices.Contains(e.packages.inPlace, record) {
			e.packages.inPlace = append(e.packages.inPlace, record)
			e.tell(ctx, noStep, noHost, record)
		}
	}
}

// KeptInPlace implements expect.Keeper. It reports whether there is an approved decision not to drain a host.
func (t *target) KeptInPlace(host string) bool {
	t.e.packages.mu.Lock()
	defer t.e.packages.mu.Unlock()
	return slices.Contains(t.e.packages.inPlace, t.inPlaceRecord(host))
}

// inPlaceRecord returns the record for a host in the current rolling block. The path of its drain task identifies the block.
func (t *target) inPlaceRecord(host string) expect.InPlace {
	if drainTask := t.b.drainTaskOf(t.n.block); drainTask != nil {
		return expect.InPlace{Task: drainTask.task.Path, Node: host}
	}
	return expect.InPlace{}
}
