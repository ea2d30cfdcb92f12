package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/zclconf/go-cty/cty"
)

// The value of task.NAME is adapted to the expression that reads it. If the task was skipped, task.a.stdout is an
// error, but `task.a.stdout == null` is true. A loop over task.a.items gets the skipped items if it reads only their
// status, but not if it reads their outputs. This file collects the facts for these decisions from the syntax.

// resultUsage describes how the expressions of a task use the results of earlier tasks.
type resultUsage struct {
	// task names the task that contains the expressions. It is "" for the hosts of a block.
	task string
	// block is the enclosing rolling block, or nil.
	block *engine.Rolling
	// reads has all attribute names that the expressions read from any value. testsForNull has the names tested for null.
	reads, testsForNull map[string]bool
	// usesWholeCollection means that task.NAME.items is used as a whole, and onlyLoopsOverItems that this happens only in for
	// expressions. usesItemKeys means that a key is used, in such a loop or as an index.
	usesWholeCollection, onlyLoopsOverItems, usesItemKeys bool
	// isForEach says that the expression is the for_each of a task.
	isForEach bool
}

// analyzeResultUsage analyzes an expression or a body.
func analyzeResultUsage(task string, block *engine.Rolling, syntax any) resultUsage {
	usage := resultUsage{task: task, block: block, reads: map[string]bool{}, testsForNull: map[string]bool{}}
	node, ok := syntax.(hclsyntax.Node)
	if !ok {
		return usage
	}
	nodes := syntaxNodesIn(node)
	addAttributeNames(usage.reads, nodes)
	for _, n := range nodes {
		for _, tested := range testedForNull(n) {
			addAttributeNames(usage.testsForNull, syntaxNodesIn(tested))
		}
	}
	wholeUses, loops := countWholeItemsUses(nodes)
	usage.usesWholeCollection = wholeUses > 0
	usage.onlyLoopsOverItems = loops > 0 && loops == wholeUses
	usage.usesItemKeys = slices.ContainsFunc(nodes, nodeUsesItemKey)
	return usage
}

func addAttributeNames(set map[string]bool, nodes []hclsyntax.Node) {
	for _, n := range nodes {
		for _, name := range attributeNamesIn(n) {
			set[name] = true
		}
	}
}

// countWholeItemsUses counts the references to X.items without a key, and those of them that a for expression loops over.
func countWholeItemsUses(nodes []hclsyntax.Node) (wholeUses, loops int) {
	references, withKey := 0, 0
	for _, n := range nodes {
		if endsInItems(n) {
			references++
		}
		if index, ok := n.(*hclsyntax.IndexExpr); ok && endsInItems(index.Collection) {
			withKey++
		}
		if loop, ok := n.(*hclsyntax.ForExpr); ok && endsInItems(loop.CollExpr) {
			loops++
		}
	}
	return references - withKey, loops
}

func nodeUsesItemKey(n hclsyntax.Node) bool {
	switch n := n.(type) {
	case *hclsyntax.IndexExpr: // X.items[each.key]
		return endsInItems(n.Collection)
	case *hclsyntax.ForExpr: // for key, item in X.items
		return endsInItems(n.CollExpr) && n.KeyVar != "" && n.KeyVar != "_"
	default: // X.items["a"]
		names := attributeNamesIn(n)
		return len(names) > 0 && slices.Contains(names[:len(names)-1], "items")
	}
}

// attributeNamesIn lists the attribute names in a reference, with "" for a numeric index.
func attributeNamesIn(n hclsyntax.Node) (names []string) {
	var t hcl.Traversal
	switch n := n.(type) {
	case *hclsyntax.ScopeTraversalExpr:
		t = n.Traversal[1:]
	case *hclsyntax.RelativeTraversalExpr:
		t = n.Traversal
	}
	for i := range t {
		name, _ := step(t, i)
		names = append(names, name)
	}
	return names
}

func endsInItems(n hclsyntax.Node) bool {
	steps := attributeNamesIn(n)
	return len(steps) > 0 && steps[len(steps)-1] == "items"
}

// testedForNull gives the operands that an expression expects to be null at times.
func testedForNull(n hclsyntax.Node) []hclsyntax.Expression {
	switch n := n.(type) {
	case *hclsyntax.FunctionCallExpr:
		if n.Name == "coalesce" || n.Name == "compact" {
			return n.Args
		}
	case *hclsyntax.BinaryOpExpr:
		operands := []hclsyntax.Expression{n.LHS, n.RHS}
		if slices.ContainsFunc(operands, isNullLiteral) {
			return operands
		}
	}
	return nil
}

func isNullLiteral(expr hclsyntax.Expression) bool {
	literal, ok := expr.(*hclsyntax.LiteralValueExpr)
	return ok && literal.Val.IsNull()
}

// addNulls gives null for each missing output that the expressions test for null.
func (usage resultUsage) addNulls(attrs map[string]cty.Value, outputs []string) {
	for _, name := range outputs {
		if _, has := attrs[name]; !has && usage.testsForNull[name] {
			attrs[name] = cty.NullVal(cty.DynamicPseudoType)
		}
	}
}
