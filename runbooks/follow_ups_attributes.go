package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// A task that tests task.conf.changed is a follow-up of conf, and one that tests task.conf.failed handles its failure
// (see follow_ups.go). This file recognizes such tests in the syntax. The receiver lists the attributes that reveal one
// of the two outcomes: {changed, any_changed, status} or {failed, any_failed, status}.
//
// A reference to a task's result (a taskUse) is a test if the outcome isContainedIn it, and either isReadBy the expression
// or isReadInBinding.

func (outcome statusAttributes) isChange() bool { return slices.Equal(outcome, changeAttributes) }

// isContainedIn reports whether the value of a reference task.NAME.ATTR contains the outcome.
func (outcome statusAttributes) isContainedIn(t taskUse) bool {
	wholeResult := t.attr == ""
	return wholeResult || t.attr == "results" || t.attr == "items" || slices.Contains(outcome, t.attr)
}

// isReadBy reports whether an expression reads one of the attributes from any value, including a loop variable.
func (outcome statusAttributes) isReadBy(expr hclsyntax.Expression) bool {
	return slices.ContainsFunc(syntaxNodesIn(expr), outcome.isReadByNode)
}

func (outcome statusAttributes) isReadByNode(n hclsyntax.Node) bool {
	switch n := n.(type) {
	case *hclsyntax.LiteralValueExpr: // as in lookup(task.conf, "changed", false)
		mainAttribute := outcome[0] // a string such as "status" is too common to count
		return n.Val.RawEquals(cty.StringVal(mainAttribute))
	case *hclsyntax.ObjectConsExpr: // a possible read makes a follow-up, but is not enough to treat a failure as handled
		return outcome.isChange() && slices.ContainsFunc(n.Items, passesWholeResult)
	default:
		return slices.ContainsFunc(attributeNamesIn(n), func(name string) bool { return slices.Contains(outcome, name) })
	}
}

// passesWholeResult recognises { conf = task.conf }, with which a template can read any attribute of the result.
func passesWholeResult(item hclsyntax.ObjectConsItem) bool {
	reference, ok := item.ValueExpr.(*hclsyntax.ScopeTraversalExpr)
	return ok && reference.Traversal.RootName() == "task" && len(reference.Traversal) == 2
}

// isReadInBinding reports whether the test is inside a local value or an argument through which the task is
// referenced. binding.collectUses has applied isReadBy there, and stored the answers in t.
func (outcome statusAttributes) isReadInBinding(t taskUse) bool {
	if outcome.isChange() {
		return t.asksChange
	}
	return t.asksFailure
}
