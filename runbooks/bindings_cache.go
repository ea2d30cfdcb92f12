package runbooks

import (
	"cmp"
	"maps"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// A binding is a local value or a runbook argument that is evaluated only when another expression, the consumer, uses
// it. This file computes one binding's value, and keeps it for as long as it stays valid:
//
//  1. A value that uses neither facts nor task results is kept for the whole run, in b.cache.
//  2. An alias of a task's result, such as `out = task.a.stdout`, is not kept. A missing output is null for a consumer that
//     tests `local.out == null`, but an error for others.
//  3. Any other value is kept while one consumer is evaluated, in the map `evaluated`.
//
// A resultUsage describes how an expression reads task results.

// value returns the binding's value from a cache, or else evaluates it.
func (b *binding) value(current engine.Scope, consumerUsage resultUsage, evaluated map[*binding]bindingResult) bindingResult {
	if b.invalid { // the error was reported when the site was loaded
		return bindingResult{value: cty.DynamicVal}
	}
	if v, found := evaluated[b]; found {
		return v
	}
	if b.compute != nil { // a Go function stands in for the expression
		evaluated[b] = b.compute(current)
		return evaluated[b]
	}
	deps := b.dependenciesFor(consumerUsage)
	seesResults := len(b.taskResults) > 0 && len(current.Results) > 0
	seesFacts := b.uses.facts && (hasFacts(current.Facts) || current.FactsOf != nil)
	switch {
	case !seesResults && !seesFacts:
		return b.evaluateOncePerHost(current, deps, evaluated)
	case seesResults && b.isAlias():
		deps.reading = deps.reading.throughAlias(consumerUsage, b.name)
		return b.evaluate(current, deps, evaluated)
	default:
		evaluated[b] = b.evaluate(current, deps, evaluated)
		return evaluated[b]
	}
}

// dependenciesFor returns what the binding's expression uses, as if it were written in the consumer's task.
// Which results and items are visible depends on that task, on its rolling block, and on whether a for_each reads them.
func (b *binding) dependenciesFor(consumerUsage resultUsage) uses {
	deps := b.uses
	deps.reading.task = consumerUsage.task
	deps.reading.block = consumerUsage.block
	deps.reading.isForEach = consumerUsage.isForEach
	return deps
}

// evaluateOncePerHost returns a value that cannot change during the run.
func (b *binding) evaluateOncePerHost(current engine.Scope, deps uses, evaluated map[*binding]bindingResult) bindingResult {
	const allHosts = ""
	cacheKey := allHosts
	if dependsOnHost := b.uses.self; dependsOnHost && current.Host != nil {
		cacheKey = current.Host.Name
	}
	if cached, found := b.cache.Load(cacheKey); found {
		return cached.(bindingResult)
	}
	v := b.evaluate(current, deps, evaluated)
	evaluated[b] = v
	if v.failure == nil {
		b.cache.Store(cacheKey, v)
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
func (usage resultUsage) throughAlias(consumerUsage resultUsage, alias string) resultUsage {
	usage.nullable = maps.Clone(consumerUsage.nullable)
	if consumerUsage.nullable[alias] {
		maps.Copy(usage.nullable, usage.names)
	}
	usage.names = maps.Clone(usage.names)
	maps.Copy(usage.names, consumerUsage.names)
	return usage
}

// evaluate evaluates the binding's expression. For an argument, it also checks the value against the declaration.
// Any error is a failure. A violated declaration is also a rejection, which try() cannot catch.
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
