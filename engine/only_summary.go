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
//   - Only: what the user has named.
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
		changes[r] = true
		changes[Ref{Path: r.Path}] = true // A Ref without a Key is the whole task.
	}
	for _, n := range b.nodes {
		if n.isDeselected() {
			summary.LeftOut++
		}
		wholeTask := Ref{Path: n.task.Path}
		if !selected.has[wholeTask] {
			b.summarizeItems(summary, n, changes)
		} else if n.isSelectedForRun() && !slices.Contains(selected.requested, wholeTask) {
			summary.Added = append(summary.Added, selected.selectorOf(wholeTask))
		}
	}
	return summary
}

// summarizeItems fills Added and Owed for a task that is not selected as a whole. A task without for_each counts as one item.
func (b *book) summarizeItems(summary *event.Partial, n *node, changes map[Ref]bool) {
	if n.isDeselected() && !n.hasFollowUpSources() {
		return
	}
	selected := b.rb.only
	withAllItems := selected.fullBook.nodes[n.index] // n itself has only the selected items.
	for ref, item := range selected.itemRefs(withAllItems) {
		switch {
		case slices.Contains(selected.requested, ref): // It is already in summary.Only.
		case selected.has[ref]:
			summary.Added = append(summary.Added, selected.selectorOf(ref))
		case b.hasChangeToFollowUp(n, item, changes):
			summary.Owed = append(summary.Owed, selected.selectorOf(ref))
		}
	}
}

// hasChangeToFollowUp reports whether a task or item has to follow up one of the changes, or a change of an earlier run.
func (b *book) hasChangeToFollowUp(n *node, item *Item, changes map[Ref]bool) bool {
	ofEarlierRuns := b.pendingChanges(n, onAllHosts, cmp.Or(item, &Item{}).Key)
	usedResults := n.task.refers(item)
	return slices.ContainsFunc(usedResults, func(r Ref) bool {
		if reactsToChange := slices.Contains(n.task.Follows, r.Path); !reactsToChange {
			return false
		}
		return changes[r] || slices.ContainsFunc(ofEarlierRuns, func(change followup.Note) bool {
			return change.Step == r.Path && (r.Key == "" || r.Key == change.Item)
		})
	})
}

// changingTasks are the tasks and items of a plan that have changes.
func (p *Plan) changingTasks() (all []Ref) {
	for _, t := range p.Tasks {
		for _, h := range t.Hosts {
			if len(withoutQuestions(h.Changes)) > 0 {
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
