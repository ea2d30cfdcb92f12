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
// Below, declared is the called runbook's declaration of an argument, and passed is the caller's value with its place in the
// file. cty.DynamicVal stands for a value that is not known yet.

// readCallArgument reads one argument from the calling task's content. It evaluates a constant at once, and performs step 1
// for a late argument. ok is false if the argument counts as omitted.
func (bu *builder) readCallArgument(declared *Variable, content *hcl.BodyContent, callerScope scope) (passed given, ok bool) {
	attr := content.Attributes[declared.Name]
	if attr == nil {
		return passed, false
	}
	allowsExtraAttributes := refersToObject(attr.Expr) // A whole host may be passed where only some attributes are declared.
	passed = given{value: cty.DynamicVal, from: "the task", at: attr.Expr.Range(), wider: allowsExtraAttributes}
	if bu.env.usesOf(attr.Expr.Variables()).constant() {
		passed.value, _, ok = bu.attributes(content).value(attr.Name) // ok is false for a null or unknown value.
		// If the caller is only being validated, its own arguments are unknown, and so is `disk = arg.disk`. A required argument with
		// such a value must not be reported as missing.
		isRequiredButUnknown := declared.Default == cty.NilVal && !ok && !passed.value.IsKnown()
		return passed, ok || isRequiredButUnknown
	}

	// The argument is late. Only the names in its expression can be checked now.
	diags := bu.l.check(attr.Expr, callerScope.withSelf())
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

// convert is step 3. It returns the value in the declared type, or the default in place of null.
//
// Variable.accept converts and validates the value, and stores it in a.declared.Value. Several hosts may be evaluated at once,
// so the receiver must not be a pointer.
func (a lateArgument) convert(value cty.Value) (cty.Value, diag.List) {
	declared := &a.declared
	// If the value has the path of a file, and the called runbook is from a library, allow that library to read the file.
	a.libraries.grantPaths(declared, given{value: value, at: a.passed.at})
	if value.IsNull() {
		if declared.Default == cty.NilVal {
			return cty.DynamicVal, diag.Error("Value is null",
				fmt.Sprintf("The argument %q has no default, and the task sets it to null.", declared.Name), a.passed.at)
		}
		value = declared.Default
	}
	hasTypeOrValidation := declared.typ != cty.DynamicPseudoType || len(declared.checks) > 0
	if hasTypeOrValidation && !value.IsWhollyKnown() { // It cannot be checked yet, so treat all of it as unknown.
		unknown := cty.DynamicVal.WithSameMarks(value)
		if declared.Sensitive {
			unknown = unknown.Mark(secret.Mark)
		}
		return unknown, nil
	}
	a.passed.value = value
	if diags := declared.accept(a.passed, a.functions); diags.HasErrors() {
		return cty.DynamicVal, diags
	}
	if declared.Sensitive {
		a.hidden.add(declared.Value)
	}
	return declared.Value, nil
}
