package runbooks

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
)

// A task with `when = var.proxy != null` and `hosts = var.proxy` must load even if the variable is null. So if a task's
// condition is false on every host, this file replaces its invalid settings, such as hosts, timeout and for_each,
// before the task is built. switched_off.go does the same for the module's arguments.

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
	body, isSyntax := withTrue(b.Body, "when").(*hclsyntax.Body) // adds the attribute if it is missing, so that it can be replaced
	m, _ := bu.resolve(b)
	if !isSyntax || m == nil {
		return b
	}
	if _, isModuleArgument := m.Args().Field("when"); isModuleArgument {
		return b
	}
	body = cloneBody(body)
	when := body.Attributes["when"]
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
