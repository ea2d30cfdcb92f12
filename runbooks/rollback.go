package runbooks

import (
	"maps"
	"slices"
	"strings"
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
// This file prepares both cases while the upgrade's rolling block is built. The stock package says which arguments are
// passed on: the command repeats those that are Advised, and nothing gets those that are UpgradeOnly.

// attachRollback prepares the rollback of the rolling block r, whose HCL source is b and content.
func (bu *builder) attachRollback(r *engine.Rolling, b *hcl.Block, content *hcl.BodyContent) {
	automatic := r.OnHostFailure == rollbacks.RunbookName
	enclosingRunbook := bu.hooksOf
	isBuiltInUpgrade := enclosingRunbook == rollbacks.UpgradeRunbook && bu.l.isBuiltIn(b.DefRange.Filename)
	if !isBuiltInUpgrade {
		if automatic {
			bu.l.report(diag.Error("Rollback not available", `Only the built-in "rolling_upgrade" can roll back a failed node. `+
				`Use that runbook as a task, with hooks for your own steps. Alternatively, set on_node_failure to "stop" or "skip".`,
				content.Attributes["on_node_failure"].Expr.Range()))
		}
		return
	}
	if own, hides := bu.l.decls.runbooks.get(rollbacks.RunbookName); hides {
		bu.l.report(diag.Warning("The built-in rollback is hidden", `When an upgrade suggests "`+rollbacks.Command+
			`", that command would run your runbook instead of the built-in rollback. Rename your runbook before you roll back an upgrade.`, own.LabelRanges[0]))
	}
	args := bu.givenForRollback()
	r.RollbackFlags += suggestedRollbackFlags(args)
	if automatic {
		bu.buildRollbackSteps(r, bu.rollbackTaskSyntax(args, b.DefRange))
	}
}

// suggestedRollbackFlags formats the arguments for the suggested command, as " --arg NAME=VALUE …".
func suggestedRollbackFlags(args map[string]cty.Value) string {
	var flags strings.Builder
	for _, name := range slices.Sorted(maps.Keys(args)) {
		text, err := ctyjson.SimpleJSONValue{Value: args[name]}.MarshalJSON() // This fails for a secret or unknown value.
		if err == nil && stock.Advised.Includes(name) {
			flags.WriteString(" --arg " + name + "=" + flagValue(string(text)))
		}
	}
	return flags.String()
}

// rollbackTaskSyntax returns the syntax of a task that calls the rollback runbook, as if somebody had written it at a place:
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

// buildRollbackSteps expands that task into the steps of the rollback runbook, and stores them in r.Rollback. The task is not
// an ordinary step of the upgrade, so a copy of the builder with other settings expands it.
func (bu *builder) buildRollbackSteps(r *engine.Rolling, task *hcl.Block) {
	runbook, _ := bu.l.stockRunbook(rollbacks.RunbookName)
	separate := *bu
	separate.info = &RunbookInfo{} // Keep the rollback's tasks out of the list from which users select tasks.
	separate.calls = nil           // Treat the rollback as the outermost runbook, so that its refusals suggest --arg flags.
	separate.noDefaults = true     // Ignore the site's defaults blocks, because the upgrade supplies the arguments.
	r.Rollback, _ = separate.expand(runbook, task, position{})

	bu.checks = separate.checks                 // The copy has added validations that must run when all tasks are built.
	delete(bu.env.tasks, rollbacks.RunbookName) // No expression may refer to task.rollback.
}

var rollbackArguments = sync.OnceValue(func() []Argument { return BuiltInArguments(rollbacks.RunbookName) })

// givenForRollback are the upgrade's arguments that differ from the rollback's defaults.
func (bu *builder) givenForRollback() map[string]cty.Value {
	given, values := map[string]cty.Value{}, bu.env.base.Variables["arg"]
	for _, a := range rollbackArguments() {
		if !slices.Contains(bu.args, a.Name) || stock.UpgradeOnly.Includes(a.Name) {
			continue
		}
		v := values.GetAttr(a.Name)
		defaultValue, err := convert.Convert(a.Default, v.Type())
		if err != nil || !v.RawEquals(defaultValue) {
			given[a.Name] = v
		}
	}
	return given
}
