package runbooks

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/zclconf/go-cty/cty"
)

// A runbook's value cannot be computed while the site is loaded if it depends on the host or on a task's result:
//
//	locals { release = trimspace(task.uname.stdout) }
//
// Such a value is kept as a binding. collectUses records that it needs the task uname, and checkBindings refuses
// local.release wherever uname has not ended yet.
//
// HCL has no lazy variables. So withBindings evaluates the bindings before their consumer, the expression that refers to them,
// and omits those that fail. The reference then fails as the binding's own expression would: try() catches the error, and an
// untaken branch ignores it. A value is cached in one of three ways:
//
//	dir  = "/srv/${self.name}"    1. Uses no facts or results: cached for the whole run
//	out  = task.a.stdout          2. Is an alias of a result: never cached, because it varies by consumer
//	text = upper(task.a.stdout)   3. Uses facts or results: cached while one consumer is evaluated

// binding is a named expression that is evaluated only when it is used, in the environment where it was written.
// It is a local value of a runbook, or an argument that depends on the host or on a result.
type binding struct {
	ref  // the kind and the name, such as local.release
	expr hcl.Expression
	env  *environment // the variables and tasks of the runbook that contains expr
	// uses is what evaluating expr needs (host, facts, task results), directly or through other bindings.
	uses uses
	// taskResults is uses.tasks as seen by a reader of the binding: without duplicates, and with each entry marked as
	// indirect. Whoever reads local.release indirectly reads task.uname.stdout.
	taskResults []taskUse
	// convert, if set, fits an argument to its declaration, or marks a sensitive output as secret.
	convert func(cty.Value) (cty.Value, diag.List)
	// compute replaces expr for the item of a loop over results, whose kind is itemKind (see bindSlot). Otherwise it is nil.
	compute func(engine.Scope) bindingResult
	// invalid says that an error in the expression has been reported. The value is then unknown.
	invalid bool

	// shape caches the statically known structure of the value, once hasShape is set.
	shape    *shape
	hasShape bool
	// cache holds the values that were computed without facts and results, by host name.
	cache sync.Map
}

// bindings holds the bindings of one call of a runbook, by kind ("local" or "arg") and then by name.
type bindings map[string]map[string]*binding

func (all bindings) add(b *binding) {
	if all[b.kind] == nil {
		all[b.kind] = map[string]*binding{}
	}
	all[b.kind][b.name] = b
}

// refOf returns the kind and the name in a reference: "local" and "x" for local.x.y. The name is "" if the reference is
// to the whole object, as in keys(local).
func refOf(t hcl.Traversal) ref {
	name, _ := step(t, 1)
	return ref{t.RootName(), name}
}

// find returns the bindings that a reference may read.
func (all bindings) find(r ref) []*binding {
	byName := all[r.kind]
	if r.name == "" {
		return valuesOf(slices.Sorted(maps.Keys(byName)), func(name string) *binding { return byName[name] })
	}
	if b := byName[r.name]; b != nil {
		return []*binding{b}
	}
	return nil
}

func (b *binding) String() string {
	if b.kind == itemKind {
		return "The loop item"
	}
	return b.ref.String()
}

// collectUses sets b.uses and b.taskResults. It must already have run for the bindings that the expression refers to.
func (b *binding) collectUses() {
	// A binding belongs to no task and to no rolling block, hence the two empty arguments.
	b.uses = b.env.usesIn("", nil, b.expr)
	syntax, ok := b.expr.(hclsyntax.Expression)
	if !ok || len(b.uses.tasks) == 0 {
		return
	}
	// With `dirty = task.conf.changed`, a task that reads local.dirty is a follow-up of conf. Its own syntax does not show
	// that, so each entry notes whether expr tests for a change or a failure (see follow_ups.go).
	asksChange := changeAttributes.isReadBy(syntax)
	asksFailure := failureAttributes.isReadBy(syntax)
	seen := map[taskUse]bool{}
	for _, use := range b.uses.tasks {
		use.indirect = true
		use.asksChange = use.asksChange || asksChange
		use.asksFailure = use.asksFailure || asksFailure
		withoutPosition := use
		withoutPosition.reference = nil // references that differ only in their place in the file are duplicates
		if !seen[withoutPosition] {
			seen[withoutPosition] = true
			b.taskResults = append(b.taskResults, use)
		}
	}
}

func (sc scope) withSelf() scope {
	sc.self = true
	return sc
}

// checkBindings validates a reference to a binding. It returns an error if the binding needs the current host or a
// task's result, and sc, which lists what is available at the reference, does not offer that.
func (l *loader) checkBindings(t hcl.Traversal, sc scope) diag.List {
	at := t.SourceRange()
	for _, b := range sc.bindings.find(refOf(t)) {
		switch {
		case b.uses.self && !sc.self:
			return diag.Error("Reference to self not allowed here", fmt.Sprintf("%s depends on self (%s), but this value must be the same for all hosts.",
				b, place(b.expr.Range())), at)
		case len(b.taskResults) > 0 && sc.tasks == nil: // no task has run when the reference is evaluated
			return b.taskResults[0].unavailableResultError(b.String(), at)
		case b.kind == "local": // an argument's tasks were checked at the call
			if diags := l.checkResultsOf(b, sc, at); diags != nil {
				return diags
			}
		}
	}
	return nil
}

// unavailableResultError reports that a value which is needed before the run depends on this task result.
func (t taskUse) unavailableResultError(valueName string, at hcl.Range) diag.List {
	return diag.Error("Task result not available", fmt.Sprintf("%s depends on %s (%s), but this value is needed before any task runs.",
		valueName, t.written, place(t.reference.SourceRange())), at)
}

// checkResultsOf checks that the tasks which a local value uses have ended at the place where it is used.
func (l *loader) checkResultsOf(b *binding, sc scope, at hcl.Range) diag.List {
	for _, use := range b.taskResults {
		if use.env != b.env {
			continue // The result is passed in as an argument, which was checked in the calling runbook.
		}
		// Check the reference as if it were written here. sc.tasks.later reports whether the runbook has the task at all.
		// If it does not, checkTaskNames reports the error.
		diags := l.checkTask(*use.reference, sc)
		if existsButUnavailable := diags != nil && sc.tasks.later(use.name); existsButUnavailable {
			return diag.Error(diags[0].Summary, fmt.Sprintf("%s depends on %s (%s). %s",
				b.ref, use.written, place(use.reference.SourceRange()), diags[0].Detail), at)
		}
	}
	return nil
}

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
	return lists.First(clean(diags), func(d *hcl.Diagnostic) bool { return d.Severity == hcl.DiagError })
}
