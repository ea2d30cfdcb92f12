package runbooks

import (
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
)

// A task with `when = task.conf.changed` is a follow-up of the task conf, like a handler in Ansible. The engine must
// know that, so that the follow-up still runs if an earlier run stopped between the two tasks. Likewise, a task that
// tests task.conf.failed handles that failure. This file finds both relations in the syntax of a task's expressions,
// for engine.Task.Follows and engine.Task.Handles.
//
// The test may be far from the reference, as in `[for r in task.conf.results : r.changed]`. So an expression counts as
// testing a task for an outcome if it does both of the following, anywhere:
//
//  1. It refers to a part of the task's result that contains the outcome: directly, through a local value or argument,
//     or through an iterator such as `each`, whose for_each refers to it.
//  2. It reads an attribute that reveals the outcome, such as `changed`, from any value.

// statusAttributes lists the attributes of task.NAME that reveal one outcome: a change or a failure. The main attribute
// comes first: it alone also counts as a string, as in lookup(task.conf, "changed").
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
	expandedIterators := map[string]bool{}
	for _, t := range expr.Variables() {
		root := t.RootName()
		// An iterator may shadow `local` or `arg`. itemKind is the item of a runbook call in a loop over results.
		isLocalOrArgument := sources[root] == nil && (root == "local" || root == "arg")
		if root == "task" || root == itemKind || isLocalOrArgument {
			used = append(used, t)
		} else if !expandedIterators[root] {
			expandedIterators[root] = true
			used = append(used, sources[root]...)
		}
	}
	return used
}

// linkRollingFollowUps handles a rolling block whose `over` tests task.conf.changed: all its tasks become follow-ups of conf.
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
	readsDirectly := outcome.isReadBy(expr)
	for _, t := range bu.env.usesOf(resultsIn(expr, sources)).tasks {
		refersToOutcome := outcome.isContainedIn(t)                   // point 1
		readsAttribute := readsDirectly || outcome.isReadInBinding(t) // point 2
		if !refersToOutcome || !readsAttribute {
			continue
		}
		for _, shape := range t.shapes() { // the task blocks that the reference may mean; each has one or more engine tasks
			paths = append(paths, valuesOf(shape.engineTasks(), func(s *taskShape) string { return s.task.Path })...)
		}
	}
	return paths
}
