package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// A plan or run with --only ends with a summary (event.Partial) of four things:
//
//   - Only: what the user has named (selection.asked).
//   - Added: the other selected tasks and items (selection.has), which are their dependencies.
//   - LeftOut: the number of excluded tasks.
//   - Owed: the unselected follow-ups that stay pending, such as the restart after a selected file has changed.

// describeSelection summarizes what --only has selected, added and excluded, and which follow-up tasks stay pending.
// changed lists the tasks and items with changes. It returns nil without --only.
func (b *book) describeSelection(changed []Ref) *event.Partial {
	selected := b.rb.only
	if selected == nil {
		return nil
	}
	summary := &event.Partial{Only: selected.displayNames}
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
			if !isExcluded && !slices.Contains(selected.requested, whole) {
				summary.Added = append(summary.Added, selected.selectorOf(whole))
			}
			continue
		}
		if isFollowUp := len(n.task.Follows) > 0; isExcluded && !isFollowUp {
			continue
		}
		withAllItems := selected.fullBook.nodes[n.index] // n itself has only the selected items.
		for part, item := range selected.itemRefs(withAllItems) {
			switch {
			case slices.Contains(selected.requested, part): // It is already in summary.Only.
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
