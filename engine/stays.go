package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// A drain decides from estimates whether a container migrates or stays on its node. The estimates change as the run goes on, so
// this file remembers the decisions. They are approved and guarded like those of inplace.go. The methods implement
// module.Upgrade for the drain task.

// DecideStays proposes decisions, or records them at once if the plan is already approved.
func (t *target) DecideStays(stay, migrate []int) {
	t.e.packages.mu.Lock()
	defer t.e.packages.mu.Unlock()
	decision := module.Stays{Task: t.n.task.Path, Stay: stay, Migrate: migrate}
	if proposal := &t.b.proposed; proposal.approved {
		t.e.recordStays(context.Background(), decision)
	} else {
		proposal.stays = decision.Replace(proposal.stays)
	}
}

// recordStays makes decisions binding, and writes those that have changed to the journal. The caller must hold e.packages.mu.
func (e *Engine) recordStays(ctx context.Context, decisions ...module.Stays) {
	for _, decision := range decisions {
		if !slices.ContainsFunc(e.packages.stays, decision.Equal) {
			e.packages.stays = decision.Replace(e.packages.stays)
			e.tell(ctx, noStep, noHost, decision)
		}
	}
}

// DecidedStays returns the binding decisions. A block that has begun without any was approved with all containers migrating.
func (t *target) DecidedStays() (decided module.Stays, open bool) {
	t.e.packages.mu.Lock()
	defer t.e.packages.mu.Unlock()
	if decided, found := lists.Find(t.e.packages.stays, func(s module.Stays) bool { return s.Task == t.n.task.Path }); found {
		return decided, true
	}
	if t.n.block == nil {
		return decided, false
	}
	_, hasBegun := t.e.earlierTerms().Find(func(h event.HostTerms) bool { return h.Block == t.n.block.Name && h.Started })
	return decided, !hasBegun
}
