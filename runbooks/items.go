package runbooks

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// This file expands for_each while the site is loaded. An engine.Task has only one value for each setting, such as
// hosts or timeout. So a task block whose settings use `each` becomes one engine.Task per item. A task that calls a
// runbook is also expanded per item.

// rewriteSettings returns a copy of a task's body with expr applied to the settings that are fixed before the run. The
// module's arguments and the task's `when` and `for_each` stay unchanged.
func rewriteSettings(
	body *hclsyntax.Body, common *hcl.BodySchema, expr func(*hclsyntax.Attribute) hclsyntax.Expression,
) *hclsyntax.Body {
	only := func(body *hclsyntax.Body, names []string) *hclsyntax.Body {
		return rewriteAttributes(body, func(attr *hclsyntax.Attribute) hclsyntax.Expression {
			if attr.Name != "when" && attr.Name != "for_each" && slices.Contains(names, attr.Name) {
				return expr(attr)
			}
			return attr.Expr
		})
	}
	task := bodyPlace{schema: common}
	settings := []string{"timeout", "attempts", "delay"}
	other := only(body, task.known(false))
	other.Blocks = valuesOf(body.Blocks, func(b *hclsyntax.Block) *hclsyntax.Block {
		switch {
		case slices.Contains(task.known(true), b.Type):
			return withBody(b, only(b.Body, settings))
		case slices.Contains(task.known(true), generatedBlockType(b)):
			inner := rewriteAttributes(b.Body, expr)
			if iteratorOf(b) != "each" { // an iterator of that name shadows the task's `each`
				inner.Blocks = valuesOf(inner.Blocks, func(c *hclsyntax.Block) *hclsyntax.Block {
					return withBody(c, only(c.Body, settings))
				})
			}
			return withBody(b, inner)
		}
		return b
	})
	return other
}

// buildTasks builds the engine tasks for a task block: one task, or one per item if the settings use `each`.
func (bu *builder) buildTasks(b *hcl.Block, p position) (all []*engine.Task) {
	if bu.l.hasTooManyErrors() {
		return nil
	}
	body, isSyntax := b.Body.(*hclsyntax.Body)
	m, _ := bu.resolve(b)
	perItem := false
	if isSyntax && m != nil && body.Attributes["for_each"] != nil {
		rewriteSettings(body, commonSchema(m), func(attr *hclsyntax.Attribute) hclsyntax.Expression {
			perItem = perItem || slices.ContainsFunc(attr.Expr.Variables(), isEach)
			return attr.Expr
		})
	}
	if !perItem {
		if t := bu.conditionalTask(b, p, cty.NilVal); t != nil {
			all = append(all, t)
		}
		return all
	}
	whole := &taskShape{}
	valid, _ := bu.withoutInvalidSettings(b, cty.NilVal)
	bu.buildFixedItems(valid.Body.(*hclsyntax.Body).Attributes["for_each"], p, func(item *engine.Item, each cty.Value) {
		one := *b
		one.Body = rewriteSettings(body, commonSchema(m), bindEach(each))
		t := bu.conditionalTask(&one, p, each)
		shape := bu.env.tasks[b.Labels[1]]
		whole.path = t.Path
		if item == nil {
			t.Hosts = func(engine.Scope) ([]string, *engine.Unknown, diag.List) { return []string{}, nil, nil }
		} else {
			t.Items = func(engine.Scope) ([]engine.Item, *engine.Unknown, diag.List) { return []engine.Item{*item}, nil, nil }
			t.Path, t.Name = t.Path+"["+item.Key+"]", t.Name+"["+item.Key+"]"
		}
		for _, gate := range t.Gates {
			gate.Path = t.Path
		}
		shape.name = t.Name
		all, whole.parts = append(all, t), append(whole.parts, shape)
	})
	bu.env.tasks[b.Labels[1]] = whole
	return all
}

func isEach(t hcl.Traversal) bool { return t.RootName() == "each" }

func bindEach(each cty.Value) func(*hclsyntax.Attribute) hclsyntax.Expression {
	return func(attr *hclsyntax.Attribute) hclsyntax.Expression { return withBoundName(attr.Expr, "each", each) }
}

func eachOf(item *engine.Item) cty.Value {
	if item == nil {
		return cty.DynamicVal
	}
	return cty.ObjectVal(map[string]cty.Value{"key": cty.StringVal(item.Key), "value": item.Value})
}

// buildRunbookCalls builds the steps of a called runbook, once for each for_each item of the calling task b, or just once.
func (bu *builder) buildRunbookCalls(called, b *hcl.Block, p position) (steps []engine.Step, made map[string]taskInfo) {
	body, isSyntax := b.Body.(*hclsyntax.Body)
	content, _, _ := called.Body.PartialContent(runbookSchema) // expand reports what is wrong
	declares := func(name string) bool {
		return slices.ContainsFunc(content.Blocks.OfType("argument"), func(a *hcl.Block) bool { return a.Labels[0] == name })
	}
	if !isSyntax || declares("for_each") || body.Attributes["for_each"] == nil {
		return bu.expand(called, b, p)
	}
	body = rewriteAttributes(body, func(attr *hclsyntax.Attribute) hclsyntax.Expression { return attr.Expr })
	var loop *resultLoop
	if u := bu.env.usesOf(body.Attributes["for_each"].Expr.Variables()); len(u.tasks) > 0 && !u.facts { // an item could change facts
		if !declares("when") {
			p = bu.hoistCondition(body, p)
		}
		loop = bu.loopOverResults(body, p)
	}
	if !declares("max_items") { // whether an argument holds results depends on the caller
		delete(body.Attributes, "max_items")
	}
	byItem := map[string]*taskShape{}
	byHost := bu.itemsByHost(called, b, body, p)
	build := func(item *engine.Item, each cty.Value) {
		key := cmp.Or(item, &engine.Item{Key: "0"}).Key
		bind, at := bindEach(each), p
		if byHost != nil {
			bind = byHost.bindEach(key)
			at = bu.onlyHostsWith(byHost, key, p)
		}
		if loop != nil {
			slot := bu.bindSlot(loop, b, key)
			bind = bindEachToSlot(slot)
			at = bu.onlyIfFilled(loop, slot, b, p)
		}
		one := callForItem(b, rewriteAttributes(body, bind), key)
		more, _ := bu.expand(called, one, at)
		if item != nil {
			steps = append(steps, more...)
			byItem[key] = bu.env.tasks[one.Labels[1]]
		}
		delete(bu.env.tasks, one.Labels[1])
	}
	switch {
	case loop != nil:
		bu.buildEach(loop.slotItems(), loop.forEach, build)
	case byHost != nil:
		bu.buildEach(byHost.keys(), byHost.forEach, build)
	default:
		bu.buildFixedItems(body.Attributes["for_each"], p, build)
	}
	bu.env.tasks[b.Labels[1]] = runbookCallShape(byItem)
	bu.env.tasks[b.Labels[1]].byItem = byItem
	bu.env.tasks[b.Labels[1]].loop = loop
	bu.env.tasks[b.Labels[1]].env = bu.env
	return steps, map[string]taskInfo{b.Labels[1]: {any: true}}
}

// buildFixedItems evaluates for_each and calls build for each item, until an item has an error. Without items, it calls build
// once with nil, so that the block is still validated.
func (bu *builder) buildFixedItems(attr *hclsyntax.Attribute, p position, build func(item *engine.Item, each cty.Value)) {
	l := bu.l
	sc, u := bu.scope(p, ""), bu.env.usesOf(attr.Expr.Variables())
	sc.self = true
	items, _, diags := bu.itemsFunc(attr.AsHCLAttribute(), nil, sc, p)(engine.Scope{})
	l.report(diags)
	if !diags.HasErrors() && (u.self || u.facts) {
		items = nil
		l.report(diag.Error("Items depend on the host", "These items determine the run's steps, hosts or settings, so they must be known before the run. "+
			"In a module's task, use each.key and each.value only in the arguments and in the \"when\" condition. "+
			"In a task that calls a runbook, for_each can use self.vars and results, but not "+
			"facts. Pass facts as an argument, and put for_each on the tasks inside the called runbook.", attr.Expr.Range()))
	} else if !diags.HasErrors() && len(u.tasks) > 0 {
		items = nil
		l.report(diag.Error("Items not known before the run", "for_each cannot use a task's result here, because the items "+
			"determine the steps, hosts or settings of the run. Iterate over a variable or local value, and look the result "+
			"up with task.<name>.items[each.key].", attr.Expr.Range()))
	}
	bu.buildEach(items, attr, build)
}

// buildEach is forEach for items that are evaluated already.
func (bu *builder) buildEach(items []engine.Item, attr *hclsyntax.Attribute, build func(item *engine.Item, each cty.Value)) {
	l := bu.l
	if l.taskCount += len(items); l.taskCount > maxExpandedTasks && len(items) > 0 {
		items = nil
		l.report(diag.Error("Too many tasks", fmt.Sprintf("The for_each items add more than %d tasks to the site. "+
			"Use each.key and each.value only in the module's arguments and in the \"when\" condition.", maxExpandedTasks), attr.Expr.Range()))
	}
	if len(items) == 0 {
		build(nil, cty.DynamicVal)
	}
	wrong := false
	about := func(item engine.Item, do func()) {
		if first := len(l.diags); !wrong {
			do()
			wrong = annotateErrors(l.diags[first:], fmt.Sprintf("the item %q", item.Key)).HasErrors()
		}
	}
	for _, item := range items {
		first := len(bu.checks)
		about(item, func() { build(&item, eachOf(&item)) })
		for i, check := range bu.checks[first:] {
			bu.checks[first+i] = func() { about(item, check) }
		}
	}
}

// withCommonBlocks generates the retry, check, before and after blocks of a task, which are fixed before the run.
// each is cty.NilVal if they do not depend on the item.
func (bu *builder) withCommonBlocks(body *hclsyntax.Body, common *hcl.BodySchema, each cty.Value) *hclsyntax.Body {
	plain := *body
	plain.Blocks = nil
	for _, b := range body.Blocks {
		i := slices.IndexFunc(common.Blocks, func(h hcl.BlockHeaderSchema) bool { return h.Type == generatedBlockType(b) })
		if i < 0 {
			plain.Blocks = append(plain.Blocks, b)
			continue
		}
		d, diags := readDynamic(b, common.Blocks[i])
		if d != nil {
			sc := bu.fixedScope()
			sc.each = each != cty.NilVal
			diags = bu.l.check(d.forEach, sc)
			for _, label := range d.labels {
				diags = append(diags, bu.l.check(label, d.contentScope(bu.l, sc))...)
			}
		}
		if bu.l.report(diags); diags.HasErrors() {
			continue
		}
		x := &blockExpander{evaluate: bu.l.src.budget.Together()}
		ctx := bu.env.fixedContext(bodyVariables(b.Body))
		all, _, diags := x.generate(d, withName(ctx, "each", each)) // only a secret that was not read is unknown
		bu.l.report(diags)
		for _, g := range all {
			g.block.Body = rewriteAttributes(d.content, func(attr *hclsyntax.Attribute) hclsyntax.Expression {
				return withBoundName(attr.Expr, d.iterator, g.iterator)
			})
			plain.Blocks = append(plain.Blocks, g.block)
		}
	}
	return &plain
}
