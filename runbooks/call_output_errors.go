package runbooks

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
)

// If task "p" calls a runbook, later tasks read its outputs as task.p.NAME. For a missing output, HCL says only that the
// object has no such attribute. This file gives the real reason: the runbook declares no such output, the reference
// lacks an item's key, or the output has no value on this host. resultAttributes, such as `changed`, are not outputs.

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
