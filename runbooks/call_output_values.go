package runbooks

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/zclconf/go-cty/cty"
)

// If task "p" calls a runbook that has `output "kernel" { … }`, later tasks can read task.p.kernel. This file evaluates
// such outputs during a plan or a run.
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
