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

// If a node fails in the built-in rolling_upgrade, pxrun suggests a rollback command or, if on_node_failure asks for
// it, rolls the node back itself. Both need the upgrade's arguments, such as its guest policies. rollbacks.UpgradeRunbook and
// rollbacks.RunbookName are the names of the two built-in runbooks.

// attachRollback sets r.RollbackFlags for the suggested command, and r.Rollback for an automatic rollback. b and
// content are the HCL source of the rolling block r.
func (bu *builder) attachRollback(r *engine.Rolling, b *hcl.Block, content *hcl.BodyContent) {
	automatic := r.OnHostFailure == rollbacks.RunbookName
	runbook := bu.hooksOf // the runbook that contains the block
	isBuiltInUpgrade := runbook == rollbacks.UpgradeRunbook && bu.l.isBuiltIn(b.DefRange.Filename)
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
	given := bu.givenForRollback()
	for _, name := range slices.Sorted(maps.Keys(given)) {
		text, err := ctyjson.SimpleJSONValue{Value: given[name]}.MarshalJSON() // fails for a secret or unknown value
		if err == nil && stock.Advised.Includes(name) {                        // the rollback may be refused without this argument
			r.RollbackFlags += " --arg " + name + "=" + flagValue(string(text))
		}
	}
	if automatic {
		bu.buildRollbackSteps(r, b, given)
	}
}

// buildRollbackSteps sets r.Rollback, by building a synthetic task that calls the rollback runbook with the arguments.
func (bu *builder) buildRollbackSteps(r *engine.Rolling, b *hcl.Block, given map[string]cty.Value) {
	attributes := hclsyntax.Attributes{}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		value := &hclsyntax.LiteralValueExpr{Val: given[name], SrcRange: b.DefRange}
		attributes[name] = &hclsyntax.Attribute{Name: name, Expr: value, SrcRange: b.DefRange, NameRange: b.DefRange}
		if bu.env.bindings["arg"][name] != nil { // the value depends on the host or on a result, so pass arg.NAME itself
			reference := hcl.Traversal{hcl.TraverseRoot{Name: "arg", SrcRange: b.DefRange}, hcl.TraverseAttr{Name: name, SrcRange: b.DefRange}}
			attributes[name].Expr = &hclsyntax.ScopeTraversalExpr{Traversal: reference, SrcRange: b.DefRange}
		}
	}
	called, _ := bu.l.stockRunbook(rollbacks.RunbookName)
	caller := *bu
	caller.info = &RunbookInfo{} // the rollback's tasks cannot be selected
	caller.calls = nil           // so that refusals suggest overrides as --arg flags
	caller.noDefaults = true     // the rollback gets the upgrade's arguments instead
	r.Rollback, _ = caller.expand(called, &hcl.Block{
		Type: "task", Labels: []string{rollbacks.RunbookName, rollbacks.RunbookName}, Body: &hclsyntax.Body{Attributes: attributes},
		DefRange: b.DefRange, LabelRanges: []hcl.Range{b.DefRange, b.DefRange},
	}, position{})
	bu.checks = caller.checks                   // keep the deferred checks that the copy has added
	delete(bu.env.tasks, rollbacks.RunbookName) // the rollback is not a step, and has no result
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
