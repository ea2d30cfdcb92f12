package runbooks

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// Suppose that the task "probe" was skipped, and that a later task uses task.probe.stdout. The result of a skipped task has no
// outputs, so HCL only says that the object has no attribute "stdout". This file replaces that message with one that names
// the task, the likely cause and a remedy.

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
