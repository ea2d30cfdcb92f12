package runbooks

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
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
// After `task "probe" "p" {}`, the caller can read task.p.kernel.
//
// The call is replaced by the runbook's tasks, so the engine has no result for "p" itself. This file builds task.p from the
// combined results of those tasks and from the outputs, which are bindings. With for_each, `items` has one such value per item.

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

// runbookCallShape describes the result of a task that calls a runbook. inner describes the called runbook's tasks or,
// with for_each, the call for each item.
func runbookCallShape(inner map[string]*taskShape) *taskShape {
	s := &taskShape{usesRunbook: true, parts: []*taskShape{}}
	for _, name := range slices.Sorted(maps.Keys(inner)) {
		s.parts = append(s.parts, inner[name].engineTasks()...)
	}
	return s
}

// runbookCallValue returns task.NAME for a task that calls a runbook. withHostResults adds task.NAME.results["HOST"].
func (s *taskShape) runbookCallValue(current engine.Scope, usage resultUsage, withHostResults bool) cty.Value {
	attrs := s.standardCallAttributes(current, usage, withHostResults)
	s.addItemsOrOutputs(attrs, current, usage)
	if withHostResults && attrs["results"].IsKnown() {
		attrs["results"] = s.withOutputsOfEachHost(attrs["results"], current, usage)
	}
	return cty.ObjectVal(attrs)
}

// standardCallAttributes returns the attributes that an ordinary task would have with the call's combined result.
func (s *taskShape) standardCallAttributes(current engine.Scope, usage resultUsage, withHostResults bool) map[string]cty.Value {
	// Make up an ordinary task with an empty name, and a scope in which that task has the combined result.
	ordinary := &taskShape{}
	ordinaryScope := current
	ordinaryScope.Results = nil
	if result, ran := s.combinedResult(current); ran {
		ordinaryScope.Results = map[string]engine.TaskResult{ordinary.name: result}
	}
	return ordinary.value(ordinaryScope, usage, withHostResults).AsValueMap()
}

// combinedResult merges the results of the called runbook's tasks. It returns false while any task has no result.
func (s *taskShape) combinedResult(current engine.Scope) (engine.TaskResult, bool) {
	hosts := map[string]engine.HostResult{}
	all := engine.HostResult{Status: event.Skipped}
	for _, part := range s.parts {
		result, ran := current.Results[part.name]
		if !ran {
			return engine.TaskResult{}, false
		}
		// The loop below is not enough for these flags, because in a rolling block result.Hosts has only the current host.
		all.Changed = all.Changed || result.Changed
		all.Failed = all.Failed || result.Failed
		all.Forecast = all.Forecast || result.Forecast
		for host, r := range result.Hosts {
			hosts[host] = addResult(hosts[host], r)
			all = addResult(all, r)
		}
	}
	return engine.TaskResult{Status: all.Status, Changed: all.Changed, Failed: all.Failed, Forecast: all.Forecast, Hosts: hosts}, true
}

// addResult merges r into sum. The status of a failure wins, and otherwise the status that is later in order.
func addResult(sum, r engine.HostResult) engine.HostResult {
	order := []event.Status{"", event.Skipped, event.NotRun, event.OK, event.Changed}
	if r.Failed || (!sum.Failed && slices.Index(order, r.Status) > slices.Index(order, sum.Status)) {
		sum.Status = r.Status
	}
	sum.Changed = sum.Changed || r.Changed
	sum.Failed = sum.Failed || r.Failed
	sum.Forecast = sum.Forecast || r.Forecast
	sum.Error = cmp.Or(sum.Error, r.Error)
	return sum
}

// withOutputsOfEachHost completes task.NAME.results: each host gets the items or outputs as evaluated for that host.
func (s *taskShape) withOutputsOfEachHost(results cty.Value, current engine.Scope, usage resultUsage) cty.Value {
	byHost := valueMap(results)
	for host, result := range byHost {
		attrs := result.AsValueMap()
		s.addItemsOrOutputs(attrs, s.env.onHost(current, host), usage)
		byHost[host] = cty.ObjectVal(attrs)
	}
	return cty.ObjectVal(byHost)
}

func (s *taskShape) addItemsOrOutputs(attrs map[string]cty.Value, current engine.Scope, usage resultUsage) {
	if hasForEach := s.byItem != nil; hasForEach {
		attrs["items"] = s.valueOfCallItems(current, usage)
	} else {
		s.addRunbookOutputs(attrs, current, usage)
	}
}

// valueOfCallItems returns task.NAME.items, which is unknown (cty.DynamicVal) until it is certain which items it has.
// Skipped items have no outputs, so they are omitted if the expression loops over the items and reads outputs.
func (s *taskShape) valueOfCallItems(current engine.Scope, usage resultUsage) cty.Value {
	calls := s.callsByKey(current)
	if calls == nil {
		return cty.DynamicVal
	}
	items := itemsByKey{}
	for key, call := range calls {
		outputs := call.returns.names()
		if omitIfSkipped := len(outputs) > 0 && !usage.seesAllItems(outputs); omitIfSkipped {
			skipped, known := call.isSkipped(current)
			if !known {
				return cty.DynamicVal
			}
			if skipped {
				continue
			}
		}
		const withHostResults = false
		items[key] = call.runbookCallValue(current, usage, withHostResults).AsValueMap()
	}
	return usage.itemsValue(items)
}

// addRunbookOutputs adds the outputs of a call to the attributes of its result. An output without a value is left out.
func (s *taskShape) addRunbookOutputs(attrs map[string]cty.Value, current engine.Scope, usage resultUsage) {
	for name := range s.returns.byName {
		if v, whyMissing := s.outputValue(name, current, usage); whyMissing == "" {
			attrs[name] = v
		}
	}
	usage.addNulls(attrs, s.returns.names()) // a missing output is null for an expression that tests it for null
}

// outputValue evaluates one output in three steps: it chooses the host, checks that the call was not skipped there, and
// evaluates the expression. The value is unknown (cty.DynamicVal) if it must wait for the run. If there will be no value,
// whyMissing is the explanation for the user.
func (s *taskShape) outputValue(name string, current engine.Scope, usage resultUsage) (v cty.Value, whyMissing string) {
	output, when := s.returns.byName[name], s.returns.when
	result, hasResult := s.combinedResult(current)
	// An expression that refers to `self`, as in self.name, can only be evaluated for a host.
	needsHost := output.uses.self || when.self
	if !hasResult && needsHost {
		return cty.DynamicVal, ""
	}
	hosts := slices.Collect(maps.Keys(result.Hosts))
	ranHere := current.Host != nil && slices.Contains(hosts, current.Host.Name)
	hasTasks := len(s.parts) > 0 // a runbook with only outputs runs nowhere, and serves every host
	switch {
	case !ranHere && len(hosts) == 1: // all hosts see the outputs of a call that ran on just one
		current = output.env.onHost(current, hosts[0])
	case !ranHere && needsHost && hasTasks:
		return v, `The runbook did not run on this host. Specify the host with results["HOST"].`
	}
	switch skipped, known := s.isSkipped(current); {
	case !known:
		return cty.DynamicVal, ""
	case skipped:
		return v, `The call was skipped. Give both tasks the same condition, or write try(…, DEFAULT).`
	}
	bound := output.value(current, usage, map[*binding]bindingResult{})
	if bound.failure != nil {
		return v, fmt.Sprintf("Its expression (%s) fails: %s", place(output.expr.Range()), bound.failure.Detail)
	}
	return bound.value, ""
}

// isSkipped reports whether the call's `when` has kept it from running on the current host, and whether that is known
// yet. Real results take precedence over the condition, because a call may make its own condition false.
func (s *taskShape) isSkipped(current engine.Scope) (skipped, known bool) {
	if unconditional := s.returns.when.evaluate == nil; unconditional {
		return false, true
	}
	result, hasResult := s.combinedResult(current)
	status := result.Status
	if current.Host != nil {
		status = cmp.Or(result.Hosts[current.Host.Name].Status, status)
	}
	hasRealResult := hasResult && !result.Forecast
	if hasRealResult && status != event.Skipped {
		return status == event.NotRun, true // a call that was never reached has no outputs either
	}
	// The condition decides if there is no real result yet. It also decides for the status Skipped, which a call gets even
	// with a true condition if all of its tasks are skipped.
	holds, unknown, _ := s.returns.when.evaluate(current)
	mustWaitForRun := unknown != nil && !hasRealResult
	return !holds, !mustWaitForRun
}

// onHost returns a copy of current for the named host.
func (e *environment) onHost(current engine.Scope, name string) engine.Scope {
	current.AllHosts = false
	if current.Host == nil || current.Host.Name != name {
		host, _ := e.site.Host(name)
		current.Host = &host
		current.Facts = cty.NilVal
		if current.FactsOf != nil {
			current.Facts, _ = current.FactsOf(name) // on an error, outputs that use facts stay unknown
		}
	}
	return current
}

// explainRunbookOutput rewrites HCL's message about an attribute that the result of a call lacks, and reports whether it did.
func (e *environment) explainRunbookOutput(d *hcl.Diagnostic, current engine.Scope, usage resultUsage, name string) bool {
	used := e.usesOf(d.Expression.Variables()).tasks
	if len(used) == 0 || slices.Contains(resultAttributes, name) {
		return false
	}
	reference := used[0]
	shape := reference.env.tasks[reference.name]
	if shape == nil || !shape.usesRunbook || len(shape.calls()) == 0 {
		return false
	}
	// With for_each there is one call for each item. If the reference names no item, any call serves as an example.
	call := cmp.Or(shape.byItem[reference.item], shape.calls()[0])
	d.Summary = "Missing output"
	isDeclared := call.returns.byName[name] != nil
	lacksItemKey := shape.byItem != nil && reference.attr == name // task.p.kernel, although p has for_each
	switch {
	case !isDeclared:
		d.Detail = fmt.Sprintf("The runbook that task %q calls has no output %q.%s", reference.name, name, suggestion(name, call.returns.names()))
	case lacksItemKey:
		d.Detail = fmt.Sprintf("Task %q has for_each. Specify the item: task.%[1]s.items[KEY].%s.", reference.name, name)
	default:
		_, whyMissing := call.outputValue(name, current, usage)
		d.Detail = fmt.Sprintf("The output %q of task %q has no value. %s", name, reference.name, cmp.Or(whyMissing, "Write try(…, DEFAULT)."))
	}
	return true
}
