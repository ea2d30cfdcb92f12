package engine

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/zclconf/go-cty/cty"
)

// NotSelected is TaskPlan.Skipped of the tasks that Runbook.Only leaves out.
const NotSelected = "left out by --only"

// Ref is a task by its path, or one of its items.
type Ref struct {
	Path string
	// Key is that of the item; "" for the whole task.
	Key string
}

// selection is the part of a runbook that --only selects. It has its own copy of the task list, which is never
// planned.
type selection struct {
	fullBook      *book
	requested     []Ref           // what the user has named
	displayNames  []string        // the same as short names, for display
	selectedRefs  map[Ref]bool    // everything that is selected: what the user has named, and its dependencies
	selectedPaths map[string]bool // the paths of the tasks that are selected, wholly or with some items
}

// Only returns the runbook with all tasks left out but those that the selectors name, and what those need (ADR 87).
// A selector is TASK or TASK[KEY]. TASK may also be a used runbook or a rolling block.
func (rb *Runbook) Only(selectors []string) (*Runbook, error) {
	if len(selectors) == 0 {
		return rb, nil
	}
	s := &selection{fullBook: &book{rb: rb, byTask: map[*Task]*node{}}, selectedRefs: map[Ref]bool{}, selectedPaths: map[string]bool{}}
	s.fullBook.flatten(rb.Steps, nil)
	for _, text := range selectors {
		if err := s.addSelector(text); err != nil {
			return nil, fmt.Errorf("--only %s: %w", text, err)
		}
	}
	for size := 0; size < len(s.selectedRefs); { // Repeat until nothing is added.
		size = len(s.selectedRefs)
		s.addDependencies()
	}
	if err := s.rejectPartOfBuiltIn(); err != nil {
		return nil, err
	}
	part := *rb
	part.only = s
	return &part, nil
}

// rejectPartOfBuiltIn fails if some, but not all, tasks of a built-in runbook are selected.
func (s *selection) rejectPartOfBuiltIn() error {
	for _, n := range s.fullBook.nodes {
		builtIn := n.task.Procedure // The path of the task's built-in runbook, if it is in one.
		isMissing := builtIn != "" && !s.selectedPaths[n.task.Path]
		if !isMissing || !s.anySelected(func(o *node) bool { return o.task.Procedure == builtIn }) {
			continue
		}
		advice := "run the runbook without --only"
		if builtIn != s.fullBook.rb.Name {
			advice = "select the whole runbook: --only " + s.selectorOf(Ref{Path: builtIn})
		}
		return fmt.Errorf("--only cannot select part of a built-in runbook, because its tasks are only safe together.\nInstead, %s", advice)
	}
	return nil
}

// Selectors are the names that Only takes for the tasks of a runbook, and for the items that are known before a run.
func (rb *Runbook) Selectors() (names []string) {
	s := &selection{fullBook: &book{rb: rb, byTask: map[*Task]*node{}}}
	s.fullBook.flatten(rb.Steps, nil)
	for _, n := range s.fullBook.nodes {
		names = append(names, s.selectorOf(Ref{Path: n.task.Path}))
		items, _ := s.items(n)
		for _, item := range items {
			names = append(names, s.selectorOf(Ref{n.task.Path, item.Key}))
		}
	}
	return slices.Compact(names)
}

// selectorOf formats a reference as a value for --only.
func (s *selection) selectorOf(r Ref) string {
	if r.Key != "" && !strings.HasSuffix(r.Path, "["+r.Key+"]") {
		r.Path += "[" + r.Key + "]"
	}
	return strings.TrimPrefix(r.Path, s.fullBook.rb.Name+"/")
}

// onlyFlag returns the shell-quoted --only flag that selects a reference.
func (s *selection) onlyFlag(r Ref) string {
	return "--only " + shellescape.Quote(s.selectorOf(r))
}

// items returns the for_each items of a task, as far as they are known before a run. If the for_each iterates over another
// task (ItemsOf), that task is either a single step "web", or one step for each item: "web[a]", "web[b]".
func (s *selection) items(n *node) (items []Item, known bool) {
	if n.task.ItemsOf != "" { // The for_each iterates over another task's items, so only the keys are known.
		for _, o := range s.fullBook.nodes {
			if o.task.Path != n.task.ItemsOf && !strings.HasPrefix(o.task.Path, n.task.ItemsOf+"[") {
				continue
			}
			some, ok := s.items(o) // one, if each item is a step of its own
			for _, item := range some {
				items = append(items, Item{Key: item.Key, Value: cty.DynamicVal})
			}
			known = ok
		}
		return items, known
	}
	if n.task.Items == nil {
		return nil, false
	}
	items, unknown, problems := n.task.Items(Scope{})
	return items, unknown == nil && !problems.HasErrors()
}

// itemRefs yields what a task consists of: its items where they are known, or else itself with a nil item.
func (s *selection) itemRefs(n *node) iter.Seq2[Ref, *Item] {
	return func(yield func(Ref, *Item) bool) {
		items, _ := s.items(n)
		if len(items) == 0 {
			yield(Ref{Path: n.task.Path}, nil)
		}
		for i := range items {
			if !yield(Ref{n.task.Path, items[i].Key}, &items[i]) {
				return
			}
		}
	}
}

func (s *selection) add(r Ref) { s.selectedRefs[r], s.selectedPaths[r.Path] = true, true }

func (s *selection) covers(r Ref) bool { return s.selectedRefs[r] || s.selectedRefs[Ref{Path: r.Path}] }

// anySelected reports whether a selected task meets a condition.
func (s *selection) anySelected(is func(*node) bool) bool {
	return slices.ContainsFunc(s.fullBook.nodes, func(n *node) bool { return s.selectedPaths[n.task.Path] && is(n) })
}
