package engine

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/depends"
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
// A plan may also fail because a task was left out, such as the one that creates a guest's storage. Package depends finds that
// task, and the error gets a hint: "add --only storage".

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

// unselectedTask describes what an unselected task or item would create.
type unselectedTask struct {
	depends.Task
	flag string // the flag that would select it: "--only storage"
}

// suggestUnselectedTasks adds the hint to the failed plan of task t: to each of its refusals, or else to its plain error.
func (h *HostPlan) suggestUnselectedTasks(t depends.Task, unselected []unselectedTask) {
	if hint := unselectedTaskHint(t, h.Error, unselected); len(h.Refused) == 0 && hint != "" {
		h.Error += "; " + hint
	}
	for i, r := range h.Refused {
		if hint := unselectedTaskHint(t, r.Saw, unselected); hint != "" {
			refusal := *r
			refusal.Fix = hint
			if r.Fix != "" {
				refusal.Fix += "; or " + r.Fix
			}
			h.Refused[i] = &refusal
			h.Error = h.Refused.Error()
		}
	}
}

// unselectedTaskHint returns the hint for one problem of task t, or "". It first looks for tasks that create an object which t
// names. Only if there are none does it accept general prerequisites, such as the task that creates the cluster.
func unselectedTaskHint(t depends.Task, problem string, unselected []unselectedTask) string {
	for _, byName := range []bool{true, false} {
		var flags []string
		for _, u := range unselected {
			if u.ExclusionExplains(t, problem, byName) {
				flags = append(flags, u.flag)
			}
		}
		if len(flags) > 0 {
			return "this task may depend on a task that is not selected: add " + strings.Join(flags, " ")
		}
	}
	return ""
}

// unselectedUpTo describes the tasks and items up to n that the selection leaves out, as far as their arguments are known.
// It includes n, because one of its items may need another.
func (p *planner) unselectedUpTo(n *node) (all []unselectedTask) {
	s := p.b.rb.only
	if s == nil {
		return nil
	}
	for _, other := range s.fullBook.nodes[:n.index+1] {
		for part, item := range s.itemRefs(other) {
			if isTaskItself := other.index == n.index && item == nil; s.covers(part) || isTaskItself {
				continue
			}
			h := &HostPlan{args: other.task.Module.NewArgs()} // The task has no plan, and describeDependencies needs only its arguments.
			if args, _, _ := other.task.Args(Scope{Item: item}); args != nil {
				h.args = args
			}
			all = append(all, unselectedTask{p.describeDependencies(other, h), s.onlyFlag(part)})
		}
	}
	return all
}
