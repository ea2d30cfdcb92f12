package engine

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
)

// --only restricts a run to some tasks and for_each items, such as web or web[a]. They cannot always run alone, so the selection
// also gets:
//
//  1. the tasks and for_each items whose results it uses;
//  2. the rescue and always sections of the blocks around it;
//  3. in a rolling block, the supporting tasks: checks, hooks, the drain and the return to service;
//  4. the earlier gates that protect it. A gate protects the rest of its runbook, including the runbooks called from there.
//     A runbook that has only gates protects everything after it.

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

// selectorForm matches TASK or TASK[KEY]. KEY may be in single or double quotes.
var selectorForm = lazy.Compile(`^([^\[]+)(?:\[(?:"(.+)"|'(.+)'|(.+))\])?$`)

// addSelector handles one value of --only.
func (s *selection) addSelector(text string) error {
	if s.selectItemSteps(text) {
		return nil
	}
	parts := selectorForm.FindStringSubmatch(strings.TrimSpace(text))
	if parts == nil {
		return errors.New("write TASK or 'TASK[KEY]'")
	}
	nodes, err := s.find(parts[1])
	if err != nil {
		return err
	}
	key := cmp.Or(parts[2:]...) // One group for each way of quoting.
	if key != "" && (len(nodes) > 1 || nodes[0].task.Items == nil) {
		return fmt.Errorf("%s has no for_each, so it has no items", parts[1])
	}
	for _, n := range nodes {
		r := Ref{n.task.Path, key}
		if items, known := s.items(n); key != "" && known && !slices.ContainsFunc(items, hasKey(key)) {
			return unknownItemError(key, items)
		}
		s.addRequested(r)
	}
	name := parts[1]
	if len(nodes) == 1 {
		name = s.selectorOf(Ref{nodes[0].task.Path, key})
	}
	s.displayNames = lists.AppendNew(s.displayNames, name)
	return nil
}

// addRequested selects what the user has named, as opposed to a dependency.
func (s *selection) addRequested(r Ref) {
	s.requested = append(s.requested, r)
	s.add(r)
}

// selectItemSteps handles a for_each that was expanded into one step for each item, so that the key is part of a task's path.
// It reports whether text selects any such step. "web[a]" selects that path, "web" selects web[a] and web[b], and "all[a]"
// selects the tasks inside that item, such as all[a]/web.
func (s *selection) selectItemSteps(text string) (found bool) {
	given := strings.NewReplacer(`["`, "[", `"]`, "]", "['", "[", "']", "]").Replace(strings.TrimPrefix(text, "task."))
	for _, n := range s.fullBook.nodes {
		r := Ref{Path: n.task.Path}
		rest, ok := strings.CutPrefix(s.selectorOf(r), given)
		if !ok || !strings.Contains(r.Path, "[") {
			continue
		}
		isInsideItem := strings.HasPrefix(rest, "/") && strings.Contains(given, "[")
		if rest == "" || rest[0] == '[' || isInsideItem {
			found = true
			s.addRequested(r)
		}
	}
	if found {
		s.displayNames = lists.AppendNew(s.displayNames, given)
	}
	return found
}

// find returns the tasks that a name stands for. It tries the path of a task, then the name of a block or called runbook,
// and finally the end of a task's path, which must be unique.
func (s *selection) find(given string) ([]*node, error) {
	root := s.fullBook.rb.Name + "/"
	name := strings.Trim(strings.ReplaceAll(strings.TrimPrefix(given, "task."), ".", "/"), "/")
	for _, full := range []string{root + name, name} {
		if n := s.fullBook.byPath(full); n != nil {
			return []*node{n}, nil
		}
		isInside := func(n *node) bool {
			// A task's path omits its rolling block: the task main/reboot may be in the block main/nodes.
			inRollingBlock := n.isInRollingBlock() && path.Dir(n.task.Path)+"/"+path.Base(n.block.Name) == full
			return inRollingBlock || slices.Contains(n.task.Blocks, full) || strings.HasPrefix(n.task.Path, full+"/")
		}
		if nodes := lists.Filter(s.fullBook.nodes, isInside); len(nodes) > 0 {
			return nodes, nil
		}
	}
	return s.findByEndOfPath(name)
}

// findByEndOfPath returns the one task whose path ends in name, or whose module and name match it.
func (s *selection) findByEndOfPath(name string) ([]*node, error) {
	names := func(nodes []*node) []string {
		return lists.Map(nodes, func(n *node) string { return s.selectorOf(Ref{Path: n.task.Path}) })
	}
	matches := lists.Filter(s.fullBook.nodes, func(n *node) bool {
		return strings.HasSuffix(n.task.Path, "/"+name) || n.spec.Name+"/"+path.Base(n.task.Path) == name // as in vm.web
	})
	switch {
	case len(matches) > 1:
		return nil, fmt.Errorf("several tasks have that name: %s", strings.Join(names(matches), ", "))
	case len(matches) == 0:
		return nil, fmt.Errorf("the runbook %q has no such task.%s", s.fullBook.rb.Name, suggestNames(name, names(s.fullBook.nodes)))
	}
	return matches, nil
}

func hasKey(key string) func(Item) bool { return func(item Item) bool { return item.Key == key } }

func unknownItemError(key string, items []Item) error {
	keys := lists.Map(items, func(item Item) string { return item.Key })
	return fmt.Errorf("the task has no item %q.%s", key, suggestNames(key, keys))
}

// suggestNames suggests the name that the user may have meant, and lists up to 30 available names.
func suggestNames(given string, names []string) string {
	const most = 30
	hint := diag.DidYouMean(given, names)
	if len(names) > most {
		names = append(names[:most:most], fmt.Sprintf("and %d more", len(names)-most))
	}
	return hint + "\nAvailable: " + cmp.Or(strings.Join(names, ", "), "none")
}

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

// The tags with a meaning of their own, as in Ansible.
const (
	// tagAlways runs a task whatever --tags selects. Only --skip-tags leaves it out.
	tagAlways = "always"
	// tagNever leaves a task out unless --tags names one of its tags.
	tagNever = "never"
)

// leftOutByTags says why a task with these tags does not run; "" if it does.
func leftOutByTags(tags, wanted, skipped []string) string {
	has := func(tag string) bool { return slices.Contains(tags, tag) }
	switch {
	case slices.ContainsFunc(skipped, has):
		return "excluded by --skip-tags"
	case has(tagAlways) || slices.ContainsFunc(wanted, has):
		return ""
	case has(tagNever):
		return `it has the tag "never"; select one of its tags with --tags to run it`
	case len(wanted) > 0:
		return "excluded by --tags"
	}
	return ""
}
