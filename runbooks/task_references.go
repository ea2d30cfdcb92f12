package runbooks

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// The engine never sees HCL, but must know whose results a task uses. This file finds that out from the task's syntax:
//
//	task.disks.changed          uses the whole task disks
//	task.disks.items["a"]       uses only the item "a" of its for_each
//	task.disks.items[each.key]  uses another item for each of the task's own items
//	local.size                  uses whatever that local value refers to
//
// Each use becomes an engine.Ref: the path of an engine task, and an item's key or else anyItemKey.
//
// HCL parses a reference into a traversal of constant steps, which does not include a computed key such as each.key.

// addTaskReferences adds the references in node to those that t.Refers returns. node is the task's body, or the `over`
// expression of its rolling block.
func (bu *builder) addTaskReferences(t *engine.Task, node hclsyntax.Node, pos position) {
	previous, env := t.Refers, bu.env
	indirect := env.refsInBindings(node)
	t.Refers = func(item *engine.Item) (refs []engine.Ref) {
		if previous != nil {
			refs = previous(item)
		}
		refs = append(refs, env.directRefs(t, node, item, pos.visible)...)
		return slices.Compact(append(refs, indirect...))
	}
}

// directRefs returns the references that are written in node itself. item is the value of `each`, and may be nil.
//
// HCL parses task.disks.items[each.key] into an index node, whose child is the traversal task.disks.items. A child cannot see
// its parent, so the loop notes the key at the parent, and looks it up when it gets to the child.
func (e *environment) directRefs(t *engine.Task, node hclsyntax.Node, item *engine.Item, earlier visibleTasks) (refs []engine.Ref) {
	keyAfter := map[hcl.Range]hcl.Expression{} // by the source range of the indexed expression
	for _, n := range syntaxNodesIn(node) {
		switch n := n.(type) {
		case *hclsyntax.IndexExpr:
			keyAfter[n.Collection.Range()] = n.Key
		case *hclsyntax.Attribute: // Treat `for_each = task.disks.items` as task.disks.items["a"] if the item is "a".
			loopsOverItemsOfOtherTask := t.ItemsOf != ""
			if isForEachOf(node, n) && loopsOverItemsOfOtherTask && item != nil {
				keyAfter[n.Expr.Range()] = &hclsyntax.LiteralValueExpr{Val: cty.StringVal(item.Key)}
			}
		case *hclsyntax.ScopeTraversalExpr:
			if n.Traversal.RootName() != "task" {
				continue
			}
			if key, notNull := e.itemKey(n.Traversal, keyAfter[n.Range()], item); notNull { // a null key selects no item
				refs = append(refs, e.resolveTaskReference(n.Traversal, key, earlier)...)
			}
		}
	}
	return refs
}

// syntaxNodesIn lists root and all nodes below it, each parent before its children.
func syntaxNodesIn(root hclsyntax.Node) (nodes []hclsyntax.Node) {
	_ = hclsyntax.VisitAll(root, func(n hclsyntax.Node) hcl.Diagnostics {
		nodes = append(nodes, n)
		return nil
	})
	return nodes
}

// isForEachOf reports whether attr is the for_each of node itself, and not that of a dynamic block inside it.
func isForEachOf(node hclsyntax.Node, attr *hclsyntax.Attribute) bool {
	body, isBody := node.(*hclsyntax.Body)
	return attr.Name == "for_each" && isBody && body.Attributes["for_each"] == attr
}

// resolveTaskReference converts task.NAME. If the name is computed, the reference may mean any earlier task.
func (e *environment) resolveTaskReference(reference hcl.Traversal, key string, earlier visibleTasks) (refs []engine.Ref) {
	name, isLiteral := step(reference, 1) // the NAME of task.NAME
	names := []string{name}
	if !isLiteral {
		names = earlier.names()
	}
	for _, name := range names {
		if shape := e.tasks[name]; shape != nil {
			refs = append(refs, shape.refs(key)...)
		}
	}
	return refs
}

// refsInBindings returns the references that node makes indirectly: through local values, arguments and runbook outputs.
func (e *environment) refsInBindings(node hclsyntax.Node) (refs []engine.Ref) {
	for _, use := range e.usesOf(variablesInSourceOrder(node)).tasks {
		if !use.indirect {
			continue
		}
		for _, shape := range use.shapes() {
			refs = append(refs, shape.refs(use.item)...)
		}
	}
	return refs
}

func variablesInSourceOrder(node hclsyntax.Node) (variables []hcl.Traversal) {
	switch node := node.(type) {
	case *hclsyntax.Body:
		variables = bodyVariables(node)
	case hclsyntax.Expression:
		variables = node.Variables()
	}
	slices.SortFunc(variables, func(a, b hcl.Traversal) int { return a.SourceRange().Start.Byte - b.SourceRange().Start.Byte })
	return variables
}

// The positions of `items` and of a constant key in the traversal.
const (
	itemsAttributeStep = 2
	itemKeyStep        = 3
)

// anyItemKey stands for the key in a reference that may read any item of a task.
const anyItemKey = ""

// itemKey returns the key of the item that a reference reads, or anyItemKey if that cannot be determined. computedKey may
// be nil, and is evaluated with the given value of `each`. readsItem is false only for a null key, which selects nothing.
func (e *environment) itemKey(t hcl.Traversal, computedKey hcl.Expression, each *engine.Item) (key string, readsItem bool) {
	if attribute, _ := step(t, itemsAttributeStep); attribute != "items" {
		return anyItemKey, true
	}
	if literal, isString := step(t, itemKeyStep); isString {
		return literal, true
	}
	if len(t) > itemKeyStep {
		if number, ok := t[itemKeyStep].(hcl.TraverseIndex); ok {
			return itemKeyOfValue(number.Key)
		}
		return anyItemKey, true
	}
	if computedKey == nil {
		return anyItemKey, true
	}
	ctx := e.context(engine.Scope{Item: each}, e.usesOf(computedKey.Variables()))
	value, diags := computedKey.Value(ctx)
	if diags.HasErrors() {
		return anyItemKey, true
	}
	return itemKeyOfValue(value)
}

// itemKeyOfValue converts the value of a key to the results of itemKey.
func itemKeyOfValue(value cty.Value) (key string, readsItem bool) {
	text, err := convert.Convert(value, cty.String)
	switch {
	case err != nil || text.IsMarked() || !text.IsKnown(): // Secrets are marked.
		return anyItemKey, true
	case text.IsNull():
		return "", false
	}
	return text.AsString(), true
}

// itemsSource handles a reference without a key: with for_each = task.disks.items, each item depends on the item of "disks"
// that has the same key. It returns the path of that task, or "" for any other expression.
func (bu *builder) itemsSource(forEach hcl.Expression) string {
	source := bu.env.taskOfItemsReference(forEach)
	if source == nil || source.usesRunbook {
		return ""
	}
	first := source.engineTasks()[0]
	if !first.items { // the task has no for_each
		return ""
	}
	return cmp.Or(source.path, first.task.Path) // source.path is set if there is one engine task per item
}

// refs returns the engine tasks that produce the item with a key.
func (s *taskShape) refs(key string) []engine.Ref {
	// If the keys are known only during the run, the tasks are numbered (disks[0], disks[1]), and any of them may get the item.
	if s.loop != nil && s.loop.numbered {
		key = anyItemKey
	}
	if s.usesRunbook && key != anyItemKey {
		if call := s.byItem[key]; call != nil {
			return call.refs(anyItemKey)
		}
		return s.refs(anyItemKey) // no call has that key, so use all calls
	}
	if oneTaskRunsAllItems := s.items; oneTaskRunsAllItems {
		return []engine.Ref{{Path: s.task.Path, Key: key}}
	}
	var refs []engine.Ref
	for _, built := range s.engineTasks() {
		hasForEach := built.items
		forOtherItem := key != anyItemKey && hasForEach && !strings.HasSuffix(built.name, "["+key+"]")
		if !forOtherItem {
			refs = append(refs, engine.Ref{Path: built.task.Path})
		}
	}
	return refs
}
