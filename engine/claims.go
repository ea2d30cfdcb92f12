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

// Sheet implements claim.Keeper. While planning, a module lists its claims on the sheet: the values that its task
// requires for the fields of an object. This file compares the claims to find tasks that contradict each other.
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

// claimIndex holds the claims that no later task has overridden, by object ID. naturals are the created or changed
// objects with their natural keys: values besides the ID that should be unique.
type claimIndex struct {
	claims        map[string][]ownedClaim
	changing      map[claimOwner]bool
	naturals      []claim.Natural
	naturalOwners []claimOwner // the owner of each entry in naturals
}

// checkClaims compares a task's claims with those of earlier tasks. A contradiction fails the task's plan, unless the
// two tasks form a deliberate sequence (see conflictFix), which only causes a warning.
func (p *planner) checkClaims(ctx context.Context, n *node, plans []HostPlan) {
	if p.owners.claims == nil {
		p.owners.claims, p.owners.changing = map[string][]ownedClaim{}, map[claimOwner]bool{}
	}
	first := map[[2]string]*module.Refusal{} // by host and object: many items that disagree are one mistake
	for i := range plans {
		h := &plans[i]
		sheet := h.sheet
		if h.sheet = nil; sheet == nil || n.performsAction() { // a script may call other modules, and restore a value on purpose
			continue
		}
		by := claimOwner{n, h.Host, h.Item}
		var refused module.Refusals
		for _, pair := range p.owners.addClaims(by, sheet) {
			was, now := pair[0], pair[1]
			if fix := p.b.conflictFix(was, now); fix != "" && !p.wasConditional(was.by.n, n) {
				at := [2]string{h.Host, now.ID}
				first[at] = cmp.Or(first[at], &module.Refusal{Gate: now.Name, Saw: describeConflict(was, now), Want: "one value", Fix: fix})
				refused = slices.Compact(append(refused, first[at]))
			} else if h.Error == "" {
				p.warn(ctx, by, fmt.Sprintf("%s: %s overrides %s of task %s", now.Name, now.Claim, was.Claim, was.by))
				if p.owners.changing[was.by] && !p.e.cfg.Compare {
					h.markAsForecast(fmt.Sprintf("it sets %s back to %s after task %s", now.Name, now.Claim, was.by.n.task.Name))
				}
			}
		}
		if len(refused) > 0 {
			h.Changes = nil
			h.result = nil
			setFailure(h, append(refused, h.Refused...))
		}
		p.owners.changing[by] = len(h.Changes) > 0 || h.Deferred != ""
	}
}

// wasConditional reports whether the first plan of a resumed run could not compare two tasks in sequence, because one
// depends on results. The run would have done both, so the resume does.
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

// addClaims adds the claims of a sheet, and removes the earlier claims that they contradict. It returns one pair of
// earlier and new claim for each object and earlier owner.
func (o *claimIndex) addClaims(by claimOwner, sheet *claim.Sheet) (pairs [][2]ownedClaim) {
	slices.SortFunc(sheet.Claims, claim.Compare)
	for _, c := range sheet.Claims {
		c.Hidden = c.Hidden || by.n.task.Sensitive
		now := ownedClaim{by, c}
		o.claims[c.ID] = append(slices.DeleteFunc(o.claims[c.ID], func(was ownedClaim) bool {
			inTurn := by.n.block != nil && was.by.n.block == by.n.block && was.by.host != by.host
			if was.by == by || was.by.n.index > by.n.index || inTurn {
				return false
			}
			if !c.Contradicts(was.Claim) {
				return c.Removes() // removing an object also removes the claims on its fields
			}
			if !slices.ContainsFunc(pairs, func(p [2]ownedClaim) bool { return p[0].by == was.by && p[0].ID == c.ID }) {
				pairs = append(pairs, [2]ownedClaim{was, now})
			}
			return true
		}), now)
	}
	for _, natural := range sheet.Naturals {
		o.naturals, o.naturalOwners = append(o.naturals, natural), append(o.naturalOwners, by)
	}
	return pairs
}

// describeConflict formats two contradicting claims, with the source positions of their tasks.
func describeConflict(was, now ownedClaim) string {
	wish := func(o ownedClaim) string {
		if was.by.n == now.by.n && was.by.host != now.by.host {
			return fmt.Sprintf("task %s requires %s for %s", o.by, o.Claim, o.by.host)
		}
		return fmt.Sprintf("task %s requires %s", o.by, o.Claim)
	}
	return wish(was) + "\n" + wish(now)
}

// conflictFix returns advice on resolving two contradicting claims, or "" if the later claim may override the earlier
// one.
func (b *book) conflictFix(was, now ownedClaim) string {
	first, second := was.by.n, now.by.n
	oneModule := first.spec.Name == second.spec.Name
	needsFirst := func(n *node) bool { return n.performsAction() && (oneModule || !n.followsOnlyOthers(first)) }
	switch {
	case was.Fix != "":
		return was.Fix
	case first == second && was.by.host != now.by.host:
		return "the hosts share this setting: use the same value for all hosts, or set run_once = true"
	case first == second:
		return "give each for_each item its own object, or declare the whole object in one task without for_each"
	case runInParallel(b.rb.Steps, first.task, second.task):
		return "the tasks run at the same time: set the value in only one task"
	case oneModule && !now.Sole, slices.ContainsFunc(b.nodes[first.index+1:second.index], needsFirst):
		return ""
	case was.Advice != "" || now.Advice != "":
		return cmp.Or(was.Advice, now.Advice)
	}
	return "set the value in only one task. If the first value is temporary, add a task that uses this value " +
		"(such as a command or a pause) between the two tasks"
}

// performsAction reports whether a task does something other than declare a state, such as running a command.
func (n *node) performsAction() bool {
	_, works := n.task.Module.NewArgs().(claim.Work)
	return works || n.spec.Purpose != module.State
}

// followsOnlyOthers reports whether a task is a follow-up that has nothing to do with another, unconditional task.
func (n *node) followsOnlyOthers(other *node) bool {
	return len(n.task.Follows) > 0 && other.task.When == nil && !slices.Contains(n.task.Follows, other.task.Path)
}

// runInParallel reports whether two tasks are in different branches of a parallel block.
func runInParallel(steps []Step, a, b *Task) bool {
	holdsBoth := func(s Step) bool {
		tasks := (&Runbook{Steps: []Step{s}}).Tasks()
		return slices.Contains(tasks, a) && slices.Contains(tasks, b)
	}
	if i := slices.IndexFunc(steps, holdsBoth); i >= 0 {
		switch s := steps[i].(type) {
		case *Rolling:
			return runInParallel(slices.Concat(s.Steps, s.Between), a, b)
		case *Parallel:
			return (s.Block == nil && !slices.ContainsFunc(s.Steps, holdsBoth)) || runInParallel(s.Steps, a, b)
		}
	}
	return false
}

// warnOfDuplicateKeys warns about each object that would get the same natural key as another object.
func (p *planner) warnOfDuplicateKeys(ctx context.Context) {
	o := &p.owners
	removed := func(id string) bool { return slices.ContainsFunc(o.claims[id], ownedClaim.Removes) }
	for _, twin := range claim.FindDuplicates(o.naturals, removed) {
		original := twin.Original.Name + ", which already exists"
		if claims := o.claims[twin.Original.ID]; len(claims) > 0 {
			original = twin.Original.Name + " of task " + claims[0].by.String()
		}
		p.warn(ctx, o.naturalOwners[twin.At], fmt.Sprintf("%s gets the same %s as %s",
			o.naturals[twin.At].Name, strings.Join(twin.Shared, " and "), original))
	}
}

func (p *planner) warn(ctx context.Context, by claimOwner, text string) {
	if !p.weighs && !by.n.warned(by.host+"\n"+text) {
		p.e.tell(ctx, by.n.task.Path, by.host, event.Warning{Text: text})
	}
}
