package engine

import (
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// With --only, a run is restricted to a selection of tasks and for_each items, which only.go computes. This file applies the
// selection to the flattened runbook (book).

// applySelection applies --only to a task: it excludes the task, or restricts its for_each to the selected items.
func (b *book) applySelection(n *node) {
	s, t := b.rb.only, n.task
	if s == nil || s.covers(Ref{Path: t.Path}) { // The whole task runs.
		return
	}
	if hasSelectedItems := s.selectedPaths[t.Path]; !hasSelectedItems {
		n.left, n.leftCode = NotSelected, reasons.NotSelected // A task with such a reason is left out of the run.
		return
	}
	if t.Items != nil {
		narrowed := *t
		narrowed.Items = func(scope Scope) ([]Item, *Unknown, diag.List) { return b.evaluateSelectedItems(s, t, scope) }
		n.task, n.narrowed = &narrowed, true
	}
}

// evaluateSelectedItems evaluates a for_each and keeps the selected items. It fails if the user has named an item that no host has.
func (b *book) evaluateSelectedItems(s *selection, t *Task, scope Scope) ([]Item, *Unknown, diag.List) {
	all, unknown, problems := t.Items(scope)
	if unknown == nil && !problems.HasErrors() {
		for _, r := range s.requested {
			if r.Path == t.Path && !slices.ContainsFunc(all, hasKey(r.Key)) && !b.otherHostMayHave(t, scope, r.Key) {
				problems = diag.Error("Unknown item", fmt.Sprintf("%s: %v", s.onlyFlag(r), unknownItemError(r.Key, all)), t.Range)
				break
			}
		}
	}
	return slices.DeleteFunc(all, func(item Item) bool { return !s.selectedRefs[Ref{t.Path, item.Key}] }), unknown, problems
}

// skipsRollingBlock reports whether --only selects no task of a rolling block. Its pauses and soaks are then skipped
// too.
func (b *book) skipsRollingBlock(block *Rolling) bool {
	s := b.rb.only // it knows tasks by their paths, since the steps may have been copied since
	return s != nil && !slices.ContainsFunc(b.nodes, func(n *node) bool { return n.block == block && s.selectedPaths[n.task.Path] })
}
