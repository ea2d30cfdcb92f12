package runbooks

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// A task that calls a runbook can have a for_each that differs between hosts, such as self.vars.disks. But all hosts of
// a run share one list of steps. So the builder makes one call for each key that any host has, and adds a condition by
// which the other hosts skip that call. If pve1 has the keys a and b, and pve2 has only b, there are two calls, and
// pve2 skips the first.
//
// buildCallPerItem collects the keys with itemsByHost, and then uses bindEachByHost and onlyHostsWith for each key.

// hostItems are the items of such a task.
type hostItems struct {
	forEach *hclsyntax.Attribute
	// each has the values of the HCL variable `each`, by key and then by host.
	each map[string]map[string]cty.Value
	// invalid has the errors of for_each by host, if only the run selects the hosts. The condition of onlyHostsWith raises them
	// on the hosts that are selected.
	invalid map[string]diag.List
}

// itemsByHost evaluates for_each for each host of a task that uses a runbook. It returns nil unless for_each depends on
// the host, and on nothing that only a run knows.
func (bu *builder) itemsByHost(runbook, call *hcl.Block, body *hclsyntax.Body, pos position) *hostItems {
	attr := body.Attributes["for_each"]
	if u := bu.env.usesOf(attr.Expr.Variables()); !u.self || u.facts || len(u.tasks) > 0 {
		return nil
	}
	collected := &hostItems{forEach: attr, each: map[string]map[string]cty.Value{}, invalid: map[string]diag.List{}}
	errorsBefore := bu.l.errors
	sc := bu.scope(pos, "")
	sc.self = true
	evaluate := bu.itemsFunc(attr.AsHCLAttribute(), nil, sc, pos)
	steps := bu.stepsOfAnyItem(runbook, call, body, pos)
	hosts, hostsAreKnown := bu.l.possibleHosts(steps)
	for _, name := range hosts {
		host, _ := bu.l.site.Host(name)
		onHost := engine.Scope{Host: &host}
		mayRun := func(t *engine.Task) bool { return !switchedOff(t, onHost) }
		// One error is enough. And for_each need not be valid on a host that skips all tasks of the call.
		if bu.l.errors > errorsBefore || !slices.ContainsFunc(tasksIn(steps...), mayRun) {
			continue
		}
		items, _, diags := evaluate(onHost)
		diags = annotateErrors(diags, name)
		if hostsAreKnown {
			bu.l.report(diags)
		} else {
			collected.invalid[name] = diags
		}
		collected.add(name, items)
	}
	if len(collected.each) > 0 {
		return collected
	}
	// Without items, no step could report an invalid for_each during the run. So report the first error now.
	for _, name := range hosts {
		if bu.l.errors == errorsBefore {
			bu.l.report(collected.invalid[name])
		}
	}
	return collected
}

func (h *hostItems) add(host string, items []engine.Item) {
	for _, item := range items {
		if h.each[item.Key] == nil {
			h.each[item.Key] = map[string]cty.Value{}
		}
		h.each[item.Key][host] = eachOf(&item)
	}
}

// stepsOfAnyItem builds the called runbook for a placeholder item, only to find out which hosts it runs on. It uses a
// copy of the builder, so that the steps are not added to the caller.
func (bu *builder) stepsOfAnyItem(runbook, call *hcl.Block, body *hclsyntax.Body, pos position) []engine.Step {
	caller := *bu
	caller.info = &RunbookInfo{}
	caller.blockNames = map[string]bool{}
	caller.checks = nil
	steps, _ := caller.expand(runbook, callForItem(call, rewriteAttributes(body, bindEach(cty.DynamicVal)), "0"), pos)
	delete(bu.env.tasks, call.Labels[1]+"[0]") // the copy shares env, in which expand has registered the call
	return steps
}

// callForItem is the task that uses a runbook for one item. It removes for_each from body.
func callForItem(call *hcl.Block, body *hclsyntax.Body, key string) *hcl.Block {
	delete(body.Attributes, "for_each")
	one := *call
	one.Body = body
	one.Labels = []string{call.Labels[0], call.Labels[1] + "[" + key + "]"}
	return &one
}

// possibleHosts returns the hosts of the steps. If they depend on task results, it returns all hosts of the site and
// false.
func (l *loader) possibleHosts(steps []engine.Step) (hosts []string, certain bool) {
	selectors := valuesOf(tasksIn(steps...), func(t *engine.Task) hostSelector { return t.Hosts })
	for _, block := range engine.RollingBlocks(steps) {
		selectors = append(selectors, block.Over)
	}
	for _, selector := range selectors {
		names, unknown, _ := selector(engine.Scope{})
		if unknown != nil {
			return l.skeleton.hostNames(), false
		}
		hosts = append(hosts, names...)
	}
	return slices.Compact(slices.Sorted(slices.Values(hosts))), true
}

// keys are the items of all hosts in their order, without values.
func (h *hostItems) keys() []engine.Item {
	return inListOrder(valuesOf(slices.Sorted(maps.Keys(h.each)), func(key string) engine.Item {
		return engine.Item{Key: key, Value: cty.DynamicVal}
	}))
}

// bindEachByHost returns a rewrite that binds `each` to the current host's item with this key.
func (h *hostItems) bindEachByHost(key string) func(*hclsyntax.Attribute) hclsyntax.Expression {
	return func(attr *hclsyntax.Attribute) hclsyntax.Expression {
		if !slices.ContainsFunc(attr.Expr.Variables(), isEach) {
			return attr.Expr
		}
		return dependingOnHost(attr.Expr, func(host string, ctx *hcl.EvalContext) (cty.Value, diag.List) {
			each, has := h.each[key][host]
			if !has {
				each = cty.DynamicVal
			}
			return attr.Expr.Value(withName(ctx, "each", each))
		})
	}
}

// onlyHostsWith returns pos with the added condition that the host has the key. Steps built at pos inherit the condition.
func (bu *builder) onlyHostsWith(h *hostItems, key string, pos position) position {
	when := h.forEach.AsHCLAttribute()
	when.Expr = dependingOnHost(h.forEach.Expr, func(host string, _ *hcl.EvalContext) (cty.Value, diag.List) {
		_, has := h.each[key][host]
		// The diagnostics are copied, because callers annotate them in place.
		diags := valuesOf(h.invalid[host], func(d *hcl.Diagnostic) *hcl.Diagnostic { return new(*d) })
		hostIsUnknown := host == ""
		return knownUnless(hostIsUnknown, cty.BoolVal(has)), diags
	})
	pos.inherited = bu.inherit(hcl.Attributes{"when": when}, pos, "")
	pos.inherited.taskFields.Condition += fmt.Sprintf(" has the key %q", key) // the plan's text, which so far quotes for_each
	return pos
}

// dependingOnHost evaluates an expression with the name of the current host, which is "" if there is none.
func dependingOnHost(expr hclsyntax.Expression, value func(string, *hcl.EvalContext) (cty.Value, diag.List)) hclsyntax.Expression {
	name := hcl.Traversal{hcl.TraverseRoot{Name: "self", SrcRange: expr.Range()}, hcl.TraverseAttr{Name: "name", SrcRange: expr.Range()}}
	r := wrapExpr(expr, func(_ hcl.Expression, ctx *hcl.EvalContext) (cty.Value, diag.List) {
		if host, _ := name.TraverseAbs(ctx); host.IsKnown() {
			return value(host.AsString(), ctx)
		}
		return value("", ctx)
	})
	// The wrapper supplies `each` itself, and needs self.name even if the expression does not mention it.
	r.bound = "each"
	r.implied = []hcl.Traversal{name}
	return r
}
