package engine

import (
	"cmp"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/followup"
)

// Suppose that a runbook has the tasks "version", "conf" and "restart". conf uses the result of version, and restart is a
// follow-up of conf. If `pxrun apply --only conf` changes conf, it ends with this summary (event.Partial):
//
//	Only:    conf      what the user has named
//	Added:   version   what was selected too, as a dependency
//	LeftOut: 1         the number of tasks that do not run
//	Owed:    restart   the follow-ups that stay pending
//
// --only can also select single items of a for_each. A Ref names such an item or, without a Key, a whole task.

// describeSelection builds that summary from the tasks and items that have changes. It returns nil without --only.
func (b *book) describeSelection(changed []Ref) *event.Partial {
	only := b.rb.only
	if only == nil {
		return nil
	}
	summary := &event.Partial{Only: only.displayNames}
	hasChanged := map[Ref]bool{}
	for _, ref := range changed {
		hasChanged[ref] = true
		hasChanged[Ref{Path: ref.Path}] = true
	}
	for _, n := range b.nodes {
		runs := n.isSelectedForRun() // Tags can exclude even a task that --only selects.
		if !runs {
			summary.LeftOut++
		}
		wholeTask := Ref{Path: n.task.Path}
		if isWhollySelected := only.selectedRefs[wholeTask]; isWhollySelected {
			if runs && !only.isNamedByUser(wholeTask) {
				summary.Added = append(summary.Added, only.selectorOf(wholeTask))
			}
			continue
		}
		// If the task runs, some of its items may be dependencies. If it is a follow-up, some may stay pending.
		if runs || n.hasFollowUpSources() {
			b.summarizeItems(summary, n, hasChanged)
		}
	}
	return summary
}

func (s *selection) isNamedByUser(ref Ref) bool { return slices.Contains(s.requested, ref) }

// summarizeItems fills Added and Owed with the items of a task. A task without for_each counts as one item.
func (b *book) summarizeItems(summary *event.Partial, n *node, hasChanged map[Ref]bool) {
	only := b.rb.only
	withAllItems := only.fullBook.nodes[n.index] // n itself has only the selected items.
	for ref, item := range only.itemRefs(withAllItems) {
		if only.isNamedByUser(ref) {
			continue
		}
		if isDependency := only.selectedRefs[ref]; isDependency {
			summary.Added = append(summary.Added, only.selectorOf(ref))
		} else if b.hasChangeToFollowUp(n, item, hasChanged) {
			summary.Owed = append(summary.Owed, only.selectorOf(ref))
		}
	}
}

// hasChangeToFollowUp reports whether a task or item has to follow up a change of this run, or of an earlier run.
func (b *book) hasChangeToFollowUp(n *node, item *Item, hasChanged map[Ref]bool) bool {
	earlierChanges := b.pendingChanges(n, onAllHosts, cmp.Or(item, &Item{}).Key)
	for _, used := range n.task.refers(item) {
		reactsToChange := slices.Contains(n.task.Follows, used.Path)
		if reactsToChange && (hasChanged[used] || includesChangeOf(earlierChanges, used)) {
			return true
		}
	}
	return false
}

func includesChangeOf(changes []followup.Note, ref Ref) bool {
	return slices.ContainsFunc(changes, func(change followup.Note) bool {
		return change.Step == ref.Path && (ref.Key == "" || ref.Key == change.Item)
	})
}

// changingTasks lists the tasks and items with changes, for the summary of a plan.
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

// recordedChanges lists the tasks and items whose changes this process has noted for follow-ups, for the summary of a run.
func (d *followUpState) recordedChanges() []Ref {
	d.mu.Lock()
	defer d.mu.Unlock()
	return lists.Map(d.ownChanges, func(change followup.Note) Ref { return Ref{change.Step, change.Item} })
}
