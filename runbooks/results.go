package runbooks

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/zclconf/go-cty/cty"
)

// This file converts the engine's results to the HCL object task.NAME, which later tasks read:
//
//	task.NAME.changed, .failed, .status   the outcome on the current host
//	task.NAME.any_changed, .any_failed    the outcome on any host
//	task.NAME.stdout, …                   the module's outputs
//	task.NAME.results[HOST]               the result on another host
//	task.NAME.items[KEY]                  the result of one for_each item (results_items.go)
//
// A host on which the task has run sees its own outcome and outputs. Any other host sees the outcome "on any host", and
// sees outputs only if the task was executed just once.
//
// The taskShape describes the task; s.once means that it runs once for all its hosts, and s.items that it has for_each.
// current has the host and the results so far, and usage says which attributes the reading expression uses.
// The outcome is unknown while a result is only the plan's forecast.
// A missing output is omitted, so that using it is an error: see explainMissingOutputs.

// value returns task.NAME. It includes the attribute `results` only if withHostResults is set.
func (s *taskShape) value(current engine.Scope, usage resultUsage, withHostResults bool) cty.Value {
	if s.usesRunbook {
		return s.runbookCallValue(current, usage, withHostResults)
	}
	if s.parts != nil { // the block became one engine task per item
		return s.joinedValue(current, usage, withHostResults)
	}
	result, ran := current.Results[s.name]
	if !ran {
		return s.unknownValue()
	}
	attrs := make(map[string]cty.Value, 7+len(s.outputs))
	visible := s.visibleResult(current)
	s.addOutputs(attrs, visible, usage)
	onAnyHost := engine.HostResult{Changed: result.Changed, Failed: result.Failed, Status: result.Status, Forecast: result.Forecast}
	attrs["any_changed"] = knownUnless(onAnyHost.Forecast, cty.BoolVal(onAnyHost.Changed))
	attrs["any_failed"] = knownUnless(onAnyHost.Forecast, cty.BoolVal(onAnyHost.Failed))
	if s.hasOwnResult(current) {
		addStatus(attrs, *visible)
	} else {
		addStatus(attrs, onAnyHost)
	}
	if hasForEach := s.items; hasForEach {
		attrs["items"] = usage.itemsValue(s.visibleItems(current, visible, usage))
	}
	if withHostResults {
		all := make(map[string]cty.Value, len(result.Hosts))
		for host, r := range result.Hosts {
			all[host] = s.hostResult(&r, usage)
		}
		attrs["results"] = cty.ObjectVal(all)
	}
	return cty.ObjectVal(attrs)
}

// visibleItems returns the items of the current host or of the only execution, and otherwise merges those of all hosts.
func (s *taskShape) visibleItems(current engine.Scope, visible *engine.HostResult, usage resultUsage) itemsByKey {
	if s.hasOwnResult(current) || s.once {
		return itemResults(visible, s.outputs, usage)
	}
	return s.itemsOfAll(current.Results[s.name], visible, usage)
}

// hasOwnResult reports whether changed, failed and status are those of the current host. Otherwise they mean "on any host".
func (s *taskShape) hasOwnResult(current engine.Scope) bool {
	if current.Host == nil || current.AllHosts || s.once {
		return false
	}
	_, runsHere := current.Results[s.name].Hosts[current.Host.Name]
	return runsHere
}

// visibleResult is the result whose outputs the current host sees; nil if the task has run on several other hosts, or on none.
func (s *taskShape) visibleResult(current engine.Scope) *engine.HostResult {
	hosts := current.Results[s.name].Hosts
	if s.once { // all hosts see the outputs of the host that did the work
		for _, name := range slices.Sorted(maps.Keys(hosts)) {
			if r := hosts[name]; r.Outputs != cty.NilVal {
				return &r
			}
		}
	}
	if current.Host != nil {
		if r, ok := hosts[current.Host.Name]; ok {
			return &r
		}
	}
	if len(hosts) == 1 || s.once { // there is only one execution, so any entry will do
		for _, r := range hosts {
			return &r
		}
	}
	return nil
}

// unknownValue is the result of a task that has not run yet.
func (s *taskShape) unknownValue() cty.Value {
	attrs := map[string]cty.Value{
		"results": cty.DynamicVal, "any_changed": cty.UnknownVal(cty.Bool), "any_failed": cty.UnknownVal(cty.Bool),
	}
	for _, name := range s.outputs {
		attrs[name] = cty.DynamicVal
		if s.task.Sensitive { // so that an argument which takes no secret is reported before the run
			attrs[name] = cty.DynamicVal.Mark(secret.Mark)
		}
	}
	if s.items {
		attrs["items"] = cty.DynamicVal
	}
	addStatus(attrs, engine.HostResult{Forecast: true})
	return cty.ObjectVal(attrs)
}

// hostResult is task.NAME.results[HOST].
func (s *taskShape) hostResult(r *engine.HostResult, usage resultUsage) cty.Value {
	attrs := make(map[string]cty.Value, 5+len(s.outputs))
	s.addOutputs(attrs, r, usage)
	addStatus(attrs, *r)
	attrs["error"] = knownUnless(r.Forecast, textOrNull(r.Error))
	if s.items {
		attrs["items"] = usage.itemsValue(itemResults(r, s.outputs, usage))
	}
	return cty.ObjectVal(attrs)
}

func knownUnless(forecast bool, v cty.Value) cty.Value {
	if forecast {
		return cty.UnknownVal(v.Type())
	}
	return v
}

func addStatus(attrs map[string]cty.Value, r engine.HostResult) {
	attrs["changed"] = knownUnless(r.Forecast, cty.BoolVal(r.Changed))
	attrs["failed"] = knownUnless(r.Forecast, cty.BoolVal(r.Failed))
	attrs["status"] = knownUnless(r.Forecast, cty.StringVal(string(r.Status)))
}

// addOutputs adds the outputs of a module on a host. r may be nil.
func (s *taskShape) addOutputs(attrs map[string]cty.Value, r *engine.HostResult, usage resultUsage) {
	usage.addNulls(attrs, s.outputs) // so that `task.NAME.stdout == null` works without an output
	if r == nil || r.Outputs == cty.NilVal {
		return
	}
	plain, marks := r.Outputs.Unmark() // if the whole object is marked as secret, each output must be
	if plain.IsNull() || !plain.IsKnown() || !plain.CanIterateElements() {
		return
	}
	for name, v := range plain.AsValueMap() {
		attrs[name] = v.WithMarks(marks)
	}
}

func valueMap(object cty.Value) map[string]cty.Value {
	if object == cty.NilVal || object.IsNull() || object.LengthInt() == 0 {
		return map[string]cty.Value{}
	}
	return object.AsValueMap()
}

// explainMissingOutputs rewrites such messages in place. current has the host and the task results so far, and deps has the
// references of the expression that has failed.
func (e *environment) explainMissingOutputs(diags diag.List, current engine.Scope, deps uses) diag.List {
	for _, d := range diags {
		isFailedLookup := d.Summary == diag.UnsupportedAttribute || d.Summary == diag.InvalidIndex
		if !isFailedLookup || d.EvalContext == nil {
			continue
		}
		object, output := failedLookup(d) // In the example, these are the value of task.probe, and "stdout".
		if !looksLikeTaskResult(object) {
			continue
		}
		// A task that calls a runbook has messages of its own.
		if explained := e.explainRunbookOutput(d, current, deps.reading, output); explained {
			continue
		}
		if producer := e.findOutputProducer(d, deps, output); producer.name != "" {
			d.Summary = "Missing output"
			d.Detail = describeOutputUse(deps.reading.task, output, producer.name) +
				producer.env.whyOutputIsMissing(current, producer.name, output, object)
		}
	}
	return diags
}

// looksLikeTaskResult recognizes a result by the attribute "changed", which it has even if the task did not run.
func looksLikeTaskResult(v cty.Value) bool {
	return v.Type().IsObjectType() && v.Type().HasAttribute("changed")
}

// findOutputProducer returns the first referenced task whose module has the output, or the zero value. It prefers the tasks
// that the failed lookup names. A lookup may name none, as r.stdout does in [for r in task.probe.results : r.stdout].
func (e *environment) findOutputProducer(d *hcl.Diagnostic, deps uses, output string) taskUse {
	inFailedLookup, inWholeExpression := e.usesOf(d.Expression.Variables()).tasks, deps.tasks
	for _, reference := range slices.Concat(inFailedLookup, inWholeExpression) {
		task := reference.env.tasks[reference.name]
		if task != nil && !task.usesRunbook && slices.Contains(task.engineTasks()[0].outputs, output) {
			return reference
		}
	}
	return taskUse{}
}

// describeOutputUse returns the first half of the message. consumer is "" if the expression is not in a task.
func describeOutputUse(consumer, output, producer string) string {
	if consumer == "" {
		return fmt.Sprintf("This expression uses the output %q of task %q", output, producer)
	}
	return fmt.Sprintf("Task %q uses the output %q of task %q", consumer, output, producer)
}

// whyOutputIsMissing returns the second half of the message. result is the object that lacks the output.
func (e *environment) whyOutputIsMissing(current engine.Scope, producer, output string, result cty.Value) string {
	const advice = ". Possible causes are a condition, a failure, --limit or --tags. " +
		"Give both tasks the same condition, or write try(…, DEFAULT)."
	task := e.tasks[producer].engineTasks()[0]
	// Only task.NAME itself has "any_changed". The result of one item or host does not.
	if isWholeTask := result.Type().HasAttribute("any_changed"); isWholeTask {
		isAmbiguous := task.visibleResult(current) == nil && len(current.Results[task.name].Hosts) > 1
		if isAmbiguous {
			return fmt.Sprintf(`, which ran on several other hosts. Specify the host: task.%s.results["HOST"].%s.`, producer, output)
		}
		if includesCurrentHost := task.hasOwnResult(current); includesCurrentHost {
			return ", which did not run on " + current.Host.Name + advice
		}
	}
	return ", which did not run" + advice
}
