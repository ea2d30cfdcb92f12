package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/claim"
)

// Two tasks may contradict each other: one gives a VM 4 GiB of memory, and another gives it 8 GiB. Every run would then
// change the VM twice. To find this, a module lists its claims on a claim.Sheet while it plans. A claim is the value that
// the task requires for a field of an object. (It has nothing to do with the claims of the scheduler.)
//
// After each task, the planner calls checkClaims. planner.owners, the index of all claims so far, finds the conflicts.
// A conflict that looks like a mistake fails the later task's plan. A deliberate override only causes a warning.
//
// A module may attach two texts to a claim. Fix makes every conflict a mistake. Advice only replaces the general wording.

// Sheet implements module.Tasks.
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

// claimOwner identifies the task, host and for_each item that made a claim.
type claimOwner struct {
	node       *node
	host, item string
}

func (o claimOwner) String() string {
	name := o.node.task.Path
	if o.item != "" {
		name += "[" + o.item + "]"
	}
	if at := o.node.task.Range; at.Filename != "" {
		name += fmt.Sprintf(" (%s:%d)", at.Filename, at.Start.Line)
	}
	return name
}

type ownedClaim struct {
	owner claimOwner
	claim.Claim
}

// claimConflict is a pair of claims that contradict each other.
type claimConflict struct{ earlier, later ownedClaim }

// claimIndex holds the claims that no later task has overridden, by object ID. keyedObjects are the created or changed
// objects with their natural keys: values besides the ID that should be unique, such as a MAC address.
type claimIndex struct {
	claims         map[string][]ownedClaim
	ownersWithWork map[claimOwner]bool // Their plans have changes or are deferred. This helps to judge a conflict.
	keyedObjects   []claim.KeyedObject
	keyedOwners    []claimOwner // the owner of each entry in keyedObjects
}

// addClaims adds all claims of one owner. It returns one conflict for each object and earlier owner.
func (index *claimIndex) addClaims(owner claimOwner, sheet *claim.Sheet) (conflicts []claimConflict) {
	slices.SortFunc(sheet.Claims, claim.Compare) // The same conflict must be reported every time.
	for _, c := range sheet.Claims {
		c.Hidden = c.Hidden || owner.node.task.Sensitive // Messages omit a hidden value.
		now := ownedClaim{owner, c}
		for _, was := range index.addClaim(now) {
			isListed := func(other claimConflict) bool { return other.earlier.owner == was.owner && other.earlier.ID == c.ID }
			if !slices.ContainsFunc(conflicts, isListed) {
				conflicts = append(conflicts, claimConflict{earlier: was, later: now})
			}
		}
	}
	for _, natural := range sheet.KeyedObjects {
		index.keyedObjects = append(index.keyedObjects, natural)
		index.keyedOwners = append(index.keyedOwners, owner)
	}
	return conflicts
}

// addClaim adds one claim. It removes and returns the earlier claims that the new one contradicts.
func (index *claimIndex) addClaim(now ownedClaim) (contradicted []ownedClaim) {
	kept := index.claims[now.ID][:0]
	for _, was := range index.claims[now.ID] {
		competes := now.owner.competesWith(was.owner)
		switch {
		case competes && now.Contradicts(was.Claim):
			contradicted = append(contradicted, was)
		case competes && now.Removes(): // Removing an object also removes the claims on its fields.
		default:
			kept = append(kept, was)
		}
	}
	kept = append(kept, now)
	index.claims[now.ID] = kept
	return contradicted
}

// competesWith reports whether the claims of o are compared with those of other. That requires a different owner, from
// the same task or an earlier one. Two hosts of one rolling block never compete: the block works on one host after the
// other, so each may set its own value.
func (o claimOwner) competesWith(other claimOwner) bool {
	otherHostOfBlock := o.node.block != nil && other.node.block == o.node.block && other.host != o.host
	return other != o && other.node.index <= o.node.index && !otherHostOfBlock
}

// warnOfDuplicateKeys warns about each object that would get the same natural key as another object.
func (p *planner) warnOfDuplicateKeys(ctx context.Context) {
	index := &p.owners
	removed := func(id string) bool { return slices.ContainsFunc(index.claims[id], ownedClaim.Removes) }
	for _, duplicate := range claim.FindDuplicates(index.keyedObjects, removed) {
		original := duplicate.Original.Name + ", which already exists"
		if claims := index.claims[duplicate.Original.ID]; len(claims) > 0 {
			original = duplicate.Original.Name + " of task " + claims[0].owner.String()
		}
		object, owner := index.keyedObjects[duplicate.At], index.keyedOwners[duplicate.At]
		p.warn(ctx, owner, fmt.Sprintf("%s gets the same %s as %s", object.Name, strings.Join(duplicate.Shared, " and "), original))
	}
}

// conflictFix returns advice on resolving a conflict, or "" if the later claim may override the earlier one.
func (b *book) conflictFix(was, now ownedClaim) string {
	if was.Fix != "" { // The module allows no override of this claim.
		return was.Fix
	}
	if fix := b.fixForUnorderedClaims(was.owner, now.owner); fix != "" {
		return fix
	}
	if b.isDeliberateOverride(was, now) {
		return ""
	}
	const generalAdvice = "set the value in only one task. If the first value is temporary, add a task that uses this value " +
		"(such as a command or a pause) between the two tasks"
	return cmp.Or(was.Advice, now.Advice, generalAdvice)
}

// fixForUnorderedClaims returns the advice for claims that cannot be a sequence, because they come from one task or from
// parallel tasks. For other claims it returns "".
func (b *book) fixForUnorderedClaims(first, second claimOwner) string {
	sameTask := first.node == second.node
	switch {
	case sameTask && first.host != second.host:
		return "the hosts share this setting: use the same value for all hosts, or set run_once = true"
	case sameTask:
		return "give each for_each item its own object, or declare the whole object in one task without for_each"
	case runInParallel(b.rb.Steps, first.node.task, second.node.task):
		return "the tasks run at the same time: set the value in only one task"
	}
	return ""
}

// isDeliberateOverride reports whether two tasks look like a sequence.
func (b *book) isDeliberateOverride(was, now ownedClaim) bool {
	first, second := was.owner.node, now.owner.node
	sameModule := first.spec.Name == second.spec.Name
	// Two tasks of one module visibly set the same thing, as "stop" and "start" do. That is enough, unless the object
	// normally belongs to a single task (SingleTask), as a VM does.
	if sameModule && !now.SingleTask {
		return true
	}
	// An action between the two tasks, such as a command, may need the first value.
	actionsBetween := lists.Filter(b.nodes[first.index+1:second.index], (*node).performsAction)
	if sameModule {
		return len(actionsBetween) > 0
	}
	// Different modules easily overlap by accident, so the action must be related to the first task.
	return slices.ContainsFunc(actionsBetween, func(action *node) bool { return action.mayBeRelatedTo(first) })
}

// mayBeRelatedTo is false for a follow-up that only reacts to other tasks, such as a restart after an unrelated file.
func (n *node) mayBeRelatedTo(other *node) bool {
	mayShareCondition := other.task.When != nil
	return !n.hasFollowUpSources() || mayShareCondition || slices.Contains(n.task.Follows, other.task.Path)
}

// describeConflict formats two contradicting claims, with the source positions of their tasks.
func describeConflict(was, now ownedClaim) string {
	describe := func(o ownedClaim) string {
		if was.owner.node == now.owner.node && was.owner.host != now.owner.host {
			return fmt.Sprintf("task %s requires %s for %s", o.owner, o.Claim, o.owner.host)
		}
		return fmt.Sprintf("task %s requires %s", o.owner, o.Claim)
	}
	return describe(was) + "\n" + describe(now)
}
