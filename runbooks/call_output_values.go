package runbooks

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/zclconf/go-cty/cty"
)

// If task "p" calls a runbook that has `output "kernel" { … }`, later tasks can read task.p.kernel. This file evaluates
// such outputs during a plan or a run, and explains why an output is missing.
//
// The taskShape describes the calling task: s.returns has the output expressions, and s.parts the called runbook's
// tasks. current has the host and the task results so far, and usage says which attributes the reading expression uses.

// addRunbookOutputs adds the outputs of a call to the attributes of its result. An output without a value is left out.
func (s *taskShape) addRunbookOutputs(attrs map[string]cty.Value, current engine.Scope, usage resultUsage) {
	for name := range s.returns.byName {
		if v, whyMissing := s.outputValue(name, current, usage); whyMissing == "" {
			attrs[name] = v
		}
	}
	usage.addNulls(attrs, s.returns.names())
}

// outputValue evaluates an output for the current host, or for the only host of the call. The value is unknown if it
// must wait for the run. If there will be no value, whyMissing is the explanation for the user.
func (s *taskShape) outputValue(name string, current engine.Scope, usage resultUsage) (v cty.Value, whyMissing string) {
	output, when := s.returns.byName[name], s.returns.when
	result, ran := s.combinedResult(current)
	needsHost := output.uses.self || when.self
	if !ran && needsHost {
		return cty.DynamicVal, ""
	}
	hosts := slices.Collect(maps.Keys(result.Hosts))
	switch notRunHere := current.Host == nil || !slices.Contains(hosts, current.Host.Name); {
	case notRunHere && len(hosts) == 1:
		current = output.env.onHost(current, hosts[0])
	case notRunHere && needsHost && len(s.parts) > 0:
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
	if s.returns.when.evaluate == nil {
		return false, true
	}
	result, ran := s.combinedResult(current)
	status := result.Status
	if current.Host != nil {
		status = cmp.Or(result.Hosts[current.Host.Name].Status, status)
	}
	hasRealResult := ran && !result.Forecast
	if hasRealResult && status != event.Skipped {
		return status == event.NotRun, true
	}
	holds, unknown, _ := s.returns.when.evaluate(current)
	return !holds, unknown == nil || hasRealResult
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
	call := cmp.Or(shape.byItem[reference.item], shape.calls()[0])
	d.Summary = "Missing output"
	switch {
	case call.returns.byName[name] == nil:
		d.Detail = fmt.Sprintf("The runbook that task %q calls has no output %q.%s", reference.name, name, suggestion(name, call.returns.names()))
	case shape.byItem != nil && reference.attr == name:
		d.Detail = fmt.Sprintf("Task %q has for_each. Specify the item: task.%[1]s.items[KEY].%s.", reference.name, name)
	default:
		_, whyMissing := call.outputValue(name, current, usage)
		d.Detail = fmt.Sprintf("The output %q of task %q has no value. %s", name, reference.name, cmp.Or(whyMissing, "Write try(…, DEFAULT)."))
	}
	return true
}
