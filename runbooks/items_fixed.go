package runbooks

import (
	"fmt"

	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// Some for_each loops are expanded while the site is loaded, because their items determine the steps of the run. This
// file evaluates such a for_each, refuses it if it needs a host or a task's result, and calls a function `build` for each
// item. That function gets the item and the matching value of the HCL variable `each`.

// buildFixedItems evaluates for_each and calls build for each item, until an item has an error. Without items, it calls build
// once with nil, so that the block is still validated.
func (bu *builder) buildFixedItems(attr *hclsyntax.Attribute, pos position, build func(item *engine.Item, each cty.Value)) {
	l := bu.l
	sc, deps := bu.scope(pos, ""), bu.env.usesOf(attr.Expr.Variables())
	sc.self = true // allowed here, so that a use of the host gets the more helpful error below
	items, _, diags := bu.itemsFunc(attr.AsHCLAttribute(), nil, sc, pos)(engine.Scope{})
	l.report(diags)
	dependsOnHost, dependsOnResults := deps.self || deps.facts, len(deps.tasks) > 0
	if !diags.HasErrors() && dependsOnHost {
		items = nil
		l.report(diag.Error("Items depend on the host", "These items determine the run's steps, hosts or settings, so they must be known before the run. "+
			"In a module's task, use each.key and each.value only in the arguments and in the \"when\" condition. "+
			"In a task that calls a runbook, for_each can use self.vars and results, but not "+
			"facts. Pass facts as an argument, and put for_each on the tasks inside the called runbook.", attr.Expr.Range()))
	} else if !diags.HasErrors() && dependsOnResults {
		items = nil
		l.report(diag.Error("Items not known before the run", "for_each cannot use a task's result here, because the items "+
			"determine the steps, hosts or settings of the run. Iterate over a variable or local value, and look the result "+
			"up with task.<name>.items[each.key].", attr.Expr.Range()))
	}
	bu.buildEach(items, attr, build)
}

// buildEach calls build for items that are already evaluated. attr is their for_each, for error messages.
func (bu *builder) buildEach(items []engine.Item, attr *hclsyntax.Attribute, build func(item *engine.Item, each cty.Value)) {
	l := bu.l
	l.taskCount += len(items)
	if l.taskCount > maxExpandedTasks && len(items) > 0 {
		items = nil
		l.report(diag.Error("Too many tasks", fmt.Sprintf("The for_each items add more than %d tasks to the site. "+
			"Use each.key and each.value only in the module's arguments and in the \"when\" condition.", maxExpandedTasks), attr.Expr.Range()))
	}
	if len(items) == 0 {
		build(nil, cty.DynamicVal)
	}
	reporter := &itemErrorReporter{l: l}
	for _, item := range items {
		firstNewCheck := len(bu.checks)
		reporter.run(item, func() { build(&item, eachOf(&item)) })
		// build may have added checks that run after the whole runbook is built. Their errors belong to this item too.
		for i, check := range bu.checks[firstNewCheck:] {
			bu.checks[firstNewCheck+i] = func() { reporter.run(item, check) }
		}
	}
}

// itemErrorReporter reports the errors of only the first faulty item, because the other items usually repeat them.
type itemErrorReporter struct {
	l      *loader
	failed bool
}

// run calls work, and adds the item's key to the errors that work reports. After an error, it does nothing.
func (r *itemErrorReporter) run(item engine.Item, work func()) {
	if r.failed {
		return
	}
	firstNew := len(r.l.diags)
	work()
	r.failed = annotateErrors(r.l.diags[firstNew:], fmt.Sprintf("the item %q", item.Key)).HasErrors()
}
