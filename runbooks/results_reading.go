package runbooks

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// resultUsage describes how the expressions of a task use the results of earlier tasks, judging by their syntax. results.go
// adapts task.NAME to it: for example, a missing output is null only for expressions that test for null.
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
	how := resultUsage{task: task, block: block, names: map[string]bool{}, nullable: map[string]bool{}}
	node, ok := syntax.(hclsyntax.Node)
	if !ok {
		return how
	}
	wholes, loops := 0, 0
	_ = hclsyntax.VisitAll(node, func(n hclsyntax.Node) hcl.Diagnostics {
		steps := attributeNamesIn(n)
		for i, name := range steps {
			how.names[name] = true
			how.usesItemKeys = how.usesItemKeys || (name == "items" && i < len(steps)-1)
		}
		if endsInItems(n) {
			wholes++
		}
		switch n := n.(type) {
		case *hclsyntax.IndexExpr:
			if endsInItems(n.Collection) {
				wholes--
				how.usesItemKeys = true
			}
		case *hclsyntax.ForExpr:
			if endsInItems(n.CollExpr) {
				loops++
				how.usesItemKeys = how.usesItemKeys || (n.KeyVar != "" && n.KeyVar != "_")
			}
		}
		for _, tested := range testedForNull(n) {
			how.addNullable(tested)
		}
		return nil
	})
	how.takesAllItems = wholes > 0
	how.onlyLoopsOverItems = loops > 0 && loops == wholes
	return how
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

func (how resultUsage) addNullable(expr hclsyntax.Expression) {
	_ = hclsyntax.VisitAll(expr, func(n hclsyntax.Node) hcl.Diagnostics {
		for _, name := range attributeNamesIn(n) {
			how.nullable[name] = true
		}
		return nil
	})
}

// addNulls gives null for each missing output that the expressions test for null.
func (how resultUsage) addNulls(parts map[string]cty.Value, outputs []string) {
	for _, name := range outputs {
		if _, has := parts[name]; !has && how.nullable[name] {
			parts[name] = cty.NullVal(cty.DynamicPseudoType)
		}
	}
}

// seesAllItems reports whether task.NAME.items includes the items that were skipped or have failed. They may have no
// outputs, so a loop gets them only if it asks for nothing but their status.
func (how resultUsage) seesAllItems(outputs []string) bool {
	asksForStatus := how.names["changed"] || how.names["failed"] || how.names["status"]
	takesOutputs := slices.ContainsFunc(outputs, func(name string) bool { return how.names[name] })
	return !how.takesAllItems || (asksForStatus && !takesOutputs)
}

// seesFailedItem reports whether task.NAME.items includes a failed item with these attributes. A for_each that never
// checks the outcome does not get the item, because its task would act as if the item had succeeded.
func (how resultUsage) seesFailedItem(parts map[string]cty.Value, outputs []string) bool {
	asksForStatus := how.names["status"] && !slices.Contains(outputs, "status")
	if asksForStatus || how.names["failed"] || how.names["exit"] {
		return true
	}
	isMissing := func(name string) bool {
		_, has := parts[name]
		return !has
	}
	hasOutputs := len(outputs) > 0 && !slices.ContainsFunc(outputs, isMissing)
	return hasOutputs && !how.selectsItems
}

// forItemsOf returns the reading of a for_each, extended by the attributes that the task's body takes of each.value.
func (how resultUsage) forItemsOf(task hcl.Body) resultUsage {
	how.selectsItems = true
	body, isSyntax := task.(*hclsyntax.Body)
	if !isSyntax || how.names == nil {
		return how
	}
	for _, t := range bodyVariables(body) {
		if !isEach(t) || len(t) < 3 {
			continue
		}
		if name, _ := step(t, 2); name != "changed" { // changed is false for a success too, so it reveals no failure
			how.names[name] = true
		}
	}
	return how
}

// explainMissingOutputs rewrites HCL's messages about the outputs of tasks that did not run.
func (e *environment) explainMissingOutputs(diags diag.List, m moment, u uses) diag.List {
	for _, d := range diags {
		if (d.Summary != diag.UnsupportedAttribute && d.Summary != diag.InvalidIndex) || d.EvalContext == nil {
			continue
		}
		result, output := failedLookup(d)
		if !result.Type().IsObjectType() || !result.Type().HasAttribute("changed") {
			continue
		}
		if e.explainRunbookOutput(d, m, u.reading, output) {
			continue
		}
		if source := e.sourceOf(d, u, output); source.name != "" {
			d.Summary = "Missing output"
			d.Detail = source.env.missingOutput(m, u.reading.task, source.name, output, result)
		}
	}
	return diags
}

// sourceOf finds the task whose missing output caused a diagnostic. It returns the zero value if there is none.
func (e *environment) sourceOf(d *hcl.Diagnostic, u uses, output string) taskUse {
	for _, t := range slices.Concat(e.usesOf(d.Expression.Variables()).tasks, u.tasks) {
		if shape := t.env.tasks[t.name]; shape != nil && !shape.usesRunbook && slices.Contains(shape.engineTasks()[0].outputs, output) {
			return t
		}
	}
	return taskUse{}
}

func (e *environment) missingOutput(m moment, user, source, output string, result cty.Value) string {
	text := fmt.Sprintf("This expression uses the output %q of task %q", output, source)
	if user != "" {
		text = fmt.Sprintf("Task %q uses the output %q of task %q", user, output, source)
	}
	shape := e.tasks[source].engineTasks()[0]
	isTask := result.Type().HasAttribute("any_changed")
	if isTask && shape.visibleResult(m) == nil && len(m.Results[shape.name].Hosts) > 1 {
		return text + fmt.Sprintf(`, which ran on several other hosts. Specify the host: task.%s.results["HOST"].%s.`, source, output)
	}
	where := ""
	if isTask && shape.hasOwnResult(m) {
		where = " on " + m.Host.Name
	}
	return text + ", which did not run" + where + ". Possible causes are a condition, a failure, --limit or --tags. " +
		"Give both tasks the same condition, or write try(…, DEFAULT)."
}
