package runbooks

import (
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/zclconf/go-cty/cty"
)

// The engine never sees HCL, but must know which earlier tasks a task depends on. This file finds references such as
// task.disks.items["a"] in a task's expressions, and converts them to engine.Ref values: the path of a task and, if
// only one for_each item is read, its key.
//
// A direct reference is written in the task itself. An indirect one is in a binding that the task uses: a local value, an
// argument or a runbook's output. A taskShape describes an earlier task block, which may have become several engine tasks.

// addTaskReferences extends t.Refers, which tells the engine the earlier tasks and for_each items whose results t uses.
// node is the task's body, or the `over` expression of its rolling block.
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

// directRefs returns the references that are written in node, for one item of t. item may be nil.
func (e *environment) directRefs(t *engine.Task, node hclsyntax.Node, item *engine.Item, earlier visibleTasks) (refs []engine.Ref) {
	// In task.NAME.items[KEY], the loop meets the index first, and task.NAME.items afterwards. keys carries KEY from one to the
	// other, by the source range of task.NAME.items.
	keys := map[hcl.Range]hcl.Expression{}
	for _, n := range syntaxNodesIn(node) {
		switch n := n.(type) {
		case *hclsyntax.Attribute:
			// `for_each = task.NAME.items`, for which t.ItemsOf is set, is treated like task.NAME.items[each.key].
			isOwnForEach := n.Name == "for_each" && forEachOf(node) == n // and not that of a dynamic block
			loopsOverTask := isOwnForEach && t.ItemsOf != ""
			if loopsOverTask && item != nil {
				keys[n.Expr.Range()] = &hclsyntax.LiteralValueExpr{Val: cty.StringVal(item.Key)}
			}
		case *hclsyntax.IndexExpr:
			keys[n.Collection.Range()] = n.Key
		case *hclsyntax.ScopeTraversalExpr:
			if n.Traversal.RootName() != "task" {
				continue
			}
			if key, used := e.itemKey(n.Traversal, keys[n.Range()], item); used {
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

// refsInBindings are the tasks that a body or an expression refers to through local values, arguments and outputs.
func (e *environment) refsInBindings(node hclsyntax.Node) (refs []engine.Ref) {
	var traversals []hcl.Traversal
	switch node := node.(type) {
	case *hclsyntax.Body:
		traversals = bodyVariables(node)
	case hclsyntax.Expression:
		traversals = node.Variables()
	}
	slices.SortFunc(traversals, func(a, b hcl.Traversal) int { return a.SourceRange().Start.Byte - b.SourceRange().Start.Byte })
	for _, t := range e.usesOf(traversals).tasks {
		if !t.indirect {
			continue
		}
		for _, shape := range t.shapes() {
			refs = append(refs, shape.refs(t.item)...)
		}
	}
	return refs
}

// refs returns references to the engine tasks that produce the item with this key, which may be anyItemKey.
// The task block is one of these:
//   - a call of a runbook for each item: all tasks of that item's call count, or of all calls if it cannot be identified;
//   - one engine task that runs all items: the reference has the key;
//   - one engine task for each item, or a block without for_each: whole tasks count.
func (s *taskShape) refs(key string) (refs []engine.Ref) {
	if s.loop != nil && s.loop.numbered {
		key = anyItemKey // in a loop over results, only the run decides which call gets an item (call_loops.go)
	}
	if s.usesRunbook && key != anyItemKey {
		if callForItem := s.byItem[key]; callForItem != nil {
			return callForItem.refs(anyItemKey)
		}
		return s.refs(anyItemKey)
	}
	if oneTaskRunsAllItems := s.items; oneTaskRunsAllItems {
		return []engine.Ref{{Path: s.task.Path, Key: key}}
	}
	for _, part := range s.engineTasks() { // a plain task, the tasks of a called runbook, or one task NAME[KEY] per item
		forOtherItem := key != anyItemKey && part.items && !strings.HasSuffix(part.name, "["+key+"]")
		if !forOtherItem {
			refs = append(refs, engine.Ref{Path: part.task.Path})
		}
	}
	return refs
}

func forEachOf(node hclsyntax.Node) *hclsyntax.Attribute {
	if body, ok := node.(*hclsyntax.Body); ok {
		return body.Attributes["for_each"]
	}
	return nil
}
