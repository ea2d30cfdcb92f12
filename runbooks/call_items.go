package runbooks

import (
	"cmp"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/zclconf/go-cty/cty"
)

// A task can call a runbook instead of a module. builder.expand replaces such a task with the runbook's steps. With
// for_each, this file repeats that for each item, under the name NAME[KEY]. There are three kinds of for_each:
//
//	var.disks        is known now, and gives one call for each item
//	self.vars.disks  differs by host, and gives one call for each key of any host (call_host_items.go)
//	task.list.items  is known only in the run, and gives reserved calls, named slots (call_loops.go)

// buildRunbookCalls returns the steps that replace the task `call`, and the task names that later steps can refer to.
// If the called runbook declares an argument named for_each, when or max_items, that attribute is an ordinary argument.
func (bu *builder) buildRunbookCalls(called, call *hcl.Block, pos position) (steps []engine.Step, tasks map[string]taskInfo) {
	body, isSyntax := call.Body.(*hclsyntax.Body)
	content, _, _ := called.Body.PartialContent(runbookSchema) // expand reports what is wrong
	isArgument := func(name string) bool {
		return slices.ContainsFunc(content.Blocks.OfType("argument"), func(a *hcl.Block) bool { return a.Labels[0] == name })
	}
	if !isSyntax || isArgument("for_each") || body.Attributes["for_each"] == nil {
		return bu.expand(called, call, pos)
	}
	// Copy the body, because attributes are removed from it below.
	body = rewriteAttributes(body, func(attr *hclsyntax.Attribute) hclsyntax.Expression { return attr.Expr })
	var loop *resultLoop
	deps := bu.env.usesOf(body.Attributes["for_each"].Expr.Variables())
	if len(deps.tasks) > 0 && !deps.facts { // facts are refused later, because one call could change them for the next
		if !isArgument("when") {
			pos = bu.hoistCondition(body, pos)
		}
		loop = bu.loopOverResults(body, pos)
	}
	// max_items is always accepted: with for_each = arg.NAME, only some callers may pass task results.
	if !isArgument("max_items") {
		delete(body.Attributes, "max_items")
	}
	return bu.buildCallPerItem(called, call, body, loop, pos), map[string]taskInfo{call.Labels[1]: {any: true}}
}

// buildCallPerItem builds the called runbook for each item. loop is nil unless the items depend on task results.
func (bu *builder) buildCallPerItem(called, call *hcl.Block, body *hclsyntax.Body, loop *resultLoop, pos position) (steps []engine.Step) {
	byItem := map[string]*taskShape{}
	byHost := bu.itemsByHost(called, call, body, pos)
	build := func(item *engine.Item, each cty.Value) {
		key := cmp.Or(item, &engine.Item{Key: "0"}).Key
		bind, itemPos := bindEach(each), pos
		if byHost != nil {
			bind = byHost.bindEach(key)
			itemPos = bu.onlyHostsWith(byHost, key, pos)
		}
		if loop != nil {
			slot := bu.bindSlot(loop, call, key)
			bind = bindEachToSlot(slot)
			itemPos = bu.onlyIfFilled(loop, slot, call, pos)
		}
		itemCall := callForItem(call, rewriteAttributes(body, bind), key)
		itemSteps, _ := bu.expand(called, itemCall, itemPos)
		if item != nil { // without items, the runbook is built once, only to validate it
			steps = append(steps, itemSteps...)
			byItem[key] = bu.env.tasks[itemCall.Labels[1]]
		}
		delete(bu.env.tasks, itemCall.Labels[1])
	}
	switch {
	case loop != nil:
		bu.buildEach(loop.slotItems(), loop.forEach, build)
	case byHost != nil:
		bu.buildEach(byHost.keys(), byHost.forEach, build)
	default:
		bu.buildFixedItems(body.Attributes["for_each"], pos, build)
	}
	// Register the calls under the task's name, so that later expressions can read task.NAME.items.
	shape := runbookCallShape(byItem)
	shape.byItem = byItem
	shape.loop = loop
	shape.env = bu.env
	bu.env.tasks[call.Labels[1]] = shape
	return steps
}
