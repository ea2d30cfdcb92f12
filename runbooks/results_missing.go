package runbooks

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// If a task did not run, its result has no outputs, and HCL reports task.NAME.stdout only as an unsupported attribute.
// This file replaces that message with the likely cause and a remedy. deps lists the task results that the failed
// expression refers to, and current has the host and the results so far.

// explainMissingOutputs rewrites HCL's messages about the outputs of tasks that did not run.
func (e *environment) explainMissingOutputs(diags diag.List, current engine.Scope, deps uses) diag.List {
	for _, d := range diags {
		if (d.Summary != diag.UnsupportedAttribute && d.Summary != diag.InvalidIndex) || d.EvalContext == nil {
			continue
		}
		result, output := failedLookup(d)
		if !result.Type().IsObjectType() || !result.Type().HasAttribute("changed") {
			continue // the object is not a task's result
		}
		if e.explainRunbookOutput(d, current, deps.reading, output) {
			continue
		}
		if source := e.sourceOf(d, deps, output); source.name != "" {
			d.Summary = "Missing output"
			d.Detail = source.env.missingOutput(current, deps.reading.task, source.name, output, result)
		}
	}
	return diags
}

// sourceOf finds the task whose missing output caused a diagnostic. It returns the zero value if there is none.
func (e *environment) sourceOf(d *hcl.Diagnostic, deps uses, output string) taskUse {
	for _, t := range slices.Concat(e.usesOf(d.Expression.Variables()).tasks, deps.tasks) {
		if shape := t.env.tasks[t.name]; shape != nil && !shape.usesRunbook && slices.Contains(shape.engineTasks()[0].outputs, output) {
			return t
		}
	}
	return taskUse{}
}

// missingOutput returns the message for the task consumer, which may be "", that reads a missing output of the task
// source. result is the object that lacks the output.
func (e *environment) missingOutput(current engine.Scope, consumer, source, output string, result cty.Value) string {
	text := fmt.Sprintf("This expression uses the output %q of task %q", output, source)
	if consumer != "" {
		text = fmt.Sprintf("Task %q uses the output %q of task %q", consumer, output, source)
	}
	shape := e.tasks[source].engineTasks()[0]
	isTask := result.Type().HasAttribute("any_changed") // task.NAME, and not one of its items or hosts
	if isTask && shape.visibleResult(current) == nil && len(current.Results[shape.name].Hosts) > 1 {
		return text + fmt.Sprintf(`, which ran on several other hosts. Specify the host: task.%s.results["HOST"].%s.`, source, output)
	}
	where := ""
	if isTask && shape.hasOwnResult(current) {
		where = " on " + current.Host.Name
	}
	return text + ", which did not run" + where + ". Possible causes are a condition, a failure, --limit or --tags. " +
		"Give both tasks the same condition, or write try(…, DEFAULT)."
}
