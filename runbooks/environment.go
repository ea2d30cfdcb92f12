package runbooks

import (
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

// environment is what the expressions of one runbook are evaluated in. It does not change once made: the engine
// evaluates on many hosts at once.
type environment struct {
	secrets *secret.Redactor // may be nil

	// base holds all that is the same everywhere and always.
	base *hcl.EvalContext
	site *inventory.Site
	// objects caches self without facts, by host name, for all runbooks of the site.
	objects *sync.Map
	hostNames
	// tasks are all tasks of the runbook that exist so far.
	tasks    map[string]*taskShape
	bindings bindings
	// unresolved names the tasks whose module was not found. Using their results causes no further error.
	unresolved []string
}

// taskShape is what is known of a task's result before there is one.
type taskShape struct {
	name    string
	outputs []string
	// block is the rolling block that the task is in; nil for none.
	block *engine.Rolling
	// once says that it runs once for all of its hosts, items that its result has those of a for_each.
	once, items bool
	task        *engine.Task
	// parts are set, and nothing else but their path without the key, if the task was built for each item.
	parts []*taskShape
	path  string
	// usesRunbook says that parts are the tasks of a used runbook. byItem has them for each item of the use.
	usesRunbook bool
	byItem      map[string]*taskShape
	// loop is set if the keys of byItem are slots.
	loop *resultLoop
	// returns are the outputs of the used runbook. env is nil if that was not built.
	returns runbookOutputs
	env     *environment
}

func (l *loader) newEnvironment(filename string, cluster *clusterDecl) *environment {
	values := maps.Clone(l.values)
	values["secret"] = l.secretObject()
	l.hideSiteValues(values, filename)
	if cluster != nil {
		values["cluster"] = l.clustersSeenFrom(cluster)
	}
	e := &environment{
		secrets:  l.opts.Redactor,
		base:     &hcl.EvalContext{Variables: values, Functions: l.functions(filename)},
		site:     l.site,
		objects:  l.selves,
		tasks:    map[string]*taskShape{},
		bindings: bindings{},
	}
	e.hosts = l.skeleton.hostNames()
	if cluster != nil {
		e.nodes, e.cluster = cluster.nodeNames(), cluster.name
	}
	return e
}

// secretObject holds the secrets that were asked for so far.
func (l *loader) secretObject() cty.Value {
	e := &l.evaluation
	if e.secrets != cty.NilVal && e.secretsAt == len(e.done) {
		return e.secrets
	}
	values := map[string]cty.Value{}
	for _, name := range l.decls.secrets.order {
		if v, used := e.done[ref{"secret", name}]; used {
			values[name] = v
		}
	}
	e.secretsAt = len(e.done)
	e.secrets = cty.ObjectVal(values)
	return e.secrets
}

func selfParts(h inventory.Host) map[string]cty.Value {
	parts := hostParts(h)
	parts["groups"] = cty.ListValEmpty(cty.String)
	if len(h.Groups) > 0 {
		parts["groups"] = cty.ListVal(valuesOf(h.Groups, cty.StringVal))
	}
	return parts
}

// moment is where and when something is evaluated.
type moment = engine.Scope

// context makes the evaluation context for expressions with the given uses.
func (e *environment) context(m moment, u uses) *hcl.EvalContext {
	return e.withMoment(e.withBindings(m, u, nil), m, u)
}

// value evaluates an expression with the given uses.
func (e *environment) value(expr hcl.Expression, m moment, u uses) (cty.Value, diag.List) {
	ctx := e.context(m, u)
	v, diags := expr.Value(ctx)
	return v, clean(e.explainMissingOutputs(withRejection(diags, ctx), m, u))
}

// fixedContext is the context of some references before the run. It has no self, each or task.
func (e *environment) fixedContext(traversals []hcl.Traversal) *hcl.EvalContext {
	return e.withBindings(moment{}, e.usesOf(traversals), nil)
}

// withMoment adds self, each and task to a context.
func (e *environment) withMoment(base *hcl.EvalContext, m moment, u uses) *hcl.EvalContext {
	if u.constant() {
		return base
	}
	ctx := base.NewChild()
	ctx.Variables = make(map[string]cty.Value, 3)
	if u.self {
		ctx.Variables["self"] = e.selfValue(m, u.facts)
	}
	if u.facts {
		ctx.Variables[factsName] = cty.CapsuleVal(factsSourceType, &factsSource{m.FactsOf})
	}
	if u.each {
		ctx.Variables["each"] = eachOf(m.Item)
	}
	if len(u.tasks) > 0 {
		ctx.Variables["task"] = e.taskValues(m, u)
	}
	return ctx
}

func (e *environment) selfValue(m moment, facts bool) cty.Value {
	if m.Host == nil {
		return cty.DynamicVal
	}
	if !facts {
		cached, _ := e.objects.Load(m.Host.Name)
		if v, ok := cached.(cty.Value); ok {
			return v
		}
	}
	h, ok := e.site.Host(m.Host.Name)
	if !ok {
		h = *m.Host // a host that is not of the site, made up by a test
	}
	parts := selfParts(h)
	if ok && !facts {
		v := cty.ObjectVal(parts)
		e.objects.Store(h.Name, v)
		return v
	}
	parts["facts"] = cty.DynamicVal
	if hasFacts(m.Facts) {
		parts["facts"] = m.Facts
	}
	return cty.ObjectVal(parts)
}

func hasFacts(v cty.Value) bool { return v != cty.NilVal && !v.IsNull() }

func (e *environment) taskValues(m moment, u uses) cty.Value {
	wanted := lists.Filter(u.tasks, func(t taskUse) bool { return !t.indirect })
	values := map[string]cty.Value{}
	for _, t := range wanted {
		if t.name != "" {
			if shape, ok := e.tasks[t.name]; ok {
				// One expression may ask for the whole and for a part; the whole serves both.
				all := slices.ContainsFunc(wanted, func(o taskUse) bool { return o.results && (o.name == t.name || o.name == "") })
				values[t.name] = shape.value(m, u.reading, all)
			} else if slices.Contains(e.unresolved, t.name) {
				values[t.name] = cty.DynamicVal
			}
			continue
		}
		for name, shape := range e.tasks {
			values[name] = shape.value(m, u.reading, true)
		}
	}
	return cty.ObjectVal(values)
}

// known reports whether the result that a reference asks for is there.
func (t taskUse) known(m moment) bool {
	if t.name == "" {
		return false
	}
	shape := t.env.tasks[t.name]
	return shape != nil && !slices.ContainsFunc(shape.engineTasks(), func(part *taskShape) bool { return !part.known(m, t) })
}

func (s *taskShape) known(m moment, t taskUse) bool {
	result, ran := m.Results[s.name]
	if !ran || t.attr == "" {
		return ran && !result.Forecast
	}
	v := s.value(m, resultUsage{}, t.results)
	return !v.Type().HasAttribute(t.attr) || v.GetAttr(t.attr).IsWhollyKnown()
}

// eval evaluates an expression that depends on nothing but the files.
func (e *environment) eval(expr hcl.Expression) (cty.Value, diag.List) {
	v, diags := expr.Value(e.fixedContext(expr.Variables()))
	return v, clean(diags)
}
