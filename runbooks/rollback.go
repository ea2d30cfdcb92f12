package runbooks

import (
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// Suppose that a node fails in the built-in runbook rolling_upgrade. pxrun then suggests a command that applies the built-in
// rollback runbook. With on_node_failure = "rollback", it runs that runbook itself. In both cases the rollback needs the
// upgrade's arguments: if the upgrade was allowed to shut down a guest, the rollback must be allowed to do that too.
//
// This file prepares both cases while the upgrade's rolling block is built. The built-in runbooks (package stock) mark two
// kinds of arguments: the suggested command repeats only the Advised ones, and the UpgradeOnly ones are never passed on.

// attachRollback gives a rolling block the flags of the suggested command and, for an automatic rollback, the steps to run.
func (bu *builder) attachRollback(rolling *engine.Rolling, source *hcl.Block, content *hcl.BodyContent) {
	automatic := rolling.OnHostFailure == rollbacks.RunbookName
	enclosingRunbook := bu.hooksOf
	isBuiltInUpgrade := enclosingRunbook == rollbacks.UpgradeRunbook && bu.l.isBuiltIn(source.DefRange.Filename)
	if !isBuiltInUpgrade {
		if automatic {
			bu.l.report(diag.Error("Rollback not available", `Only the built-in "rolling_upgrade" can roll back a failed node. `+
				`Use that runbook as a task, with hooks for your own steps. Alternatively, set on_node_failure to "stop" or "skip".`,
				content.Attributes["on_node_failure"].Expr.Range()))
		}
		return
	}
	if usersRunbook, hidesBuiltIn := bu.l.decls.runbooks.get(rollbacks.RunbookName); hidesBuiltIn {
		bu.l.report(diag.Warning("The built-in rollback is hidden", `When an upgrade suggests "`+rollbacks.Command+
			`", that command would run your runbook instead of the built-in rollback. Rename your runbook before you roll back an upgrade.`,
			usersRunbook.LabelRanges[0]))
	}
	args := bu.givenForRollback()
	addRollbackArguments(rolling, args)
	if automatic {
		bu.buildRollbackSteps(rolling, bu.rollbackTaskSyntax(args, source.DefRange))
	}
}

// addRollbackArguments gives the block the arguments of the suggested command, as values and as flags.
func addRollbackArguments(rolling *engine.Rolling, args map[string]cty.Value) {
	for _, name := range slices.Sorted(maps.Keys(args)) {
		text, err := ctyjson.SimpleJSONValue{Value: args[name]}.MarshalJSON() // This fails for a secret or unknown value.
		if err == nil && stock.Advised.Includes(name) {
			rolling.RollbackArguments = append(rolling.RollbackArguments, name+"="+argumentValue(string(text)))
			rolling.RollbackFlags += " --arg " + name + "=" + flagValue(string(text))
		}
	}
}

// rollbackTaskSyntax makes up the HCL of a task that calls the rollback runbook, so that the rollback can be built like any
// other call. Diagnostics point to at. The result is:
//
//	task "rollback" "rollback" { NAME = VALUE … }
func (bu *builder) rollbackTaskSyntax(args map[string]cty.Value, at hcl.Range) *hcl.Block {
	attrs := hclsyntax.Attributes{}
	for name, value := range args {
		var expr hclsyntax.Expression = &hclsyntax.LiteralValueExpr{Val: value, SrcRange: at}
		if dependsOnHostOrResult := bu.env.bindings["arg"][name] != nil; dependsOnHostOrResult { // Write NAME = arg.NAME instead.
			expr = &hclsyntax.ScopeTraversalExpr{Traversal: newReference("arg", name, at), SrcRange: at}
		}
		attrs[name] = &hclsyntax.Attribute{Name: name, Expr: expr, SrcRange: at, NameRange: at}
	}
	return &hcl.Block{
		Type: "task", Labels: []string{rollbacks.RunbookName, rollbacks.RunbookName}, Body: &hclsyntax.Body{Attributes: attrs},
		DefRange: at, LabelRanges: []hcl.Range{at, at},
	}
}

// buildRollbackSteps expands the made-up task into the steps of the rollback runbook. They are not steps of the upgrade, so a
// copy of the builder with other settings builds them.
func (bu *builder) buildRollbackSteps(rolling *engine.Rolling, task *hcl.Block) {
	runbook, _ := bu.l.stockRunbook(rollbacks.RunbookName)
	rollbackBuilder := *bu
	rollbackBuilder.info = &RunbookInfo{} // Keep the rollback's tasks out of the list from which users select tasks.
	rollbackBuilder.calls = nil           // Treat the rollback as the outermost runbook, so that its refusals suggest --arg flags.
	rollbackBuilder.noDefaults = true     // Ignore the site's defaults blocks, because the upgrade supplies the arguments.
	rolling.Rollback, _ = rollbackBuilder.expand(runbook, task, position{})

	bu.checks = rollbackBuilder.checks          // The copy has added validations that must run when all tasks are built.
	delete(bu.env.tasks, rollbacks.RunbookName) // No expression may refer to task.rollback.
}

var rollbackArguments = sync.OnceValue(func() []Argument { return BuiltInArguments(rollbacks.RunbookName) })

// givenForRollback returns the arguments to pass on: those that both runbooks declare, and whose value in the upgrade differs
// from the rollback's default.
func (bu *builder) givenForRollback() map[string]cty.Value {
	passedOn, upgradeValues := map[string]cty.Value{}, bu.env.base.Variables["arg"]
	for _, a := range rollbackArguments() {
		if !slices.Contains(bu.args, a.Name) || stock.UpgradeOnly.Includes(a.Name) {
			continue
		}
		v := upgradeValues.GetAttr(a.Name)
		defaultValue, err := convert.Convert(a.Default, v.Type())
		if err != nil || !v.RawEquals(defaultValue) {
			passedOn[a.Name] = v
		}
	}
	return passedOn
}
