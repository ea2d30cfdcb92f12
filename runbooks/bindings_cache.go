package runbooks

import (
	"cmp"
	"maps"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// A binding is a local value or a runbook argument that is evaluated only when another expression, the consumer, uses it.
// This file computes a binding's value, and caches it in one of three ways:
//
//	dir  = "/srv/${self.name}"    1. Uses no facts or results: cached for the whole run, in binding.cache
//	out  = task.a.stdout          2. Is an alias of a result: never cached, because it varies by consumer (see throughAlias)
//	text = upper(task.a.stdout)   3. Uses facts or results: cached while one consumer is evaluated, in the map `evaluated`

// value returns the binding's value. consumerUsage says where the consumer is, and how it reads the results of tasks.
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

// dependenciesFor returns what the binding's expression uses, as if the expression were written in the consumer's place.
// That place determines which results and items are visible. deps.reading is the binding's own resultUsage.
func (b *binding) dependenciesFor(consumerUsage resultUsage) uses {
	deps := b.uses
	deps.reading.task = consumerUsage.task
	deps.reading.block = consumerUsage.block
	deps.reading.isForEach = consumerUsage.isForEach
	return deps
}

// evaluateOncePerHost handles case 1. A value that does not use `self` is shared by all hosts.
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

// throughAlias handles case 2. If task a has no stdout, reading task.a.stdout is an error, except in an expression that tests
// it for null. The test `local.out == null` must work too, although it is in the consumer and does not mention stdout.
// So the alias is evaluated with its own usage and the consumer's combined.
func (usage resultUsage) throughAlias(consumerUsage resultUsage, alias string) resultUsage {
	combined := usage
	// Both maps are sets of names. If the consumer tests "out", the names that the alias reads, such as "stdout", count as tested.
	combined.testsForNull = maps.Clone(consumerUsage.testsForNull)
	if consumerUsage.testsForNull[alias] {
		maps.Copy(combined.testsForNull, usage.reads)
	}
	combined.reads = maps.Clone(usage.reads)
	maps.Copy(combined.reads, consumerUsage.reads)
	return combined
}

// evaluate evaluates the binding's expression. For an argument, it also checks the value against the declaration.
// Any error is a failure. A violated declaration is also a rejection, which try() cannot catch.
func (b *binding) evaluate(current engine.Scope, deps uses, evaluated map[*binding]bindingResult) bindingResult {
	// withBindings supplies `local` and `arg`. withMoment adds `self`, `each` and `task`.
	ctx := b.env.withMoment(b.env.withBindings(current, deps, evaluated), current, deps)
	value, diags := b.expr.Value(ctx)
	v := bindingResult{value: value, rejection: failuresIn(ctx).rejection}
	v.failure = firstError(b.env.explainMissingOutputs(diags, current, deps))
	if v.failure == nil && b.convert != nil {
		v.value, diags = b.convert(value)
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
