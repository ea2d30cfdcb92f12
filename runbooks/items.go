package runbooks

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// Normally the engine runs a task's for_each itself. But an engine.Task has only one value for each setting, such as
// hosts, timeout or retry. So if a setting uses `each`, as in `hosts = each.value.node`, the builder expands the loop
// while the site is loaded, and builds one engine.Task named NAME[KEY] for each item.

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
	valid, _ := bu.withoutInvalidSettings(b, cty.NilVal)
	bu.buildFixedItems(valid.Body.(*hclsyntax.Body).Attributes["for_each"], pos, func(item *engine.Item, each cty.Value) {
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
		t.Hosts = func(engine.Scope) ([]string, *engine.Unknown, diag.List) { return []string{}, nil, nil }
	} else {
		t.Items = func(engine.Scope) ([]engine.Item, *engine.Unknown, diag.List) { return []engine.Item{*item}, nil, nil }
		t.Path += "[" + item.Key + "]"
		t.Name += "[" + item.Key + "]"
	}
	for _, gate := range t.Gates {
		gate.Path = t.Path
	}
}

// buildFixedItems evaluates for_each and calls build for each item, until an item has an error. Without items, it calls build
// once with nil, so that the block is still validated.
func (bu *builder) buildFixedItems(attr *hclsyntax.Attribute, pos position, build func(item *engine.Item, each cty.Value)) {
	l := bu.l
	sc, deps := bu.scope(pos, ""), bu.env.usesOf(attr.Expr.Variables())
	sc.self = true // allowed here, so that a use of the host gets the more helpful error below
	items, _, diags := bu.itemsFunc(attr.AsHCLAttribute(), nil, sc, pos)(engine.Scope{})
	l.report(diags)
	if !diags.HasErrors() && (deps.self || deps.facts) {
		items = nil
		l.report(diag.Error("Items depend on the host", "These items determine the run's steps, hosts or settings, so they must be known before the run. "+
			"In a module's task, use each.key and each.value only in the arguments and in the \"when\" condition. "+
			"In a task that calls a runbook, for_each can use self.vars and results, but not "+
			"facts. Pass facts as an argument, and put for_each on the tasks inside the called runbook.", attr.Expr.Range()))
	} else if !diags.HasErrors() && len(deps.tasks) > 0 {
		items = nil
		l.report(diag.Error("Items not known before the run", "for_each cannot use a task's result here, because the items "+
			"determine the steps, hosts or settings of the run. Iterate over a variable or local value, and look the result "+
			"up with task.<name>.items[each.key].", attr.Expr.Range()))
	}
	bu.buildEach(items, attr, build)
}

// buildEach calls build for items that are already evaluated. It names the item in each error, including the errors of
// the checks that build defers in bu.checks, and skips all further work after the first error.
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
	failed := false
	runForItem := func(item engine.Item, do func()) {
		if failed {
			return
		}
		first := len(l.diags)
		do()
		failed = annotateErrors(l.diags[first:], fmt.Sprintf("the item %q", item.Key)).HasErrors()
	}
	for _, item := range items {
		first := len(bu.checks)
		runForItem(item, func() { build(&item, eachOf(&item)) })
		for i, check := range bu.checks[first:] {
			bu.checks[first+i] = func() { runForItem(item, check) }
		}
	}
}

// rewriteSettings returns a copy of a task's body with expr applied to the settings that are fixed before the run. The
// module's arguments and the task's `when` and `for_each` stay unchanged.
func rewriteSettings(
	body *hclsyntax.Body, common *hcl.BodySchema, expr func(*hclsyntax.Attribute) hclsyntax.Expression,
) *hclsyntax.Body {
	rewriteNamed := func(body *hclsyntax.Body, names []string) *hclsyntax.Body {
		return rewriteAttributes(body, func(attr *hclsyntax.Attribute) hclsyntax.Expression {
			if attr.Name != "when" && attr.Name != "for_each" && slices.Contains(names, attr.Name) {
				return expr(attr)
			}
			return attr.Expr
		})
	}
	settingNames := valuesOf(common.Attributes, func(a hcl.AttributeSchema) string { return a.Name })
	settingBlocks := valuesOf(common.Blocks, func(b hcl.BlockHeaderSchema) string { return b.Type })
	nestedSettings := []string{"timeout", "attempts", "delay"}
	rewritten := rewriteNamed(body, settingNames)
	rewritten.Blocks = valuesOf(body.Blocks, func(b *hclsyntax.Block) *hclsyntax.Block {
		switch {
		case slices.Contains(settingBlocks, b.Type): // such as retry { … }
			return withBody(b, rewriteNamed(b.Body, nestedSettings))
		case slices.Contains(settingBlocks, generatedBlockType(b)): // such as dynamic "retry" { content { … } }
			inner := rewriteAttributes(b.Body, expr)
			if iteratorOf(b) != "each" { // an iterator of that name shadows the task's `each`
				inner.Blocks = valuesOf(inner.Blocks, func(c *hclsyntax.Block) *hclsyntax.Block {
					return withBody(c, rewriteNamed(c.Body, nestedSettings))
				})
			}
			return withBody(b, inner)
		}
		return b
	})
	return rewritten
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
