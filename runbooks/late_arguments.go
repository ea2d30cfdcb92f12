package runbooks

import (
	"fmt"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// Suppose that a task calls a runbook with the argument `disk = self.vars.disk`. The value depends on the host, so it is not
// known while the site is loaded. Such an argument is late, as is one that uses a task's result. It takes three steps:
//
//  1. In the caller, readCallArgument keeps the expression as a binding, which is evaluated on use.
//  2. In the called runbook, bindLateArguments makes that binding available as arg.disk.
//  3. When the binding is evaluated, lateArgument.convert checks the value against the runbook's declaration of disk.
//
// A Variable is such a declaration, and a given is a value with the place where it was set. cty.DynamicVal is an unknown value.

// readCallArgument reads one argument, late or not, from the calling task. sc lists what that task may refer to. ok is false if
// the argument counts as omitted.
func (bu *builder) readCallArgument(declared *Variable, content *hcl.BodyContent, sc scope) (passed given, ok bool) {
	attr := content.Attributes[declared.Name]
	if attr == nil {
		return passed, false
	}
	allowsExtraAttributes := refersToObject(attr.Expr) // a host, for example, has more than the argument's type lists
	passed = given{value: cty.DynamicVal, from: "the task", at: attr.Expr.Range(), wider: allowsExtraAttributes}
	if bu.env.usesOf(attr.Expr.Variables()).constant() {
		passed.value, _, ok = bu.attributes(content).value(attr.Name) // ok is false for a null or unknown value.
		// During validation, `disk = arg.disk` has an unknown value. That must not be reported as a missing argument.
		isRequiredButUnknown := declared.Default == cty.NilVal && !ok && !passed.value.IsKnown()
		return passed, ok || isRequiredButUnknown
	}

	// The argument is late. Only the names in its expression can be checked now.
	diags := bu.l.check(attr.Expr, sc.withSelf())
	bu.l.report(diags)
	if !diags.HasErrors() {
		passed.late = &binding{ref: ref{"arg", attr.Name}, expr: attr.Expr, env: bu.env}
		passed.late.collectUses()
	}
	return passed, true
}

// bindLateArguments is step 2. defaults come from the site's defaults block, and replace the defaults of the declarations.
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
		passed.late.convert = a.convert
		bu.env.bindings.add(passed.late)
	}
}

// lateArgument keeps what step 3 needs after the site has been loaded.
type lateArgument struct {
	declared  Variable
	passed    given                        // where the calling task sets the argument
	functions map[string]function.Function // for the declaration's validation rules
	hidden    *hiddenTexts                 // collects sensitive values, to mask them in output
	libraries libraries
}

// convert returns the value in the declared type, or the default in place of null. The receiver must be a copy: accept stores
// its result in the Variable, and several hosts may be evaluated at once.
func (a lateArgument) convert(value cty.Value) (cty.Value, diag.List) {
	v := &a.declared
	// If the value has the path of a file, and the called runbook is from a library, allow that library to read the file.
	a.libraries.grantPaths(v, given{value: value, at: a.passed.at})
	if value.IsNull() {
		if v.Default == cty.NilVal {
			return cty.DynamicVal, diag.Error("Value is null",
				fmt.Sprintf("The argument %q has no default, and the task sets it to null.", v.Name), a.passed.at)
		}
		value = v.Default
	}
	hasRules := v.typ != cty.DynamicPseudoType || len(v.checks) > 0
	if hasRules && !value.IsWhollyKnown() { // The rules cannot be checked yet, so withhold the known parts too.
		unknown := cty.DynamicVal.WithSameMarks(value)
		if v.Sensitive {
			unknown = unknown.Mark(secret.Mark)
		}
		return unknown, nil
	}
	a.passed.value = value
	if diags := v.accept(a.passed, a.functions); diags.HasErrors() {
		return cty.DynamicVal, diags
	}
	if v.Sensitive {
		a.hidden.add(v.Value)
	}
	return v.Value, nil
}
