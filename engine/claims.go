package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/claim"
)

// Two tasks may contradict each other: one gives a VM 4 GiB of memory, and another gives it 8 GiB. Every run would then
// change the VM twice. To find this, a module lists its claims on a claim.Sheet while it plans. A claim is the value that
// the task requires for a field of an object. (It has nothing to do with the claims of the scheduler.)
//
// After each task (node), the planner calls checkClaims. planner.owners, the index of all claims so far, finds the conflicts.
// A conflict that looks like a mistake fails the later task's plan. A deliberate override only causes a warning.

// Sheet implements claim.Keeper.
func (t *target) Sheet() *claim.Sheet { return t.sheet }

// hostObject identifies an object on one host.
type hostObject struct{ host, id string }

// checkClaims compares the claims in a task's plans, one for each host and item, with the earlier claims.
func (p *planner) checkClaims(ctx context.Context, n *node, plans []HostPlan) {
	if p.owners.claims == nil {
		p.owners.claims = map[string][]ownedClaim{}
		p.owners.ownersWithWork = map[claimOwner]bool{}
	}
	shared := conflictRefusals{}
	for i := range plans {
		h := &plans[i]
		sheet := h.sheet
		h.sheet = nil
		if sheet == nil || n.performsAction() { // a script may call other modules, and restore a value on purpose
			continue
		}
		owner := claimOwner{n, h.Host, h.Item}
		conflicts := p.owners.addClaims(owner, sheet)
		p.reportClaimConflicts(ctx, n, h, conflicts, shared)
		p.owners.ownersWithWork[owner] = len(h.Changes) > 0 || h.isDeferred()
	}
}

// reportClaimConflicts fails the plan h for the conflicts that need a fix, and warns of the others.
func (p *planner) reportClaimConflicts(ctx context.Context, n *node, h *HostPlan, conflicts []claimConflict, shared conflictRefusals) {
	var refused module.Refusals
	for _, conflict := range conflicts {
		was, now := conflict.earlier, conflict.later
		fix := p.b.conflictFix(was, now) // "" for a deliberate override
		if fix != "" && !p.toleratesConflictOnResume(was.owner.node, n) {
			refused = append(refused, shared.refusalFor(was, now, fix))
		} else if h.Error == "" {
			p.allowOverride(ctx, h, was, now)
		}
	}
	if len(refused) > 0 {
		h.Changes = nil
		h.result = nil
		setFailure(h, append(slices.Compact(refused), h.Refused...))
	}
}

// conflictRefusals has one refusal for each object, because many items that disagree about the object are one mistake.
type conflictRefusals map[hostObject]*module.Refusal

func (all conflictRefusals) refusalFor(was, now ownedClaim, fix string) *module.Refusal {
	object := hostObject{now.owner.host, now.ID}
	if all[object] == nil {
		all[object] = &module.Refusal{Gate: now.Name, Saw: describeConflict(was, now), Want: "one value", Fix: fix}
	}
	return all[object]
}

// toleratesConflictOnResume reports whether a resume must tolerate a conflict, because one of the two tasks depends on results. The
// original plan could not see that conflict, so an uninterrupted run would have performed both tasks.
func (p *planner) toleratesConflictOnResume(first, second *node) bool {
	resumesSameRunbook := p.b.past != nil && !p.e.cfg.Edited
	if !resumesSameRunbook || first == second || runInParallel(p.b.rb.Steps, first.task, second.task) {
		return false
	}
	usedResults := len(first.referencedResults()) + len(second.referencedResults())
	return usedResults > 0
}

// allowOverride warns that the task planned in h overrides the claim of an earlier task.
func (p *planner) allowOverride(ctx context.Context, h *HostPlan, was, now ownedClaim) {
	p.warn(ctx, now.owner, fmt.Sprintf("%s: %s overrides %s of task %s", now.Name, now.Claim, was.Claim, was.owner))
	earlierTaskWillChange := p.owners.ownersWithWork[was.owner] && !p.isDriftCheck() // A drift comparison changes nothing.
	if earlierTaskWillChange {
		h.markAsForecast(fmt.Sprintf("it sets %s back to %s after task %s", now.Name, now.Claim, was.owner.node.task.Name))
	}
}

// markAsForecast marks the changes as forecasts, because they were planned against a value that an earlier task is
// about to change. A plan without changes is deferred instead.
func (h *HostPlan) markAsForecast(why string) {
	for i := range h.Changes {
		h.Changes[i].Predicted = cmp.Or(h.Changes[i].Predicted, why)
	}
	if len(h.Changes) == 0 {
		h.Deferred = why
		h.Condition = ""
		h.result = nil
	}
}

// warn emits a warning once for a task and host. A plan that only looks for work emits none.
func (p *planner) warn(ctx context.Context, by claimOwner, text string) {
	if !p.onlyLooksForWork() && !by.node.warned(by.host+"\n"+text) {
		p.e.tell(ctx, by.node.task.Path, by.host, event.Warning{Text: text})
	}
}
