package engine

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// This file parses the values of --only, such as web or web[a], and adds the tasks (nodes) and for_each items that they name
// to the selection. only.go then adds their dependencies.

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
