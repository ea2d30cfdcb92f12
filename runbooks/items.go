package runbooks

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// Normally the engine runs a task's for_each itself. But an engine.Task has only one value for each setting, such as
// hosts, timeout or retry. So if a setting uses `each`, as in `hosts = each.value.node`, the builder expands the loop
// while the site is loaded, and builds one engine.Task named NAME[KEY] for each item.
//
// Such a for_each can use neither a host nor a task's result. Later expressions still expect a single result, task.NAME, so
// joinedValue merges the results of those tasks, which are the parts of the block's taskShape.

// buildTasks builds the engine tasks for a task block: one task, or one per item if the settings use `each`.
func (bu *builder) buildTasks(b *hcl.Block, pos position) []*engine.Task {
	if bu.l.hasTooManyErrors() {
		return nil
	}
	body, isSyntax := b.Body.(*hclsyntax.Body)
	mod, _ := bu.resolve(b)
	hasLoop := isSyntax && mod != nil && body.Attributes["for_each"] != nil
	if hasLoop && settingsUseEach(body, commonSchema(mod)) {
		return bu.buildTaskPerItem(b, body, commonSchema(mod), pos)
	}
	if t := bu.conditionalTask(b, pos, cty.NilVal); t != nil {
		return []*engine.Task{t}
	}
	return nil
}

// settingsUseEach reports whether a setting depends on the item. common is the schema of the settings that all tasks have.
// It uses rewriteSettings only to visit the settings, and discards the copy.
func settingsUseEach(body *hclsyntax.Body, common *hcl.BodySchema) (found bool) {
	rewriteSettings(body, common, func(attr *hclsyntax.Attribute) hclsyntax.Expression {
		found = found || slices.ContainsFunc(attr.Expr.Variables(), isEach)
		return attr.Expr
	})
	return found
}

// buildTaskPerItem builds the tasks NAME[KEY]. It registers them together under NAME, so that later expressions see
// one result.
func (bu *builder) buildTaskPerItem(b *hcl.Block, body *hclsyntax.Body, common *hcl.BodySchema, pos position) (tasks []*engine.Task) {
	name := b.Labels[1]
	combined := &taskShape{}
	valid, _ := bu.withoutInvalidSettings(b, cty.NilVal) // a task that is switched off may have an invalid for_each
	forEach := valid.Body.(*hclsyntax.Body).Attributes["for_each"]
	bu.buildFixedItems(forEach, pos, func(item *engine.Item, each cty.Value) {
		itemBlock := *b
		itemBlock.Body = rewriteSettings(body, common, bindEach(each))
		t := bu.conditionalTask(&itemBlock, pos, each)
		combined.path = t.Path
		restrictToItem(t, item)
		// Building the task has registered the description of its result under NAME. Collect it before the next item overwrites it.
		shape := bu.env.tasks[name]
		shape.name = t.Name
		combined.parts = append(combined.parts, shape)
		tasks = append(tasks, t)
	})
	bu.env.tasks[name] = combined
	return tasks
}

// restrictToItem makes a task run for one item, and names it after the item. With a nil item, the task runs on no host.
func restrictToItem(t *engine.Task, item *engine.Item) {
	if item == nil {
		t.Hosts = selectNoHosts
	} else {
		t.Items = func(engine.Scope) ([]engine.Item, *engine.Unknown, diag.List) { return []engine.Item{*item}, nil, nil }
		t.Path += "[" + item.Key + "]"
		t.Name += "[" + item.Key + "]"
	}
	for _, gate := range t.Gates {
		gate.Path = t.Path
	}
}

func isEach(t hcl.Traversal) bool { return t.RootName() == "each" }

// bindEach returns a rewrite for attributes that gives the variable `each` a fixed value.
func bindEach(each cty.Value) func(*hclsyntax.Attribute) hclsyntax.Expression {
	return func(attr *hclsyntax.Attribute) hclsyntax.Expression { return withBoundName(attr.Expr, "each", each) }
}

// eachOf returns the HCL variable `each` for an item, or an unknown value for nil.
func eachOf(item *engine.Item) cty.Value {
	if item == nil {
		return cty.DynamicVal
	}
	return cty.ObjectVal(map[string]cty.Value{"key": cty.StringVal(item.Key), "value": item.Value})
}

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

// engineTasks returns the shapes of the engine tasks that were built from one task block.
func (s *taskShape) engineTasks() []*taskShape {
	if s.parts != nil {
		return s.parts
	}
	return []*taskShape{s}
}

// joinedValue returns the value of task.NAME on the current host. usage says how the expression reads that value, and
// withHostResults adds task.NAME.results, the results by host.
func (s *taskShape) joinedValue(current engine.Scope, usage resultUsage, withHostResults bool) cty.Value {
	joined := joinResults(s.resultsOfParts(current, usage, withHostResults)).AsValueMap()
	// A module may have its own output named "items". Only the items of a for_each are sorted, so that "2" precedes "10".
	itemsAreOfForEach := s.parts[0].items
	if items, has := joined["items"]; has && itemsAreOfForEach {
		joined["items"] = usage.inOrder(items)
	}
	return cty.ObjectVal(joined)
}

// resultsOfParts returns the result of each engine task as the current host sees it. In the example, pve1 sees item b as
// skipped, so that task.NAME.changed is only about pve1. A host without an item, such as pve3, sees both results as they are.
func (s *taskShape) resultsOfParts(current engine.Scope, usage resultUsage, withHostResults bool) (results []cty.Value) {
	usage.onlyLoopsOverItems = false // Otherwise part.value may return the items as a list, but they are merged by key.
	hostHasItem := slices.ContainsFunc(s.parts, func(part *taskShape) bool { return part.hasOwnResult(current) })
	for _, part := range s.parts {
		result := part.value(current, usage, withHostResults)
		_, ran := current.Results[part.name]
		if ranElsewhere := ran && !part.hasOwnResult(current); ranElsewhere && hostHasItem {
			result = partAsSkipped(part, result, current, usage)
		}
		results = append(results, result)
	}
	return results
}

// partAsSkipped takes the result of a part that ran on other hosts, gives it the status "skipped", and removes its outputs.
func partAsSkipped(part *taskShape, result cty.Value, current engine.Scope, usage resultUsage) cty.Value {
	attrs := result.AsValueMap()
	addStatus(attrs, engine.HostResult{Status: event.Skipped})
	for _, name := range part.outputs {
		delete(attrs, name)
	}
	// pve1 can still ask for task.NAME.items["b"], unless that has no definite value. Within the task's own rolling block, pve2
	// may run before or after pve1. And an item that ran on several hosts has several values.
	usedInOwnRollingBlock := part.block != nil && part.block == usage.block
	ranOnSeveralHosts := len(current.Results[part.name].Hosts) > 1
	if part.items && (usedInOwnRollingBlock || ranOnSeveralHosts) {
		attrs["items"] = cty.EmptyObjectVal
	}
	return cty.ObjectVal(attrs)
}

// joinResults makes one result of several, as the engine does for the items of one task.
func joinResults(results []cty.Value) cty.Value { return mergeObjects(results, joinAttribute) }

// joinAttribute merges the values that one attribute has in several results.
func joinAttribute(name string, values []cty.Value) cty.Value {
	last := values[len(values)-1]
	switch {
	case slices.ContainsFunc(values, func(v cty.Value) bool { return !v.IsKnown() }):
		return cty.DynamicVal
	case slices.Contains([]string{"changed", "failed", "any_changed", "any_failed"}, name):
		return cty.BoolVal(slices.ContainsFunc(values, cty.True.RawEquals))
	case name == "status":
		return slices.MinFunc(values, func(a, b cty.Value) int { return statusRank(a) - statusRank(b) })
	case name == "results": // a whole result for each host
		return mergeObjects(values, func(_ string, ofHost []cty.Value) cty.Value { return joinResults(ofHost) })
	case name == "items" && last.Type().IsObjectType() && !last.IsMarked(): // by for_each key; a secret is marked
		return mergeObjects(values, func(_ string, ofKey []cty.Value) cty.Value { return ofKey[0] })
	}
	for _, output := range slices.Backward(values) { // Anything else is an output of the module. The last one that is set wins.
		if !output.IsNull() {
			return output
		}
	}
	return last
}

// statusRank orders statuses for merging: failures, which are not listed, get -1, followed by changed, ok and skipped.
func statusRank(status cty.Value) int {
	return slices.Index([]event.Status{event.Changed, event.OK, event.Skipped}, event.Status(status.AsString()))
}

// mergeObjects returns an object with the attributes of all objects. merge combines the values of each attribute.
func mergeObjects(objects []cty.Value, merge func(name string, values []cty.Value) cty.Value) cty.Value {
	byName := map[string][]cty.Value{}
	for _, object := range objects {
		for name, v := range object.AsValueMap() {
			byName[name] = append(byName[name], v)
		}
	}
	merged := make(map[string]cty.Value, len(byName))
	for name, values := range byName {
		merged[name] = merge(name, values)
	}
	return cty.ObjectVal(merged)
}
