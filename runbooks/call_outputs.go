package runbooks

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/zclconf/go-cty/cty"
)

// A runbook returns values to its caller through output blocks:
//
//	runbook "probe" {
//	  task "command" "uname" { run = "uname -r" }
//	  output "kernel" { value = task.uname.stdout }
//	}
//
// After `task "probe" "p" {}`, the caller can read task.p.kernel. This file reads and checks the output blocks while
// the site is loaded. Each output becomes a binding: an expression that is evaluated only when it is used.
// call_output_values.go evaluates the outputs during the run.

var (
	outputSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "value", Required: true}, {Name: "description"}, {Name: "sensitive"}}}
	// resultAttributes are those that the result of any task may have.
	resultAttributes = []string{"any_changed", "any_failed", "changed", "error", "failed", "items", "results", "status"}
)

// runbookOutputs are the output blocks of one call of a runbook. They are evaluated from the results of its tasks
// whenever they are used, so nothing of them is stored.
type runbookOutputs struct {
	byName map[string]*binding
	// when is the condition of the call.
	when condition
}

// declareOutputs reads the output blocks of a runbook. end is the position after its last step.
func (bu *builder) declareOutputs(content *hcl.BodyContent, end position) runbookOutputs {
	outputs := runbookOutputs{byName: map[string]*binding{}, when: end.inherited.when}
	for _, block := range content.Blocks.OfType("output") {
		name, at := block.Labels[0], block.LabelRanges[0]
		bu.l.report(identifier("output", name, at))
		switch {
		case content.Attributes["script"] != nil:
			bu.l.report(diag.Error("Output in a script runbook", "Only a runbook with steps can have output blocks.", at))
		case outputs.byName[name] != nil:
			bu.l.report(diag.Error("Duplicate output", fmt.Sprintf("The output %q is already defined in this runbook.", name), at))
		case slices.Contains(resultAttributes, name):
			bu.l.report(diag.Error("Reserved output name", fmt.Sprintf("The result of a task already has %q. Choose another name.", name), at))
		default:
			outputs.byName[name] = bu.declareOutput(block, end)
		}
	}
	return outputs
}

// declareOutput checks one output block. After an error, it returns a binding that is marked invalid, so that
// references to the output cause no further errors.
func (bu *builder) declareOutput(block *hcl.Block, end position) *binding {
	output := &binding{ref: ref{"output", block.Labels[0]}, env: bu.env, invalid: true}
	content, diags := contentOf(block, outputSchema)
	bu.l.report(diags)
	if diags.HasErrors() {
		return output
	}
	var sensitive bool
	settings := bu.attributes(content)
	settings.text("description", new(string)) // only validated
	settings.flag("sensitive", &sensitive)
	output.expr = content.Attributes["value"].Expr
	diags = bu.l.check(output.expr, bu.scope(end, "").withSelf())
	bu.l.report(diags)
	if diags.HasErrors() {
		return output
	}
	output.invalid = false
	output.collectUses()
	if sensitive {
		output.convert = func(v cty.Value) (cty.Value, diag.List) {
			if v.IsWhollyKnown() {
				bu.l.hidden.add(v)
			}
			return v.Mark(secret.Mark), nil
		}
	}
	return output
}

func (o runbookOutputs) names() []string { return slices.Sorted(maps.Keys(o.byName)) }

// calls returns one taskShape (the static description of a result) for each runbook call that the task makes: one per
// for_each item, or s itself without for_each.
func (s *taskShape) calls() []*taskShape {
	if s.byItem == nil {
		return []*taskShape{s}
	}
	return valuesOf(slices.Sorted(maps.Keys(s.byItem)), func(key string) *taskShape { return s.byItem[key] })
}

// addOutputDependencies completes the dependencies of an expression. An expression that reads task.p.kernel also
// depends on the facts and task results that the output "kernel" reads.
func (u *uses) addOutputDependencies() {
	for _, t := range u.tasks {
		for _, shape := range t.shapes() {
			for _, call := range shape.calls() {
				u.addDependenciesOf(call.returns, t.attr)
			}
		}
	}
}

// addDependenciesOf adds the dependencies of the outputs that task.NAME.ATTR can reach. attr is "" for task.NAME itself.
func (u *uses) addDependenciesOf(outputs runbookOutputs, attr string) {
	reachesAll := attr == "" || attr == "items" || attr == "results"
	for _, name := range outputs.names() {
		if reachesAll || attr == name {
			output := outputs.byName[name]
			u.facts = u.facts || output.uses.facts || outputs.when.facts
			u.tasks = append(u.tasks, output.taskResults...)
		}
	}
}
