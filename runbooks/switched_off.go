package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// The values of a task whose condition is false need not be valid, because that is how a site switches an option off.
// Its names are checked all the same: attributes, blocks and references.

// conditionCheck evaluates the condition of a task for its hosts and items while the site is loaded.
type conditionCheck struct {
	when  condition
	find  func(string) (inventory.Host, bool)
	hosts []string
	items []*engine.Item // one nil if there are none, or they are not known
}

// mayRun reports whether the condition may be true for any host and item that get the same arguments as s. u says
// whether the arguments depend on the item.
func (c conditionCheck) mayRun(s engine.Scope, u uses) bool {
	if c.when.evaluate == nil {
		return true
	}
	items := []*engine.Item{s.Item}
	if c.when.each && (s.Item == nil || !u.each) {
		items = c.items
	}
	mayRunOn := func(host *inventory.Host) bool {
		return slices.ContainsFunc(items, func(item *engine.Item) bool {
			return c.mayBeTrue(engine.Scope{Host: host, Item: item})
		})
	}
	if !c.when.self || s.Host != nil || len(c.hosts) == 0 {
		return mayRunOn(s.Host)
	}
	return slices.ContainsFunc(c.hosts, func(name string) bool {
		host, _ := c.find(name)
		return mayRunOn(&host)
	})
}

// mayBeTrue is false for a false condition. It is also false for a condition that lacks only an argument of the runbook or
// a secret: the site is loaded again with those before the task runs.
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

// validateArguments validates a task's arguments at load time, but ignores invalid values if the task will be skipped.
func (c conditionCheck) validateArguments(a *arguments, s engine.Scope) diag.List {
	diags := a.preview(s)
	switch {
	case !diags.HasErrors():
		return diags
	case !c.mayRun(s, a.uses):
		return a.withUnknownValues().preview(engine.Scope{})
	case c.awaitsFacts(s):
		return a.preview(engine.Scope{Item: s.Item})
	}
	return diags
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

// withoutInvalidSettings replaces the invalid settings of a task whose condition is false on every host: for_each gives no
// items, and the others are unknown. each is the item, or cty.NilVal. noHosts says that hosts was among the invalid settings.
func (bu *builder) withoutInvalidSettings(b *hcl.Block, each cty.Value) (valid *hcl.Block, noHosts bool) {
	body, isSyntax := b.Body.(*hclsyntax.Body)
	if !isSyntax || body.Attributes["when"] == nil {
		return b, false
	}
	m, _ := bu.resolve(b)
	if m == nil {
		return b, false
	}
	if each == cty.NilVal {
		each = cty.DynamicVal
	}
	context := func(traversals []hcl.Traversal) *hcl.EvalContext {
		ctx := bu.env.fixedContext(traversals).NewChild()
		ctx.Variables = map[string]cty.Value{"self": cty.DynamicVal, "task": cty.DynamicVal, "each": each, factsName: cty.DynamicVal}
		return ctx
	}
	when := body.Attributes["when"].Expr
	if _, own := m.Args().Field("when"); own || !isFalse(when, context(when.Variables())) {
		return b, false
	}
	ctx := context(bodyVariables(body))
	common := commonSchema(m)
	settings := rewriteSettings(body, common, func(attr *hclsyntax.Attribute) hclsyntax.Expression {
		if bu.isValidSetting(attr, ctx) {
			return attr.Expr
		}
		noHosts = noHosts || attr.Name == "hosts"
		return withFixedValue(attr.Expr, cty.DynamicVal)
	})
	_, own := m.Args().Field("for_each")
	if attr := settings.Attributes["for_each"]; attr != nil && !own && !bu.isValidSetting(attr, ctx) {
		attr.Expr = withFixedValue(attr.Expr, cty.EmptyTupleVal)
	}
	valid = new(*b)
	valid.Body = settings
	return valid, noHosts
}

func isFalse(expr hcl.Expression, ctx *hcl.EvalContext) bool {
	v, diags := expr.Value(ctx)
	v, _ = v.Unmark()
	v, err := convert.Convert(v, cty.Bool)
	return !diags.HasErrors() && err == nil && v.RawEquals(cty.False)
}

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

// conditionalTask is builder.task for a task that may be switched off.
func (bu *builder) conditionalTask(b *hcl.Block, p position, each cty.Value) *engine.Task {
	b, noHosts := bu.withoutInvalidSettings(b, each)
	t := bu.task(b, p, each)
	if t != nil && noHosts {
		t.Hosts = func(engine.Scope) ([]string, *engine.Unknown, diag.List) { return []string{}, nil, nil }
	}
	return t
}
