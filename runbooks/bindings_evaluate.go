package runbooks

import (
	"cmp"
	"maps"
	"reflect"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// A binding is a local value or an argument that is evaluated on use, but HCL has no lazy variables. So the bindings
// that an expression refers to are evaluated first, and a binding that fails is omitted from the object `local` or
// `arg`. The reference then fails as the binding's own expression would: try() catches the error, and an untaken branch
// ignores it. explainFailedBinding restores the original message.

// bindingResult is the outcome of evaluating a binding.
type bindingResult struct {
	value   cty.Value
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

func failuresIn(ctx *hcl.EvalContext) bindingFailures {
	for ; ctx != nil; ctx = ctx.Parent() {
		if v, found := ctx.Variables[failuresVariable]; found {
			return *v.EncapsulatedValue().(*bindingFailures)
		}
	}
	return bindingFailures{}
}

// withBindings returns the base context plus the local values and arguments that u refers to. m has the current host,
// facts and task results. done caches the bindings already evaluated for m, and may be nil.
func (e *environment) withBindings(m moment, u uses, done map[*binding]bindingResult) *hcl.EvalContext {
	if len(u.named) == 0 {
		return e.base
	}
	if done == nil {
		done = map[*binding]bindingResult{}
	}
	objects := e.fixedValues(u.named)
	failures := &bindingFailures{byRef: map[ref]*hcl.Diagnostic{}}
	for _, r := range u.named {
		for _, b := range e.bindings.find(r) {
			v := b.value(m, u.reading, done)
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

// value evaluates the binding, unless its value is in done or in the cache.
func (b *binding) value(m moment, user resultUsage, done map[*binding]bindingResult) bindingResult {
	if b.invalid {
		return bindingResult{value: cty.DynamicVal}
	}
	if v, found := done[b]; found {
		return v
	}
	if b.compute != nil {
		done[b] = b.compute(m)
		return done[b]
	}
	host := ""
	if b.uses.self && m.Host != nil {
		host = m.Host.Name
	}
	seesResults := len(b.taskResults) > 0 && len(m.Results) > 0
	seesFacts := b.uses.facts && (hasFacts(m.Facts) || m.FactsOf != nil)
	mayChange := seesResults || seesFacts
	if cached, found := b.cache.Load(host); found && !mayChange {
		return cached.(bindingResult)
	}
	u := b.uses
	u.reading.task = user.task
	u.reading.block = user.block
	u.reading.selectsItems = user.selectsItems
	if seesResults && b.isAlias() {
		u.reading = u.reading.throughAlias(user, b.name)
		return b.evaluate(m, u, done)
	}
	v := b.evaluate(m, u, done)
	done[b] = v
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

// throughAlias extends the reading (see results_reading.go) of an alias with that of the expression which uses the
// alias, because that expression decides which attributes are read and which are tested for null.
func (how resultUsage) throughAlias(user resultUsage, alias string) resultUsage {
	how.nullable = maps.Clone(user.nullable)
	if user.nullable[alias] {
		maps.Copy(how.nullable, how.names)
	}
	how.names = maps.Clone(how.names)
	maps.Copy(how.names, user.names)
	return how
}

func (b *binding) evaluate(m moment, u uses, done map[*binding]bindingResult) bindingResult {
	ctx := b.env.withMoment(b.env.withBindings(m, u, done), m, u)
	value, diags := b.expr.Value(ctx)
	v := bindingResult{value: value, rejection: failuresIn(ctx).rejection}
	v.failure = firstError(b.env.explainMissingOutputs(diags, m, u))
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
