package engine

import (
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// A task that --only selects cannot always run alone. The selection also gets:
//
//  1. the tasks and for_each items whose results it uses;
//  2. the rescue and always sections of the blocks around it;
//  3. in a rolling block, the supporting tasks: checks, hooks, the drain and the return to service;
//  4. the earlier gates that protect it. A gate protects the rest of its runbook, including the runbooks called from there.
//     A runbook that has only gates protects everything after it.

// addDependencies applies the rules once to every task. It iterates backwards, because tasks refer only to earlier tasks.
func (s *selection) addDependencies() {
	for _, n := range slices.Backward(s.fullBook.nodes) {
		if s.isRequiredSafeguard(n) {
			s.add(Ref{Path: n.task.Path})
		}
		if s.selectedPaths[n.task.Path] {
			s.addTasksUsedBy(n)
		}
	}
}

// addTasksUsedBy applies rule 1 to the selected items of a task. It deselects the task if none of those items exists, which
// can happen because a reference in try() may name any key.
func (s *selection) addTasksUsedBy(n *node) {
	hasSelectedPart := false
	for part, item := range s.itemRefs(n) {
		if isWholeTask := item == nil; isWholeTask || s.covers(part) {
			hasSelectedPart = true
			for _, used := range n.task.refers(item) {
				s.add(used)
			}
		}
	}
	s.selectedPaths[n.task.Path] = hasSelectedPart
}

// refers returns the tasks and items whose results the task uses for an item, which may be nil.
func (t *Task) refers(item *Item) []Ref {
	if t.Refers == nil {
		return nil
	}
	return t.Refers(item)
}

// isRequiredSafeguard reports whether a selected task must not run without n, by rules 2 to 4.
func (s *selection) isRequiredSafeguard(n *node) bool {
	if n.isInBlock() && s.anySelected(n.cleansUpAfter) {
		return true
	}
	if rollingBlock := n.block; rollingBlock != nil {
		isSupporting := n.isSupportingTask() || n.spec.Purpose == module.Check
		return isSupporting && s.anySelected(func(other *node) bool { return other.block == rollingBlock })
	}
	return n.isSafetyGate() && s.gateProtectsSelection(n)
}

func (n *node) isSafetyGate() bool { return traits.Of(n.task.Module).Guards }

// gateProtectsSelection reports whether a selected task relies on a gate (rule 4).
func (s *selection) gateProtectsSelection(gate *node) bool {
	runbookPrefix := path.Dir(gate.task.Path) + "/"
	runbookHasWork := slices.ContainsFunc(s.fullBook.nodes, func(n *node) bool {
		return strings.HasPrefix(n.task.Path, runbookPrefix) && !n.isSafetyGate()
	})
	return s.anySelected(func(n *node) bool {
		isCovered := !runbookHasWork || strings.HasPrefix(n.task.Path, runbookPrefix)
		return n.index > gate.index && isCovered && !runInParallel(s.fullBook.rb.Steps, gate.task, n.task)
	})
}
