package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// A task with `when = task.conf.changed` is a follow-up of conf, and one with `when = task.conf.failed` handles its failure.
// Such a test of an outcome can also be indirect:
//
//	when = anytrue([for item in task.conf.items : item.changed])
//
// An expression therefore counts as a test if it meets two separate conditions, which this file recognizes in the syntax:
//
//  1. It refers to a part of conf's result that contains the outcome, here task.conf.items.
//  2. It reads an attribute that reveals the outcome, from any value, here item.changed.
//
// An outcome is given as the list of those attributes: {changed, any_changed, status} or {failed, any_failed, status}.

func (outcome statusAttributes) isChange() bool { return slices.Equal(outcome, changeAttributes) }

// isContainedIn checks condition 1 for a reference task.NAME.ATTR.
func (outcome statusAttributes) isContainedIn(t taskUse) bool {
	hasWholeResults := t.attr == "" || t.attr == "results" || t.attr == "items"
	return hasWholeResults || slices.Contains(outcome, t.attr)
}

// isReadBy checks condition 2.
func (outcome statusAttributes) isReadBy(expr hclsyntax.Expression) bool {
	return slices.ContainsFunc(syntaxNodesIn(expr), outcome.isReadByNode)
}

func (outcome statusAttributes) isReadByNode(n hclsyntax.Node) bool {
	switch n := n.(type) {
	case *hclsyntax.LiteralValueExpr: // as in lookup(task.conf, "changed", false)
		mainAttribute := outcome[0] // a string such as "status" is too common to count
		return n.Val.RawEquals(cty.StringVal(mainAttribute))
	case *hclsyntax.ObjectConsExpr:
		// A template that gets the whole result may or may not read the outcome. That counts for a change, but not for a failure.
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

// isReadInBinding checks condition 2 for a reference that is inside a local value or an argument, as in `when = local.conf_changed`.
// That value's expression has been searched before, and t has the answers.
func (outcome statusAttributes) isReadInBinding(t taskUse) bool {
	if outcome.isChange() {
		return t.asksChange
	}
	return t.asksFailure
}
