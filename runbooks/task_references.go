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

// The engine never sees HCL, but must know which earlier tasks a task depends on. This file finds references such as
// task.disks.items["a"] in a task's expressions, and converts them to engine.Ref values: the path of a task and, if
// only one for_each item is read, its key.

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
	// keys has the KEY of each task.NAME.items[KEY], by the range of task.NAME.items. The walk visits parents first.
	keys := map[hcl.Range]hcl.Expression{}
	_ = hclsyntax.VisitAll(node, func(n hclsyntax.Node) hcl.Diagnostics {
		switch n := n.(type) {
		case *hclsyntax.Attribute:
			// With for_each = task.NAME.items, each item depends only on the item with the same key.
			loopsOverTask := n.Name == "for_each" && t.ItemsOf != "" && forEachOf(node) == n
			if loopsOverTask && item != nil {
				keys[n.Expr.Range()] = &hclsyntax.LiteralValueExpr{Val: cty.StringVal(item.Key)}
			}
		case *hclsyntax.IndexExpr:
			keys[n.Collection.Range()] = n.Key
		case *hclsyntax.ScopeTraversalExpr:
			if n.Traversal.RootName() != "task" {
				break
			}
			if key, used := e.itemKey(n.Traversal, keys[n.Range()], item); used {
				refs = append(refs, e.resolveTaskReference(n.Traversal, key, earlier)...)
			}
		}
		return nil
	})
	return refs
}

// resolveTaskReference converts task.NAME. If the name is computed, the reference may mean any earlier task.
func (e *environment) resolveTaskReference(reference hcl.Traversal, key string, earlier visibleTasks) (refs []engine.Ref) {
	name, isLiteral := step(reference, 1)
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

// refs returns the references to the task's item with this key, or to the whole task if key is "".
func (s *taskShape) refs(key string) (refs []engine.Ref) {
	if s.loop != nil && s.loop.numbered {
		key = "" // in a loop over results, only the run decides which call gets an item (call_loops.go)
	}
	if s.usesRunbook && key != "" { // all tasks of that item's call, or of all calls if no call has the key
		return cmp.Or(s.byItem[key], s).refs("")
	}
	if s.items { // one engine task runs all items
		return []engine.Ref{{Path: s.task.Path, Key: key}}
	}
	for _, part := range s.engineTasks() { // a plain task, the tasks of a called runbook, or one task NAME[KEY] per item
		if key == "" || !part.items || strings.HasSuffix(part.name, "["+key+"]") {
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

// itemKey returns the key in task.NAME.items[KEY], or "" if the reference may mean any item. index is the expression of
// a computed KEY, or nil. used is false for a null key, which can occur only in a branch that is not taken.
func (e *environment) itemKey(t hcl.Traversal, index hcl.Expression, item *engine.Item) (key string, used bool) {
	if part, _ := step(t, 2); part != "items" {
		return "", true
	}
	v := cty.DynamicVal
	if len(t) > 3 { // a literal key follows task.NAME.items, either a string or a number
		if key, ok := step(t, 3); ok {
			return key, true
		}
		if at, ok := t[3].(hcl.TraverseIndex); ok {
			v = at.Key
		}
	} else if index != nil {
		if computed, diags := index.Value(e.context(engine.Scope{Item: item}, e.usesOf(index.Variables()))); !diags.HasErrors() {
			v = computed
		}
	}
	text, err := convert.Convert(v, cty.String)
	switch {
	case err != nil || text.IsMarked() || !text.IsKnown():
		return "", true
	case text.IsNull():
		return "", false
	}
	return text.AsString(), true
}

// itemsSource is the path of NAME in for_each = task.NAME.items; "" for any other expression.
func (bu *builder) itemsSource(forEach hcl.Expression) string {
	t, diags := hcl.AbsTraversalForExpr(forEach)
	if diags.HasErrors() || len(t) != 3 || t.RootName() != "task" {
		return ""
	}
	name, _ := step(t, 1)
	attribute, _ := step(t, 2)
	source := bu.env.tasks[name]
	if attribute != "items" || source == nil || source.usesRunbook {
		return ""
	}
	first := source.engineTasks()[0]
	if !first.items { // the task has no for_each
		return ""
	}
	return cmp.Or(source.path, first.task.Path) // source.path is set if there is one engine task per item
}
