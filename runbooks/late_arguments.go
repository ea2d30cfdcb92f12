package runbooks

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// readCallArgument reads one argument from a task that calls a runbook; sc is that task's scope. An argument that
// depends on the host or on a task result is late: it becomes a binding, which is evaluated on use. ok is false if the
// argument keeps its default.
func (bu *builder) readCallArgument(declared *Variable, content *hcl.BodyContent, sc scope) (g given, ok bool) {
	attr := content.Attributes[declared.Name]
	if attr == nil {
		return g, false
	}
	g = given{value: cty.DynamicVal, from: "the task", at: attr.Expr.Range(), wider: refersToObject(attr.Expr)}
	if bu.env.usesOf(attr.Expr.Variables()).constant() {
		g.value, _, ok = bu.attributes(content).value(attr.Name)
		// A runbook that is only checked does not know its own arguments, but it does pass them on.
		return g, ok || (!g.value.IsKnown() && declared.Default == cty.NilVal)
	}
	sc.self = true
	diags := bu.l.check(attr.Expr, sc)
	bu.l.report(diags)
	if !diags.HasErrors() {
		g.late = &binding{ref: ref{"arg", attr.Name}, expr: attr.Expr, env: bu.env}
		g.late.collectUses()
	}
	return g, true
}

// bindLateArguments makes the arguments that depend on the host or on a result known to the runbook's expressions.
// defaults are the values that the site gives them in place of null.
func (bu *builder) bindLateArguments(declared []*Variable, values, defaults map[string]given) {
	for _, v := range declared {
		g := values[v.Name]
		if g.late == nil {
			continue
		}
		a := lateArgument{declared: *v, given: g, functions: bu.l.functions(v.Range.Filename), hidden: bu.l.hidden, libraries: bu.l.libraries}
		if fallback, set := defaults[v.Name]; set {
			a.declared.Default = fallback.value
		}
		g.late.validate = a.accept
		bu.env.bindings.add(g.late)
	}
}

// lateArgument applies the declaration of an argument to the value of each host.
type lateArgument struct {
	declared  Variable
	given     given
	functions map[string]function.Function
	hidden    *hiddenTexts
	libraries libraries
}

// accept converts and validates one value of the argument. It changes only its copy of the receiver, so it is safe for
// concurrent use.
func (a lateArgument) accept(value cty.Value) (cty.Value, diag.List) {
	v := &a.declared
	a.libraries.grantPaths(v, given{value: value, at: a.given.at})
	if value.IsNull() {
		if v.Default == cty.NilVal {
			return cty.DynamicVal, diag.Error("Value is null", fmt.Sprintf("The argument %q has no default, and the task sets it to null.", v.Name), a.given.at)
		}
		value = v.Default
	}
	hasRules := v.typ != cty.DynamicPseudoType || len(v.checks) > 0
	if hasRules && !value.IsWhollyKnown() { // no part of it may be used before the whole is checked
		unknown := cty.DynamicVal.WithSameMarks(value)
		if v.Sensitive {
			unknown = unknown.Mark(secret.Mark)
		}
		return unknown, nil
	}
	a.given.value = value
	if diags := v.accept(a.given, a.functions); diags.HasErrors() {
		return cty.DynamicVal, diags
	}
	if v.Sensitive {
		a.hidden.add(v.Value)
	}
	return v.Value, nil
}

// checkHostsAreFixed refuses a result of the caller in the hosts attribute of a runbook.
func (bu *builder) checkHostsAreFixed() {
	for _, t := range bu.env.usesOf(bu.hosts.Expr.Variables()).tasks {
		if t.env != bu.env {
			diags := t.unavailableResultError("The hosts attribute of the runbook", bu.hosts.Expr.Range())
			diags[0].Detail += " Set \"hosts\" in each task of that runbook instead."
			bu.l.report(diags)
			return
		}
	}
}
