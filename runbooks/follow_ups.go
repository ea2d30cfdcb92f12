package runbooks

import (
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/zclconf/go-cty/cty"
)

// statusAttributes lists the attributes of task.NAME that reveal one outcome: a change or a failure. This file finds
// the expressions that read them. For example, `when = task.conf.changed` makes a task a follow-up of conf.
type statusAttributes []string

var (
	changeAttributes  = statusAttributes{"changed", "any_changed", "status"}
	failureAttributes = statusAttributes{"failed", "any_failed", "status"}
)

// tasksTestedByBody returns the paths of the earlier tasks whose attributes q are read in a task's body.
func (bu *builder) tasksTestedByBody(body hcl.Body, q statusAttributes) (paths []string) {
	syntax, ok := body.(*hclsyntax.Body)
	if !ok {
		return nil
	}
	return slices.Compact(slices.Sorted(slices.Values(bu.tasksTestedInBlocks(syntax, q, "each", map[string][]hcl.Traversal{}))))
}

// tasksTestedInBlocks applies tasksTestedByExpr to a body and its nested blocks. iterator names the variable of the
// body's for_each. sources maps each enclosing iterator to the references in its for_each.
func (bu *builder) tasksTestedInBlocks(body *hclsyntax.Body, q statusAttributes, iterator string, sources map[string][]hcl.Traversal) (paths []string) {
	inside := sources
	if forEach := body.Attributes["for_each"]; forEach != nil {
		inside = maps.Clone(sources)
		inside[iterator] = resultsIn(forEach.Expr, sources)
	}
	for name, attr := range body.Attributes {
		if name == "for_each" {
			paths = append(paths, bu.tasksTestedByExpr(attr.Expr, q, sources)...)
		} else {
			paths = append(paths, bu.tasksTestedByExpr(attr.Expr, q, inside)...)
		}
	}
	for _, b := range body.Blocks {
		paths = append(paths, bu.tasksTestedInBlocks(b.Body, q, iteratorOf(b), inside)...)
	}
	return paths
}

// resultsIn returns the references in an expression that may lead to task results. An iterator is replaced by its entry
// in sources.
func resultsIn(expr hcl.Expression, sources map[string][]hcl.Traversal) (used []hcl.Traversal) {
	seen := map[string]bool{}
	for _, t := range expr.Variables() {
		if root := t.RootName(); root == "task" || root == itemKind || (sources[root] == nil && (root == "local" || root == "arg")) {
			used = append(used, t)
		} else if !seen[root] {
			used, seen[root] = append(used, sources[root]...), true
		}
	}
	return used
}

// linkRollingFollowUps makes the tasks of a rolling block follow-ups of the tasks whose changes its `over` tests.
func (bu *builder) linkRollingFollowUps(r *engine.Rolling, over hcl.Expression, p position) {
	if syntax, ok := over.(hclsyntax.Expression); ok {
		for _, t := range (&engine.Runbook{Steps: r.Steps}).Tasks() {
			t.Follows = slices.Compact(slices.Sorted(slices.Values(append(bu.tasksTestedByExpr(syntax, changeAttributes, nil), t.Follows...))))
			bu.addTaskReferences(t, syntax, p)
		}
	}
}

// tasksTestedByExpr returns the paths of the tasks whose attributes q an expression reads, directly or through
// iterators.
func (bu *builder) tasksTestedByExpr(expr hclsyntax.Expression, q statusAttributes, sources map[string][]hcl.Traversal) (paths []string) {
	asks := q.areReadBy(expr)
	for _, t := range bu.env.usesOf(resultsIn(expr, sources)).tasks {
		answers := slices.Contains([]string{"", "results", "items"}, t.attr) || slices.Contains(q, t.attr)
		if !answers || !(asks || q.areReadInBinding(t)) {
			continue
		}
		for _, shape := range t.shapes() {
			paths = append(paths, valuesOf(shape.engineTasks(), func(s *taskShape) string { return s.task.Path })...)
		}
	}
	return paths
}

func (q statusAttributes) areReadInBinding(t taskUse) bool {
	return (t.asksChange && slices.Equal(q, changeAttributes)) || (t.asksFailure && slices.Equal(q, failureAttributes))
}

// passesWholeResult recognises { conf = task.conf }, with which a template can read any attribute of the result.
func passesWholeResult(item hclsyntax.ObjectConsItem) bool {
	reference, ok := item.ValueExpr.(*hclsyntax.ScopeTraversalExpr)
	return ok && reference.Traversal.RootName() == "task" && len(reference.Traversal) == 2
}

// areReadBy reports whether an expression reads one of the attributes from any value, including a loop variable.
func (q statusAttributes) areReadBy(expr hclsyntax.Expression) (asks bool) {
	_ = hclsyntax.VisitAll(expr, func(n hclsyntax.Node) hcl.Diagnostics {
		if literal, ok := n.(*hclsyntax.LiteralValueExpr); ok { // as in lookup(task.conf, "changed", false)
			asks = asks || literal.Val.RawEquals(cty.StringVal(q[0]))
		}
		if object, ok := n.(*hclsyntax.ObjectConsExpr); ok && slices.Equal(q, changeAttributes) {
			asks = asks || slices.ContainsFunc(object.Items, passesWholeResult)
		}
		asks = asks || slices.ContainsFunc(attributeNamesIn(n), func(name string) bool { return slices.Contains(q, name) })
		return nil
	})
	return asks
}
