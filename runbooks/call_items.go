package runbooks

import (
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
//	task.list.items  is known only in the run, so one call (a slot) is built in advance for each possible item (call_loops.go)

// buildRunbookCalls returns the steps that replace the task `call`, and the task names that later steps can refer to.
// If the called runbook declares an argument named for_each, when or max_items, that attribute is an ordinary argument.
func (bu *builder) buildRunbookCalls(called, call *hcl.Block, pos position) (steps []engine.Step, tasks map[string]taskInfo) {
	body, isSyntax := call.Body.(*hclsyntax.Body)
	content := runbookContent(called)
	isArgument := func(name string) bool {
		return slices.ContainsFunc(content.Blocks.OfType("argument"), func(a *hcl.Block) bool { return a.Labels[0] == name })
	}
	if !isSyntax || isArgument("for_each") || body.Attributes["for_each"] == nil {
		return bu.expand(called, call, pos)
	}
	body = cloneBody(body) // attributes are removed below
	var loop *resultLoop
	deps := bu.env.usesOf(body.Attributes["for_each"].Expr.Variables())
	usesResults := len(deps.tasks) > 0
	if usesResults && !deps.facts { // facts are refused later, because one call could change them for the next
		if !isArgument("when") { // test the condition first: for_each may be invalid where it is false
			pos = bu.hoistCondition(body, pos)
		}
		loop = bu.loopOverResults(body, pos)
	}
	// Only a loop over results uses max_items. Other loops ignore it, because for_each = arg.NAME may or may not hold results.
	if !isArgument("max_items") {
		delete(body.Attributes, "max_items")
	}
	steps = bu.buildCallPerItem(repeatedCall{called: called, call: call, body: body, loop: loop}, pos)
	acceptsAnyAttribute := taskInfo{any: true}
	return steps, map[string]taskInfo{call.Labels[1]: acceptsAnyAttribute}
}

// repeatedCall is a task that calls a runbook with for_each.
type repeatedCall struct {
	called *hcl.Block      // runbook "RUNBOOK" { … }
	call   *hcl.Block      // task "RUNBOOK" "NAME" { … }
	body   *hclsyntax.Body // the task's body, without the attributes that are already handled
	loop   *resultLoop     // set if the items depend on task results
	byHost *hostItems      // set if the items depend only on the host
}

// buildCallPerItem builds the called runbook for each item.
func (bu *builder) buildCallPerItem(c repeatedCall, pos position) (steps []engine.Step) {
	c.byHost = bu.itemsByHost(c.called, c.call, c.body, pos)
	byItem := map[string]*taskShape{}
	build := func(item *engine.Item, each cty.Value) {
		if item == nil { // for_each is empty, so the runbook is built once, only to validate it
			bu.buildItemCall(c, "0", each, pos)
			return
		}
		itemSteps, result := bu.buildItemCall(c, item.Key, each, pos)
		steps = append(steps, itemSteps...)
		byItem[item.Key] = result
	}
	switch {
	case c.loop != nil:
		bu.buildEach(c.loop.slotItems(), c.loop.forEach, build)
	case c.byHost != nil:
		bu.buildEach(c.byHost.keys(), c.byHost.forEach, build)
	default:
		bu.buildFixedItems(c.body.Attributes["for_each"], pos, build)
	}
	// Register the calls under the task's name, so that later expressions can read task.NAME.items.
	shape := runbookCallShape(byItem)
	shape.byItem = byItem
	shape.loop = c.loop
	shape.env = bu.env
	bu.env.tasks[c.call.Labels[1]] = shape
	return steps
}

// buildItemCall returns the steps for one item, and the description of their result.
//
// If the items are known now, each is the value of the HCL variable `each`. If they depend on the host or on results, that
// value is looked up later, and the steps get a condition that skips them where there is no such item.
func (bu *builder) buildItemCall(c repeatedCall, key string, each cty.Value, pos position) ([]engine.Step, *taskShape) {
	supplyEach, itemPos := bindEach(each), pos
	if c.byHost != nil {
		supplyEach = c.byHost.bindEachByHost(key)
		itemPos = bu.onlyHostsWith(c.byHost, key, pos)
	}
	if c.loop != nil {
		slot := bu.bindSlot(c.loop, c.call, key)
		supplyEach = bindEachToSlot(slot)
		itemPos = bu.onlyIfFilled(c.loop, slot, c.call, pos)
	}
	itemCall := callForItem(c.call, rewriteAttributes(c.body, supplyEach), key)
	steps, _ := bu.expand(c.called, itemCall, itemPos)

	// expand has registered the result as NAME[KEY], but expressions must reach it only through task.NAME.items.
	itemName := itemCall.Labels[1]
	result := bu.env.tasks[itemName]
	delete(bu.env.tasks, itemName)
	return steps, result
}
