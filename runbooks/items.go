package runbooks

import (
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
