package runbooks

import (
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/zclconf/go-cty/cty"
)

// A task with `when = task.conf.changed` is a follow-up of the task conf, like a handler in Ansible. The engine must
// know that, so that the follow-up still runs if an earlier run stopped between the two tasks. Likewise, a task that
// tests task.conf.failed handles that failure. This file finds both relations in the syntax of a task's expressions,
// for engine.Task.Follows and engine.Task.Handles.

// statusAttributes lists the attributes of task.NAME that reveal one outcome: a change or a failure. The main attribute
// comes first.
type statusAttributes []string

var (
	changeAttributes  = statusAttributes{"changed", "any_changed", "status"}
	failureAttributes = statusAttributes{"failed", "any_failed", "status"}
)

// tasksTestedByBody returns the sorted paths of the earlier tasks that a task's body tests for the outcome.
func (bu *builder) tasksTestedByBody(body hcl.Body, outcome statusAttributes) (paths []string) {
	syntax, ok := body.(*hclsyntax.Body)
	if !ok {
		return nil
	}
	paths = bu.tasksTestedInBlocks(syntax, outcome, "each", map[string][]hcl.Traversal{})
	return slices.Compact(slices.Sorted(slices.Values(paths)))
}

// tasksTestedInBlocks applies tasksTestedByExpr to a body and its nested blocks. iterator names the variable of the
// body's for_each. sources maps each enclosing iterator to the references in its for_each.
func (bu *builder) tasksTestedInBlocks(body *hclsyntax.Body, outcome statusAttributes, iterator string, sources map[string][]hcl.Traversal) (paths []string) {
	inside := sources
	if forEach := body.Attributes["for_each"]; forEach != nil {
		inside = maps.Clone(sources)
		inside[iterator] = resultsIn(forEach.Expr, sources)
	}
	for name, attr := range body.Attributes {
		if name == "for_each" {
			paths = append(paths, bu.tasksTestedByExpr(attr.Expr, outcome, sources)...)
		} else {
			paths = append(paths, bu.tasksTestedByExpr(attr.Expr, outcome, inside)...)
		}
	}
	for _, b := range body.Blocks {
		paths = append(paths, bu.tasksTestedInBlocks(b.Body, outcome, iteratorOf(b), inside)...)
	}
	return paths
}

// resultsIn returns the references in an expression that may lead to task results. An iterator is replaced by its entry
// in sources.
func resultsIn(expr hcl.Expression, sources map[string][]hcl.Traversal) (used []hcl.Traversal) {
	seen := map[string]bool{}
	for _, t := range expr.Variables() {
		root := t.RootName()
		// An iterator may shadow `local` or `arg`. itemKind is the item of a runbook call in a loop over results.
		isLocalOrArgument := sources[root] == nil && (root == "local" || root == "arg")
		if root == "task" || root == itemKind || isLocalOrArgument {
			used = append(used, t)
		} else if !seen[root] {
			seen[root] = true
			used = append(used, sources[root]...)
		}
	}
	return used
}

// linkRollingFollowUps makes the tasks of a rolling block follow-ups of the tasks whose changes its `over` tests.
func (bu *builder) linkRollingFollowUps(r *engine.Rolling, over hcl.Expression, pos position) {
	if syntax, ok := over.(hclsyntax.Expression); ok {
		for _, t := range (&engine.Runbook{Steps: r.Steps}).Tasks() {
			follows := append(bu.tasksTestedByExpr(syntax, changeAttributes, nil), t.Follows...)
			t.Follows = slices.Compact(slices.Sorted(slices.Values(follows)))
			bu.addTaskReferences(t, syntax, pos)
		}
	}
}

// tasksTestedByExpr returns the paths of the tasks that an expression tests for the outcome, directly or through
// iterators.
func (bu *builder) tasksTestedByExpr(expr hclsyntax.Expression, outcome statusAttributes, sources map[string][]hcl.Traversal) (paths []string) {
	isTested := outcome.areReadBy(expr)
	for _, t := range bu.env.usesOf(resultsIn(expr, sources)).tasks {
		// t.attr is the ATTR of task.NAME.ATTR. The whole result (""), its hosts and its items contain the outcome too.
		exposesOutcome := slices.Contains([]string{"", "results", "items"}, t.attr) || slices.Contains(outcome, t.attr)
		testsOutcome := isTested || outcome.areReadInBinding(t)
		if !exposesOutcome || !testsOutcome {
			continue
		}
		for _, shape := range t.shapes() {
			paths = append(paths, valuesOf(shape.engineTasks(), func(s *taskShape) string { return s.task.Path })...)
		}
	}
	return paths
}

// areReadInBinding reports whether the test is inside a local value or an argument through which the task is
// referenced.
func (outcome statusAttributes) areReadInBinding(t taskUse) bool {
	return (t.asksChange && slices.Equal(outcome, changeAttributes)) || (t.asksFailure && slices.Equal(outcome, failureAttributes))
}

// passesWholeResult recognises { conf = task.conf }, with which a template can read any attribute of the result.
func passesWholeResult(item hclsyntax.ObjectConsItem) bool {
	reference, ok := item.ValueExpr.(*hclsyntax.ScopeTraversalExpr)
	return ok && reference.Traversal.RootName() == "task" && len(reference.Traversal) == 2
}

// areReadBy reports whether an expression reads one of the attributes from any value, including a loop variable.
func (outcome statusAttributes) areReadBy(expr hclsyntax.Expression) (isTested bool) {
	_ = hclsyntax.VisitAll(expr, func(n hclsyntax.Node) hcl.Diagnostics {
		if literal, ok := n.(*hclsyntax.LiteralValueExpr); ok { // as in lookup(task.conf, "changed", false)
			isTested = isTested || literal.Val.RawEquals(cty.StringVal(outcome[0]))
		}
		if object, ok := n.(*hclsyntax.ObjectConsExpr); ok && slices.Equal(outcome, changeAttributes) {
			isTested = isTested || slices.ContainsFunc(object.Items, passesWholeResult)
		}
		isTested = isTested || slices.ContainsFunc(attributeNamesIn(n), func(name string) bool { return slices.Contains(outcome, name) })
		return nil
	})
	return isTested
}
