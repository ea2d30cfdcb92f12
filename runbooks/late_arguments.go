package runbooks

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// A task that calls a runbook can pass an argument that depends on the host or on a task's result, such as `disk =
// self.vars.disk`. Such a late argument has no value while the site is loaded. It becomes a binding, an expression that
// is evaluated on use, and its type and validation rules are checked then.

// readCallArgument reads one argument from the calling task. sc lists what that task may refer to. ok is false if the
// argument keeps its default.
func (bu *builder) readCallArgument(declared *Variable, content *hcl.BodyContent, sc scope) (passed given, ok bool) {
	attr := content.Attributes[declared.Name]
	if attr == nil {
		return passed, false
	}
	allowsExtraAttributes := refersToObject(attr.Expr) // a host, for example, has more than the argument's type lists
	passed = given{value: cty.DynamicVal, from: "the task", at: attr.Expr.Range(), wider: allowsExtraAttributes}
	if bu.env.usesOf(attr.Expr.Variables()).constant() {
		passed.value, _, ok = bu.attributes(content).value(attr.Name)
		// During validation, `disk = arg.disk` has an unknown value. That must not be reported as a missing argument.
		required := declared.Default == cty.NilVal
		return passed, ok || (required && !passed.value.IsKnown())
	}
	sc.self = true // the argument is late, and may refer to the current host
	diags := bu.l.check(attr.Expr, sc)
	bu.l.report(diags)
	if !diags.HasErrors() {
		passed.late = &binding{ref: ref{"arg", attr.Name}, expr: attr.Expr, env: bu.env}
		passed.late.collectUses()
	}
	return passed, true
}

// bindLateArguments makes the arguments that depend on the host or on a result known to the runbook's expressions.
// defaults come from the site's defaults block, and apply where an argument evaluates to null.
func (bu *builder) bindLateArguments(declared []*Variable, values, defaults map[string]given) {
	for _, v := range declared {
		passed := values[v.Name]
		if passed.late == nil {
			continue
		}
		a := lateArgument{
			declared: *v, passed: passed,
			functions: bu.l.functions(v.Range.Filename), hidden: bu.l.hidden, libraries: bu.l.libraries,
		}
		if fallback, set := defaults[v.Name]; set {
			a.declared.Default = fallback.value
		}
		passed.late.validate = a.convert
		bu.env.bindings.add(passed.late)
	}
}

// lateArgument applies the declaration of an argument to the value of each host.
type lateArgument struct {
	declared  Variable
	passed    given // where the calling task sets the argument
	functions map[string]function.Function
	hidden    *hiddenTexts // collects sensitive values, to mask them in output
	libraries libraries
}

// convert converts and validates one value of the argument. It changes only its copy of the receiver, so it is safe for
// concurrent use.
func (a lateArgument) convert(value cty.Value) (cty.Value, diag.List) {
	v := &a.declared
	// A library's runbook may read the files whose paths the site passes to it.
	a.libraries.grantPaths(v, given{value: value, at: a.passed.at})
	if value.IsNull() {
		if v.Default == cty.NilVal {
			return cty.DynamicVal, diag.Error("Value is null",
				fmt.Sprintf("The argument %q has no default, and the task sets it to null.", v.Name), a.passed.at)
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
	a.passed.value = value
	if diags := v.accept(a.passed, a.functions); diags.HasErrors() { // on success, it sets v.Value
		return cty.DynamicVal, diags
	}
	if v.Sensitive {
		a.hidden.add(v.Value)
	}
	return v.Value, nil
}
