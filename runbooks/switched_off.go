package runbooks

import (
	"cmp"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// A site switches an optional task off with a condition:
//
//	when   = var.server != null
//	server = var.server.address
//
// The task's arguments need not be valid while the condition is false. So if the loader finds invalid arguments:
//
//  1. If the task will be skipped, the loader checks again with all values unknown. That finds only wrong names of
//     attributes, blocks and references.
//  2. If the condition needs a host's facts, the loader reports only the errors that do not depend on the host.
//  3. Otherwise the errors stand.
//
// The loader validates in a scope whose Host or Item may be nil, which stands for all hosts or all items.
// c.when.self, .each, .facts and .tasks say whether the condition depends on the host, the item, facts or task results.
//
// If the condition is false on every host, invalid settings such as hosts and for_each are replaced before the task is built.

// conditionCheck evaluates the condition of a task for its hosts and items while the site is loaded.
type conditionCheck struct {
	when     condition
	findHost func(string) (inventory.Host, bool)
	hosts    []string
	items    []*engine.Item // one nil if there are none, or they are not known
}

// validateArguments validates a task's arguments at load time, but ignores invalid values if the task will be skipped.
func (c conditionCheck) validateArguments(a *arguments, s engine.Scope) diag.List {
	diags := a.preview(s) // validates the values that are known in this scope
	switch {
	case !diags.HasErrors():
		return diags
	case !c.mayRun(s, a.uses): // case 1
		return a.withUnknownValues().preview(engine.Scope{})
	case c.awaitsFacts(s): // case 2: this host may skip the task, so check only what does not depend on the host
		return a.preview(engine.Scope{Item: s.Item})
	}
	return diags
}

// mayRun reports whether any host and item that s stands for may run the task. u is what the arguments use: without
// `each`, they are equally invalid for all items, so the condition is tried with every item.
func (c conditionCheck) mayRun(s engine.Scope, u uses) bool {
	if unconditional := c.when.evaluate == nil; unconditional {
		return true
	}
	items := []*engine.Item{s.Item}
	standsForAllItems := s.Item == nil || !u.each
	if c.when.each && standsForAllItems {
		items = c.items
	}
	standsForAllHosts := s.Host == nil && len(c.hosts) > 0
	if c.when.self && standsForAllHosts {
		return slices.ContainsFunc(c.hosts, func(name string) bool {
			host, _ := c.findHost(name)
			return c.mayRunOnHost(&host, items)
		})
	}
	return c.mayRunOnHost(s.Host, items)
}

func (c conditionCheck) mayRunOnHost(host *inventory.Host, items []*engine.Item) bool {
	return slices.ContainsFunc(items, func(item *engine.Item) bool { return c.mayBeTrue(engine.Scope{Host: host, Item: item}) })
}

// mayBeTrue evaluates the condition. An error counts as true, and so does an unknown value that the run will decide.
// Any other unknown value comes from a runbook argument or a secret that is not given yet. That counts as false, because
// the site is loaded and checked again with it before the task runs.
func (c conditionCheck) mayBeTrue(s engine.Scope) bool {
	yes, unknown, diags := c.when.evaluate(s)
	if unknown == nil {
		return yes || diags.HasErrors()
	}
	lacksHost := c.when.self && s.Host == nil
	lacksItem := c.when.each && s.Item == nil
	return lacksHost || lacksItem || c.when.facts || len(c.when.tasks) > 0
}

// awaitsFacts reports whether only the facts of a host can decide the condition. The plan reads them before any change.
func (c conditionCheck) awaitsFacts(s engine.Scope) bool {
	if s.Host == nil || !c.when.facts || len(c.when.tasks) > 0 {
		return false
	}
	_, unknown, _ := c.when.evaluate(s)
	return unknown != nil
}

// withUnknownValues returns arguments that have the same attributes and blocks, and no known value.
func (a *arguments) withUnknownValues() *arguments {
	other := &arguments{
		env: a.env, module: a.module, body: a.body, spec: a.spec, task: a.task, label: a.label, dir: a.dir,
		wrong: a.wrong, budget: a.budget, dynamics: map[*hclsyntax.Block]*dynamicBlock{},
	}
	if body, ok := a.body.(*hclsyntax.Body); ok {
		other.body = withUnknownAttributes(body)
	}
	for block, d := range a.dynamics {
		if d != nil {
			d = new(*d)
			d.forEach = &hclsyntax.LiteralValueExpr{Val: cty.DynamicVal, SrcRange: d.forEach.Range()}
		}
		other.dynamics[block] = d
	}
	return other
}

// withUnknownAttributes returns a copy of body in which all values are unknown. Dynamic blocks are not copied, because
// their pointers are the keys of arguments.dynamics.
func withUnknownAttributes(body *hclsyntax.Body) *hclsyntax.Body {
	other := rewriteAttributes(body, func(attr *hclsyntax.Attribute) hclsyntax.Expression {
		return withFixedValue(attr.Expr, cty.DynamicVal)
	})
	other.Blocks = valuesOf(body.Blocks, func(b *hclsyntax.Block) *hclsyntax.Block {
		if b.Type == "dynamic" {
			return b
		}
		return withBody(b, withUnknownAttributes(b.Body))
	})
	return other
}

// conditionalTask builds a task that may be switched off. each is its for_each item, or cty.NilVal.
func (bu *builder) conditionalTask(b *hcl.Block, pos position, each cty.Value) *engine.Task {
	b, noHosts := bu.withoutInvalidSettings(b, each)
	t := bu.task(b, pos, each)
	if t != nil && noHosts {
		t.Hosts = selectNoHosts
	}
	return t
}

// withoutInvalidSettings replaces the invalid settings of a task whose condition is false on every host: for_each gives no
// items, and the others are unknown. each is the item, or cty.NilVal. noHosts says that hosts was among the invalid settings.
func (bu *builder) withoutInvalidSettings(b *hcl.Block, each cty.Value) (valid *hcl.Block, noHosts bool) {
	body, isSyntax := b.Body.(*hclsyntax.Body)
	if !isSyntax || body.Attributes["when"] == nil {
		return b, false
	}
	mod, _ := bu.resolve(b)
	if mod == nil {
		return b, false
	}
	if _, isModuleArgument := mod.Args().Field("when"); isModuleArgument { // then it is not a condition
		return b, false
	}
	if when := body.Attributes["when"].Expr; !isFalse(when, bu.contextForAnyHost(when.Variables(), each)) {
		return b, false
	}

	// The task is switched off.
	ctx := bu.contextForAnyHost(bodyVariables(body), each)
	settings := rewriteSettings(body, commonSchema(mod), func(attr *hclsyntax.Attribute) hclsyntax.Expression {
		if bu.isValidSetting(attr, ctx) {
			return attr.Expr
		}
		noHosts = noHosts || attr.Name == "hosts"
		return withFixedValue(attr.Expr, cty.DynamicVal)
	})
	_, isModuleArgument := mod.Args().Field("for_each")
	if attr := settings.Attributes["for_each"]; attr != nil && !isModuleArgument && !bu.isValidSetting(attr, ctx) {
		attr.Expr = withFixedValue(attr.Expr, cty.EmptyTupleVal)
	}
	valid = new(*b)
	valid.Body = settings
	return valid, noHosts
}

// contextForAnyHost returns a context for the given references in which the host, facts and task results are unknown.
// A value that is known in this context is therefore the same on every host.
func (bu *builder) contextForAnyHost(references []hcl.Traversal, each cty.Value) *hcl.EvalContext {
	unknown := cty.DynamicVal
	if each == cty.NilVal {
		each = unknown
	}
	ctx := bu.env.fixedContext(references).NewChild()
	ctx.Variables = map[string]cty.Value{"self": unknown, "task": unknown, "each": each, factsName: unknown}
	return ctx
}

// switchOff returns a copy of a task block with when = false, so that its settings need not be valid. It is for tasks
// whose inherited condition is false on every host.
func (bu *builder) switchOff(b *hcl.Block) *hcl.Block {
	body, isSyntax := b.Body.(*hclsyntax.Body)
	m, _ := bu.resolve(b)
	if !isSyntax || m == nil {
		return b
	}
	if _, isModuleArgument := m.Args().Field("when"); isModuleArgument {
		return b
	}
	body = cloneBody(body)
	at := body.SrcRange
	absent := &hclsyntax.Attribute{Name: "when", Expr: &hclsyntax.LiteralValueExpr{Val: cty.True, SrcRange: at}, SrcRange: at, NameRange: at}
	when := cmp.Or(body.Attributes["when"], absent)
	body.Attributes["when"] = when
	when.Expr = withFixedValue(when.Expr, cty.False)
	off := *b
	off.Body = body
	return &off
}

func isFalse(expr hcl.Expression, ctx *hcl.EvalContext) bool {
	v, diags := expr.Value(ctx)
	v, _ = v.Unmark()
	v, err := convert.Convert(v, cty.Bool)
	return !diags.HasErrors() && err == nil && v.RawEquals(cty.False)
}

// isValidSetting reports whether a setting can stay as it is. A setting that cannot be judged yet counts as valid.
func (bu *builder) isValidSetting(attr *hclsyntax.Attribute, ctx *hcl.EvalContext) bool {
	v, diags := attr.Expr.Value(ctx)
	v, _ = v.Unmark()
	switch {
	case slices.ContainsFunc(diags, func(d *hcl.Diagnostic) bool { return d.Summary == diag.UnknownVariable }):
		return true // it uses the iterator of a dynamic block
	case diags.HasErrors():
		return false
	case !v.IsKnown():
		return true
	case attr.Name == "for_each":
		return !v.IsNull() && v.CanIterateElements()
	case attr.Name == "hosts", attr.Name == "delegate_to":
		_, diags = selectHosts(bu.l.site, v, placesIn(attr.Expr))
	}
	return !diags.HasErrors()
}
