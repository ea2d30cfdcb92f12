package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/claim"
)

// Two tasks may contradict each other: one gives a VM 4 GiB of memory, and another gives it 8 GiB. Every run would then
// change the VM twice. To find this, a module lists its claims on a claim.Sheet while it plans. A claim is the value that
// the task requires for a field of an object. After each task (node), the planner calls checkClaims.

// Sheet implements claim.Keeper.
func (t *target) Sheet() *claim.Sheet { return t.sheet }

// claimOwner identifies the task, host and for_each item that made a claim.
type claimOwner struct {
	n          *node
	host, item string
}

func (o claimOwner) String() string {
	name := o.n.task.Path
	if o.item != "" {
		name += "[" + o.item + "]"
	}
	if at := o.n.task.Range; at.Filename != "" {
		name += fmt.Sprintf(" (%s:%d)", at.Filename, at.Start.Line)
	}
	return name
}

type ownedClaim struct {
	by claimOwner
	claim.Claim
}

// claimConflict is a pair of claims that contradict each other.
type claimConflict struct{ earlier, later ownedClaim }

// hostObject identifies an object on one host.
type hostObject struct{ host, id string }

// claimIndex holds the claims that no later task has overridden, by object ID. naturals are the created or changed
// objects with their natural keys: values besides the ID that should be unique.
type claimIndex struct {
	claims        map[string][]ownedClaim
	changing      map[claimOwner]bool // the owners whose plans have changes, or are deferred
	naturals      []claim.Natural
	naturalOwners []claimOwner // the owner of each entry in naturals
}

// checkClaims compares a task's claims with those of earlier tasks. A contradiction fails the task's plan, unless the
// two tasks form a deliberate sequence (see conflictFix), which only causes a warning.
func (p *planner) checkClaims(ctx context.Context, n *node, plans []HostPlan) {
	if p.owners.claims == nil {
		p.owners.claims = map[string][]ownedClaim{}
		p.owners.changing = map[claimOwner]bool{}
	}
	reported := map[hostObject]*module.Refusal{} // many items that disagree are one mistake, and share one refusal
	for i := range plans {
		h := &plans[i]
		sheet := h.sheet
		h.sheet = nil
		if sheet == nil || n.performsAction() { // a script may call other modules, and restore a value on purpose
			continue
		}
		owner := claimOwner{n, h.Host, h.Item}
		var refused module.Refusals
		for _, conflict := range p.owners.addClaims(owner, sheet) {
			was, now := conflict.earlier, conflict.later
			if fix := p.b.conflictFix(was, now); fix != "" && !p.wasConditional(was.by.n, n) {
				object := hostObject{h.Host, now.ID}
				if reported[object] == nil {
					reported[object] = &module.Refusal{Gate: now.Name, Saw: describeConflict(was, now), Want: "one value", Fix: fix}
				}
				refused = slices.Compact(append(refused, reported[object]))
			} else if h.Error == "" {
				p.allowOverride(ctx, h, was, now)
			}
		}
		if len(refused) > 0 {
			h.Changes = nil
			h.result = nil
			setFailure(h, append(refused, h.Refused...))
		}
		p.owners.changing[owner] = len(h.Changes) > 0 || h.Deferred != ""
	}
}

// allowOverride warns that the task planned in h overrides the claim of an earlier task.
func (p *planner) allowOverride(ctx context.Context, h *HostPlan, was, now ownedClaim) {
	p.warn(ctx, now.by, fmt.Sprintf("%s: %s overrides %s of task %s", now.Name, now.Claim, was.Claim, was.by))
	if p.owners.changing[was.by] && !p.e.cfg.Compare {
		h.markAsForecast(fmt.Sprintf("it sets %s back to %s after task %s", now.Name, now.Claim, was.by.n.task.Name))
	}
}

// wasConditional reports whether a resume must tolerate a conflict, because one of the two tasks depends on results. The
// original plan could not see that conflict, so an uninterrupted run would have performed both tasks.
func (p *planner) wasConditional(first, second *node) bool {
	if p.b.past == nil || p.e.cfg.Edited || first == second || runInParallel(p.b.rb.Steps, first.task, second.task) {
		return false
	}
	return len(first.task.refers(nil))+len(second.task.refers(nil)) > 0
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

// addClaims adds the claims of a sheet, and removes the earlier claims that they contradict. It returns one conflict for
// each object and earlier owner.
func (o *claimIndex) addClaims(owner claimOwner, sheet *claim.Sheet) (conflicts []claimConflict) {
	slices.SortFunc(sheet.Claims, claim.Compare)
	for _, c := range sheet.Claims {
		c.Hidden = c.Hidden || owner.n.task.Sensitive
		now := ownedClaim{owner, c}
		kept := o.claims[c.ID][:0]
		for _, was := range o.claims[c.ID] {
			isListed := func(other claimConflict) bool { return other.earlier.by == was.by && other.earlier.ID == c.ID }
			switch {
			case !owner.competesWith(was.by):
				kept = append(kept, was)
			case c.Contradicts(was.Claim):
				if !slices.ContainsFunc(conflicts, isListed) {
					conflicts = append(conflicts, claimConflict{earlier: was, later: now})
				}
			case !c.Removes(): // removing an object also removes the claims on its fields
				kept = append(kept, was)
			}
		}
		kept = append(kept, now)
		o.claims[c.ID] = kept
	}
	for _, natural := range sheet.Naturals {
		o.naturals = append(o.naturals, natural)
		o.naturalOwners = append(o.naturalOwners, owner)
	}
	return conflicts
}

// competesWith reports whether the claims of o are compared with those of another owner. Each host of a rolling block may
// set its own value, because the block works on one host after the other.
func (o claimOwner) competesWith(other claimOwner) bool {
	otherHostOfBlock := o.n.block != nil && other.n.block == o.n.block && other.host != o.host
	return other != o && other.n.index <= o.n.index && !otherHostOfBlock
}

// describeConflict formats two contradicting claims, with the source positions of their tasks.
func describeConflict(was, now ownedClaim) string {
	describe := func(o ownedClaim) string {
		if was.by.n == now.by.n && was.by.host != now.by.host {
			return fmt.Sprintf("task %s requires %s for %s", o.by, o.Claim, o.by.host)
		}
		return fmt.Sprintf("task %s requires %s", o.by, o.Claim)
	}
	return describe(was) + "\n" + describe(now)
}

// conflictFix returns advice on resolving two contradicting claims, or "" if the later claim may override the earlier
// one.
func (b *book) conflictFix(was, now ownedClaim) string {
	first, second := was.by.n, now.by.n
	sameModule := first.spec.Name == second.spec.Name
	mayUseFirstValue := func(n *node) bool { return n.performsAction() && (sameModule || !n.followsOnlyOthers(first)) }
	switch {
	case was.Fix != "":
		return was.Fix
	case first == second && was.by.host != now.by.host:
		return "the hosts share this setting: use the same value for all hosts, or set run_once = true"
	case first == second:
		return "give each for_each item its own object, or declare the whole object in one task without for_each"
	case runInParallel(b.rb.Steps, first.task, second.task):
		return "the tasks run at the same time: set the value in only one task"
	case sameModule && !now.Sole: // Two tasks of one module count as a deliberate sequence.
		return ""
	case slices.ContainsFunc(b.nodes[first.index+1:second.index], mayUseFirstValue): // A task in between may need the first value.
		return ""
	case was.Advice != "" || now.Advice != "":
		return cmp.Or(was.Advice, now.Advice)
	}
	return "set the value in only one task. If the first value is temporary, add a task that uses this value " +
		"(such as a command or a pause) between the two tasks"
}

// followsOnlyOthers reports whether a task is a follow-up that has nothing to do with another, unconditional task.
func (n *node) followsOnlyOthers(other *node) bool {
	return len(n.task.Follows) > 0 && other.task.When == nil && !slices.Contains(n.task.Follows, other.task.Path)
}

// warnOfDuplicateKeys warns about each object that would get the same natural key as another object.
func (p *planner) warnOfDuplicateKeys(ctx context.Context) {
	index := &p.owners
	removed := func(id string) bool { return slices.ContainsFunc(index.claims[id], ownedClaim.Removes) }
	for _, duplicate := range claim.FindDuplicates(index.naturals, removed) {
		original := duplicate.Original.Name + ", which already exists"
		if claims := index.claims[duplicate.Original.ID]; len(claims) > 0 {
			original = duplicate.Original.Name + " of task " + claims[0].by.String()
		}
		p.warn(ctx, index.naturalOwners[duplicate.At], fmt.Sprintf("%s gets the same %s as %s",
			index.naturals[duplicate.At].Name, strings.Join(duplicate.Shared, " and "), original))
	}
}

// warn emits a warning once for a task and host. A plan that only looks for work (p.weighs) emits none.
func (p *planner) warn(ctx context.Context, by claimOwner, text string) {
	if !p.weighs && !by.n.warned(by.host+"\n"+text) {
		p.e.tell(ctx, by.n.task.Path, by.host, event.Warning{Text: text})
	}
}
