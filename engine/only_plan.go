package engine

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/followup"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// With --only, a run is restricted to a selection of tasks and for_each items, which only.go computes. This file applies the
// selection to the flattened runbook (book), and explains its effects to the user: the dependencies that were added, the
// follow-up tasks that stay pending, and the errors that an unselected task might resolve.

// applySelection applies --only to a task: it excludes the task, or restricts its for_each to the selected items.
func (b *book) applySelection(n *node) {
	s, t := b.rb.only, n.task
	switch {
	case s == nil || s.covers(Ref{Path: t.Path}): // The whole task runs.
	case !s.tasks[t.Path]:
		n.left, n.leftCode = NotSelected, reasons.NotSelected
	case t.Items != nil:
		narrowed := *t
		narrowed.Items = func(scope Scope) ([]Item, *Unknown, diag.List) {
			all, unknown, problems := t.Items(scope)
			for _, r := range s.asked {
				missing := r.Path == t.Path && unknown == nil && !problems.HasErrors() && !slices.ContainsFunc(all, hasKey(r.Key))
				if missing && !b.otherHostMayHave(t, scope, r.Key) {
					problems = diag.Error("Unknown item", fmt.Sprintf("%s: %v", s.onlyFlag(r), unknownItemError(r.Key, all)), t.Range)
				}
			}
			return slices.DeleteFunc(all, func(item Item) bool { return !s.has[Ref{t.Path, item.Key}] }), unknown, problems
		}
		n.task, n.narrowed = &narrowed, true
	}
}

// skipsRollingBlock reports whether --only selects no task of a rolling block. Its pauses and soaks are then skipped
// too.
func (b *book) skipsRollingBlock(block *Rolling) bool {
	s := b.rb.only // it knows tasks by their paths, since the steps may have been copied since
	return s != nil && !slices.ContainsFunc(b.nodes, func(n *node) bool { return n.block == block && s.tasks[n.task.Path] })
}

// describeSelection summarizes what --only has selected, added and excluded, and which follow-up tasks stay pending.
// changed lists the tasks and items with changes. It returns nil without --only.
func (b *book) describeSelection(changed []Ref) *event.Partial {
	selected := b.rb.only
	if selected == nil {
		return nil
	}
	summary := &event.Partial{Only: selected.named}
	changes := map[Ref]bool{}
	for _, r := range changed {
		changes[r], changes[Ref{Path: r.Path}] = true, true
	}
	for _, n := range b.nodes {
		isExcluded := n.left != ""
		if isExcluded {
			summary.LeftOut++
		}
		whole := Ref{Path: n.task.Path}
		if selected.has[whole] {
			if !isExcluded && !slices.Contains(selected.asked, whole) {
				summary.Added = append(summary.Added, selected.selectorOf(whole))
			}
			continue
		}
		if isFollowUp := len(n.task.Follows) > 0; isExcluded && !isFollowUp {
			continue
		}
		for part, item := range selected.parts(selected.b.nodes[n.index]) {
			switch {
			case slices.Contains(selected.asked, part):
			case selected.has[part]:
				summary.Added = append(summary.Added, selected.selectorOf(part))
			case b.hasChangeToFollowUp(n, item, changes):
				summary.Owed = append(summary.Owed, selected.selectorOf(part))
			}
		}
	}
	return summary
}

// hasChangeToFollowUp reports whether a task or item has to follow up one of the changes, or a change of an earlier run.
func (b *book) hasChangeToFollowUp(n *node, item *Item, changes map[Ref]bool) bool {
	open := b.pendingChanges(n, "", cmp.Or(item, &Item{}).Key)
	return slices.ContainsFunc(n.task.refers(item), func(r Ref) bool {
		if reactsToChange := slices.Contains(n.task.Follows, r.Path); !reactsToChange {
			return false
		}
		return changes[r] || slices.ContainsFunc(open, func(change followup.Note) bool {
			return change.Step == r.Path && (r.Key == "" || r.Key == change.Item)
		})
	})
}

// changingTasks are the tasks and items of a plan that have changes.
func (p *Plan) changingTasks() (all []Ref) {
	for _, t := range p.Tasks {
		for _, h := range t.Hosts {
			if len(acts(h.Changes)) > 0 {
				all = append(all, Ref{t.Step, h.Item})
			}
		}
	}
	return all
}

// recordedChanges are the tasks and items whose changes this process has recorded.
func (d *pendingFollowUps) recordedChanges() []Ref {
	d.mu.Lock()
	defer d.mu.Unlock()
	return lists.Map(d.own, func(change followup.Note) Ref { return Ref{change.Step, change.Item} })
}

// unselectedBefore describes the tasks and items up to n that the selection leaves out, as far as their arguments are known.
func (p *planner) unselectedBefore(n *node) (all []unplannedTask) {
	s := p.b.rb.only
	if s == nil {
		return nil
	}
	for _, o := range s.b.nodes[:n.index+1] {
		for part, item := range s.parts(o) {
			if s.covers(part) || (o.index == n.index && item == nil) {
				continue
			}
			h := &HostPlan{args: o.task.Module.NewArgs()}
			if args, _, _ := o.task.Args(Scope{Item: item}); args != nil {
				h.args = args
			}
			all = append(all, unplannedTask{p.describeDependencies(o, h), s.onlyFlag(part)})
		}
	}
	return all
}

// suggestUnselectedTasks adds a hint to the plan's errors if a task that --only excludes may create the missing
// object.
func (h *HostPlan) suggestUnselectedTasks(t depends.Task, unselected []unplannedTask) {
	hint := func(problem string) string {
		var flags []string
		for _, byName := range []bool{true, false} {
			for _, u := range unselected {
				if u.Provides(t, problem, byName) {
					flags = append(flags, u.step)
				}
			}
			if len(flags) > 0 {
				return "this task may depend on a task that is not selected: add " + strings.Join(flags, " ")
			}
		}
		return ""
	}
	if text := hint(h.Error); len(h.Refused) == 0 && text != "" {
		h.Error += "; " + text
	}
	for i, r := range h.Refused {
		if text := hint(r.Saw); text != "" {
			refusal := *r
			refusal.Fix = text
			if r.Fix != "" {
				refusal.Fix += "; or " + r.Fix
			}
			h.Refused[i] = &refusal
			h.Error = h.Refused.Error()
		}
	}
}
