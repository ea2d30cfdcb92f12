package runbooks

import (
	"cmp"
	"maps"
	"reflect"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// A binding is a local value or a runbook argument that is evaluated only when it is used, for example `locals { disk =
// self.vars.disk }`. On a host without that variable, `try(local.disk, "sda")` must still work.
//
// HCL has no lazy variables. So withBindings evaluates the bindings before the expression that refers to them, and
// omits a binding that fails from the object `local` or `arg`. The reference then fails as the binding's own expression
// would: try() catches the error, and an untaken branch ignores it. If the error reaches the user, explainFailedBinding
// replaces HCL's "no such attribute" with the original message.

// bindingResult is the outcome of evaluating a binding.
type bindingResult struct {
	value cty.Value
	// failure is the error that prevented a value, or nil.
	failure *hcl.Diagnostic
	// rejection says that an argument violates its declaration. try() does not catch that.
	rejection *hcl.Diagnostic
}

// bindingFailures are kept in an evaluation context, under a name that no expression can write.
type bindingFailures struct {
	byRef     map[ref]*hcl.Diagnostic
	rejection *hcl.Diagnostic
}

const failuresVariable = "#"

var failuresType = cty.Capsule("failures", reflect.TypeFor[bindingFailures]())

// withBindings returns the runbook's HCL context (e.base) plus the local values and arguments that an expression refers
// to (deps.named). current has the host, its facts and the task results so far. evaluated caches the bindings for this
// one evaluation, and may be nil.
func (e *environment) withBindings(current engine.Scope, deps uses, evaluated map[*binding]bindingResult) *hcl.EvalContext {
	if len(deps.named) == 0 {
		return e.base
	}
	if evaluated == nil {
		evaluated = map[*binding]bindingResult{}
	}
	// objects["local"]["disk"] becomes local.disk. A ref has these two keys as kind and name.
	objects := e.fixedValues(deps.named)
	failures := &bindingFailures{byRef: map[ref]*hcl.Diagnostic{}}
	for _, r := range deps.named {
		for _, b := range e.bindings.find(r) {
			v := b.value(current, deps.reading, evaluated)
			objects[b.kind][b.name] = v.value
			failures.rejection = cmp.Or(failures.rejection, v.rejection)
			if v.failure != nil {
				delete(objects[b.kind], b.name)
				failures.byRef[r] = v.failure
			}
		}
	}
	variables := maps.Clone(e.base.Variables)
	variables[failuresVariable] = cty.CapsuleVal(failuresType, failures)
	for kind, values := range objects {
		variables[kind] = cty.ObjectVal(values)
		wholeObject := ref{kind: kind} // as in keys(local), which must fail rather than silently lack a name
		if failures.byRef[wholeObject] != nil {
			delete(variables, kind)
		}
	}
	return &hcl.EvalContext{Variables: variables, Functions: e.base.Functions}
}

func failuresIn(ctx *hcl.EvalContext) bindingFailures {
	for ; ctx != nil; ctx = ctx.Parent() {
		if v, found := ctx.Variables[failuresVariable]; found {
			return *v.EncapsulatedValue().(*bindingFailures)
		}
	}
	return bindingFailures{}
}

// fixedValues picks the site's local values and the constant arguments that some references read.
func (e *environment) fixedValues(refs []ref) map[string]map[string]cty.Value {
	objects := map[string]map[string]cty.Value{}
	for _, r := range refs {
		if objects[r.kind] == nil {
			objects[r.kind] = map[string]cty.Value{}
		}
		all, exists := e.base.Variables[r.kind]
		if wholeObject := r.name == ""; wholeObject {
			maps.Copy(objects[r.kind], valueMap(all))
		} else if exists && all.Type().HasAttribute(r.name) {
			objects[r.kind][r.name] = all.GetAttr(r.name)
		}
	}
	return objects
}

// explainFailedBinding replaces the error of a reference to a binding with the reason why the binding has no value.
func explainFailedBinding(d *hcl.Diagnostic) {
	reference, ok := d.Expression.(*hclsyntax.ScopeTraversalExpr)
	if !ok {
		return
	}
	r, failures := refOf(reference.Traversal), failuresIn(d.EvalContext).byRef
	if cause := cmp.Or(failures[r], failures[ref{kind: r.kind}]); cause != nil {
		*d = *cause
	}
}

// withRejection adds the error of an invalid argument to an evaluation that has caught or avoided it.
func withRejection(diags diag.List, ctx *hcl.EvalContext) diag.List {
	if rejection := failuresIn(ctx).rejection; rejection != nil && !diags.HasErrors() {
		return append(diags, new(*rejection))
	}
	return diags
}
