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
// status, but not if it reads their outputs. This file analyzes the syntax of expressions to make these decisions.

// resultUsage describes how the expressions of a task use the results of earlier tasks.
type resultUsage struct {
	// task names the task that contains the expressions. It is "" for the hosts of a block.
	task string
	// block is the enclosing rolling block, or nil.
	block *engine.Rolling
	// names has all attribute names that the expressions read from any value. nullable has the names tested for null.
	names, nullable map[string]bool
	// takesAllItems means that task.NAME.items is used as a whole, and onlyLoopsOverItems that this happens only in for
	// expressions. usesItemKeys means that a key is used, in such a loop or as an index.
	takesAllItems, onlyLoopsOverItems, usesItemKeys bool
	// selectsItems says that the expression is the for_each of a task.
	selectsItems bool
}

// analyzeResultUsage analyzes an expression or a body.
func analyzeResultUsage(task string, block *engine.Rolling, syntax any) resultUsage {
	usage := resultUsage{task: task, block: block, names: map[string]bool{}, nullable: map[string]bool{}}
	node, ok := syntax.(hclsyntax.Node)
	if !ok {
		return usage
	}
	wholeUses := 0 // references to X.items without a key
	loops := 0     // those of them that are the collection of a for expression
	_ = hclsyntax.VisitAll(node, func(n hclsyntax.Node) hcl.Diagnostics {
		steps := attributeNamesIn(n)
		for i, name := range steps {
			usage.names[name] = true
			usage.usesItemKeys = usage.usesItemKeys || (name == "items" && i < len(steps)-1)
		}
		if endsInItems(n) {
			wholeUses++
		}
		switch n := n.(type) {
		case *hclsyntax.IndexExpr:
			if endsInItems(n.Collection) {
				wholeUses-- // X.items[KEY]: the visit of X.items itself counts it as a whole
				usage.usesItemKeys = true
			}
		case *hclsyntax.ForExpr:
			if endsInItems(n.CollExpr) {
				loops++
				usage.usesItemKeys = usage.usesItemKeys || (n.KeyVar != "" && n.KeyVar != "_")
			}
		}
		for _, tested := range testedForNull(n) {
			usage.addNullable(tested)
		}
		return nil
	})
	usage.takesAllItems = wholeUses > 0
	usage.onlyLoopsOverItems = loops > 0 && loops == wholeUses
	return usage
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

func (usage resultUsage) addNullable(expr hclsyntax.Expression) {
	_ = hclsyntax.VisitAll(expr, func(n hclsyntax.Node) hcl.Diagnostics {
		for _, name := range attributeNamesIn(n) {
			usage.nullable[name] = true
		}
		return nil
	})
}

// addNulls gives null for each missing output that the expressions test for null.
func (usage resultUsage) addNulls(attrs map[string]cty.Value, outputs []string) {
	for _, name := range outputs {
		if _, has := attrs[name]; !has && usage.nullable[name] {
			attrs[name] = cty.NullVal(cty.DynamicPseudoType)
		}
	}
}

// seesAllItems reports whether task.NAME.items includes the items that were skipped or have failed. They may have no
// outputs, so a loop gets them only if it asks for nothing but their status.
func (usage resultUsage) seesAllItems(outputs []string) bool {
	asksForStatus := usage.names["changed"] || usage.names["failed"] || usage.names["status"]
	takesOutputs := slices.ContainsFunc(outputs, func(name string) bool { return usage.names[name] })
	return !usage.takesAllItems || (asksForStatus && !takesOutputs)
}

// seesFailedItem reports whether task.NAME.items includes a failed item with these attributes. A for_each that never
// checks the outcome does not get the item, because its task would act as if the item had succeeded.
func (usage resultUsage) seesFailedItem(attrs map[string]cty.Value, outputs []string) bool {
	asksForStatus := usage.names["status"] && !slices.Contains(outputs, "status")
	if asksForStatus || usage.names["failed"] || usage.names["exit"] {
		return true
	}
	isMissing := func(name string) bool {
		_, has := attrs[name]
		return !has
	}
	hasOutputs := len(outputs) > 0 && !slices.ContainsFunc(outputs, isMissing)
	return hasOutputs && !usage.selectsItems
}

// forItemsOf returns the reading of a for_each, extended by the attributes that the task's body takes of each.value.
func (usage resultUsage) forItemsOf(task hcl.Body) resultUsage {
	usage.selectsItems = true
	body, isSyntax := task.(*hclsyntax.Body)
	if !isSyntax || usage.names == nil {
		return usage
	}
	for _, t := range bodyVariables(body) {
		if !isEach(t) || len(t) < 3 {
			continue
		}
		if name, _ := step(t, 2); name != "changed" { // changed is false for a success too, so it reveals no failure
			usage.names[name] = true
		}
	}
	return usage
}
