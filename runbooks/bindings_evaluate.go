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

// withBindings returns the runbook's HCL context plus the local values and arguments that an expression needs. deps
// lists the expression's dependencies, and current has the host, its facts and the task results so far. evaluated
// caches the bindings for this one evaluation, and may be nil.
func (e *environment) withBindings(current engine.Scope, deps uses, evaluated map[*binding]bindingResult) *hcl.EvalContext {
	if len(deps.named) == 0 {
		return e.base
	}
	if evaluated == nil {
		evaluated = map[*binding]bindingResult{}
	}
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
		if failures.byRef[ref{kind: kind}] != nil { // the whole object is used, and must not silently lack a name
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
		if r.name == "" {
			maps.Copy(objects[r.kind], valueMap(all))
		} else if exists && all.Type().HasAttribute(r.name) {
			objects[r.kind][r.name] = all.GetAttr(r.name)
		}
	}
	return objects
}

// value evaluates the binding for an expression whose use of task results is described by consumer. A value that cannot
// change during the run is cached for each host.
func (b *binding) value(current engine.Scope, consumer resultUsage, evaluated map[*binding]bindingResult) bindingResult {
	if b.invalid {
		return bindingResult{value: cty.DynamicVal}
	}
	if v, found := evaluated[b]; found {
		return v
	}
	if b.compute != nil {
		evaluated[b] = b.compute(current)
		return evaluated[b]
	}
	host := "" // the cache key of a value that is the same for all hosts
	if b.uses.self && current.Host != nil {
		host = current.Host.Name
	}
	seesResults := len(b.taskResults) > 0 && len(current.Results) > 0
	seesFacts := b.uses.facts && (hasFacts(current.Facts) || current.FactsOf != nil)
	mayChange := seesResults || seesFacts
	if cached, found := b.cache.Load(host); found && !mayChange {
		return cached.(bindingResult)
	}
	// The binding reads task results on behalf of the consumer's task and rolling block.
	deps := b.uses
	deps.reading.task = consumer.task
	deps.reading.block = consumer.block
	deps.reading.selectsItems = consumer.selectsItems
	if seesResults && b.isAlias() { // the value depends on the consumer, so it is not cached
		deps.reading = deps.reading.throughAlias(consumer, b.name)
		return b.evaluate(current, deps, evaluated)
	}
	v := b.evaluate(current, deps, evaluated)
	evaluated[b] = v
	if !mayChange && v.failure == nil {
		b.cache.Store(host, v)
	}
	return v
}

// isAlias reports whether the binding is just another name for one value, such as task.NAME.stdout.
func (b *binding) isAlias() bool {
	t, diags := hcl.AbsTraversalForExpr(b.expr)
	return !diags.HasErrors() && len(t) > 1
}

// throughAlias combines how an alias uses a task's result with how the consumer uses the alias. With `out =
// task.a.stdout`, the expression `local.out == null` thus counts as a test of stdout for null.
func (usage resultUsage) throughAlias(consumer resultUsage, alias string) resultUsage {
	usage.nullable = maps.Clone(consumer.nullable)
	if consumer.nullable[alias] {
		maps.Copy(usage.nullable, usage.names)
	}
	usage.names = maps.Clone(usage.names)
	maps.Copy(usage.names, consumer.names)
	return usage
}

func (b *binding) evaluate(current engine.Scope, deps uses, evaluated map[*binding]bindingResult) bindingResult {
	// withBindings supplies `local` and `arg`. withMoment adds `self`, `each` and `task`.
	ctx := b.env.withMoment(b.env.withBindings(current, deps, evaluated), current, deps)
	value, diags := b.expr.Value(ctx)
	v := bindingResult{value: value, rejection: failuresIn(ctx).rejection}
	v.failure = firstError(b.env.explainMissingOutputs(diags, current, deps))
	if v.failure == nil && b.validate != nil {
		v.value, diags = b.validate(value)
		v.failure = firstError(diags)
		v.rejection = cmp.Or(v.rejection, v.failure)
	}
	return v
}

func firstError(diags diag.List) *hcl.Diagnostic {
	for _, d := range clean(diags) {
		if d.Severity == hcl.DiagError {
			return d
		}
	}
	return nil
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
