package runbooks

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/zclconf/go-cty/cty"
)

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

func (bu *builder) declareOutput(block *hcl.Block, end position) *binding {
	b := &binding{ref: ref{"output", block.Labels[0]}, env: bu.env, invalid: true}
	content, diags := contentOf(block, outputSchema)
	bu.l.report(diags)
	if diags.HasErrors() {
		return b
	}
	var sensitive bool
	settings := bu.attributes(content)
	settings.text("description", new(string))
	settings.flag("sensitive", &sensitive)
	b.expr = content.Attributes["value"].Expr
	sc := bu.scope(end, "")
	sc.self = true
	diags = bu.l.check(b.expr, sc)
	bu.l.report(diags)
	if diags.HasErrors() {
		return b
	}
	b.invalid = false
	b.collectUses()
	if sensitive {
		b.validate = func(v cty.Value) (cty.Value, diag.List) {
			if v.IsWhollyKnown() {
				bu.l.hidden.add(v)
			}
			return v.Mark(secret.Mark), nil
		}
	}
	return b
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

// addOutputDependencies adds the facts and task results on which the referenced outputs of called runbooks depend.
func (u *uses) addOutputDependencies() {
	for _, t := range u.tasks {
		for _, shape := range t.shapes() {
			for _, call := range shape.calls() {
				u.addDependenciesOf(call.returns, t.attr)
			}
		}
	}
}

func (u *uses) addDependenciesOf(outputs runbookOutputs, attr string) {
	for _, name := range outputs.names() {
		if b := outputs.byName[name]; slices.Contains([]string{"", "items", "results", name}, attr) {
			u.facts = u.facts || b.uses.facts || outputs.when.facts
			u.tasks = append(u.tasks, b.taskResults...)
		}
	}
}

// addRunbookOutputs adds the outputs of a call to the attributes of its result. An output without a value is left out.
func (s *taskShape) addRunbookOutputs(attrs map[string]cty.Value, m moment, how resultUsage) {
	for name := range s.returns.byName {
		if v, missing := s.outputValue(name, m, how); missing == "" {
			attrs[name] = v
		}
	}
	how.addNulls(attrs, s.returns.names())
}

// outputValue evaluates an output for the current host, or for the only host of the call. missing says why it has no value.
func (s *taskShape) outputValue(name string, m moment, how resultUsage) (v cty.Value, missing string) {
	b, when := s.returns.byName[name], s.returns.when
	result, ran := s.combinedResult(m)
	needsHost := b.uses.self || when.self
	if !ran && needsHost {
		return cty.DynamicVal, ""
	}
	hosts := slices.Collect(maps.Keys(result.Hosts))
	switch elsewhere := m.Host == nil || !slices.Contains(hosts, m.Host.Name); {
	case elsewhere && len(hosts) == 1:
		m = b.env.onHost(m, hosts[0])
	case elsewhere && needsHost && len(s.parts) > 0:
		return v, `The runbook did not run on this host. Specify the host with results["HOST"].`
	}
	switch skipped, known := s.isSkipped(m); {
	case !known:
		return cty.DynamicVal, ""
	case skipped:
		return v, `The call was skipped. Give both tasks the same condition, or write try(…, DEFAULT).`
	}
	bound := b.value(m, how, map[*binding]bindingResult{})
	if bound.failure != nil {
		return v, fmt.Sprintf("Its expression (%s) fails: %s", place(b.expr.Range()), bound.failure.Detail)
	}
	return bound.value, ""
}

// isSkipped reports whether the condition of a call has kept it from running on the current host. The results count first,
// because a call may make its own condition false.
func (s *taskShape) isSkipped(m moment) (skipped, known bool) {
	if s.returns.when.evaluate == nil {
		return false, true
	}
	result, ran := s.combinedResult(m)
	status := result.Status
	if m.Host != nil {
		status = cmp.Or(result.Hosts[m.Host.Name].Status, status)
	}
	if ran && status != event.Skipped && !result.Forecast {
		return status == event.NotRun, true
	}
	holds, unknown, _ := s.returns.when.evaluate(m)
	return !holds, unknown == nil || (ran && !result.Forecast)
}

// onHost returns a copy of the evaluation scope m for the named host.
func (e *environment) onHost(m moment, name string) moment {
	m.AllHosts = false
	if m.Host == nil || m.Host.Name != name {
		host, _ := e.site.Host(name)
		m.Host = &host
		m.Facts = cty.NilVal
		if m.FactsOf != nil {
			m.Facts, _ = m.FactsOf(name) // on an error, outputs that use facts stay unknown
		}
	}
	return m
}

// explainRunbookOutput rewrites HCL's message about an attribute that the result of a call lacks, and reports whether it did.
func (e *environment) explainRunbookOutput(d *hcl.Diagnostic, m moment, how resultUsage, name string) bool {
	used := e.usesOf(d.Expression.Variables()).tasks
	if len(used) == 0 || slices.Contains(resultAttributes, name) {
		return false
	}
	t := used[0]
	shape := t.env.tasks[t.name]
	if shape == nil || !shape.usesRunbook || len(shape.calls()) == 0 {
		return false
	}
	call := cmp.Or(shape.byItem[t.item], shape.calls()[0])
	d.Summary = "Missing output"
	switch {
	case call.returns.byName[name] == nil:
		d.Detail = fmt.Sprintf("The runbook that task %q calls has no output %q.%s", t.name, name, suggestion(name, call.returns.names()))
	case shape.byItem != nil && t.attr == name:
		d.Detail = fmt.Sprintf("Task %q has for_each. Specify the item: task.%[1]s.items[KEY].%s.", t.name, name)
	default:
		_, missing := call.outputValue(name, m, how)
		d.Detail = fmt.Sprintf("The output %q of task %q has no value. %s", name, t.name, cmp.Or(missing, "Write try(…, DEFAULT)."))
	}
	return true
}
