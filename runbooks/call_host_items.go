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
// a run share one list of steps. If pve1 has the disks a and b, and pve2 has only b, the builder therefore makes two
// calls, and lets pve2 skip the first. It does so with the three parts of this file:
//
//  1. itemsByHost evaluates for_each on every host, which gives the keys a and b.
//  2. bindEachByHost makes `each`, in the call for one key, mean the current host's item with that key.
//  3. onlyHostsWith makes the hosts without that key skip the call.

// hostItems holds the results of such a for_each on all hosts.
type hostItems struct {
	forEach *hclsyntax.Attribute
	// each has the values of the HCL variable `each`, by key and then by host.
	each map[string]map[string]cty.Value
	// deferredErrors has the errors of for_each on hosts that the run may never select. The run raises them if it does.
	deferredErrors map[string]diag.List
}

// itemsByHost returns the items of call, a task that calls runbook and has the given body. It returns nil if for_each is
// the same on all hosts, or cannot be evaluated before the run.
func (bu *builder) itemsByHost(runbook, call *hcl.Block, body *hclsyntax.Body, pos position) *hostItems {
	forEach := body.Attributes["for_each"]
	if !bu.dependsOnlyOnHost(forEach.Expr) {
		return nil
	}
	errorsBefore := bu.l.errors // evaluation stops at the first error that is reported from here on
	evaluate := bu.itemsFunc(forEach.AsHCLAttribute(), nil, bu.scope(pos, "").withSelf(), pos)
	steps := bu.stepsOfAnyItem(runbook, call, body, pos)
	hosts, hostsAreCertain := bu.l.possibleHosts(steps)

	all := &hostItems{forEach: forEach, each: map[string]map[string]cty.Value{}, deferredErrors: map[string]diag.List{}}
	for _, name := range hosts {
		host, _ := bu.l.site.Host(name)
		onHost := engine.Scope{Host: &host}
		if bu.l.errors > errorsBefore || skipsAllSteps(onHost, steps) {
			continue
		}
		items, _, diags := evaluate(onHost)
		if hostsAreCertain {
			bu.l.report(annotateErrors(diags, name))
		} else {
			all.deferredErrors[name] = annotateErrors(diags, name)
		}
		all.add(name, items)
	}
	if len(all.each) == 0 { // no call will be built, so the run could not raise the deferred errors
		for _, name := range hosts {
			if bu.l.errors == errorsBefore {
				bu.l.report(all.deferredErrors[name])
			}
		}
	}
	return all
}

// dependsOnlyOnHost reports whether an expression uses `self`, but neither facts nor task results, which need a run.
func (bu *builder) dependsOnlyOnHost(expr hcl.Expression) bool {
	used := bu.env.usesOf(expr.Variables())
	return used.self && !used.facts && len(used.tasks) == 0
}

// stepsOfAnyItem builds the called runbook for an unknown item, only to find out which hosts it runs on. It uses a
// copy of the builder, so that nothing is added to the calling runbook.
func (bu *builder) stepsOfAnyItem(runbook, call *hcl.Block, body *hclsyntax.Body, pos position) []engine.Step {
	const placeholderKey = "0"
	scratch := *bu
	scratch.info = &RunbookInfo{}
	scratch.blockNames = map[string]bool{}
	scratch.checks = nil
	withUnknownEach := rewriteAttributes(body, bindEach(cty.DynamicVal))
	itemCall := callForItem(call, withUnknownEach, placeholderKey)
	steps, _ := scratch.expand(runbook, itemCall, pos)
	delete(bu.env.tasks, itemCall.Labels[1]) // the copy shares env, in which expand has registered the call
	return steps
}

// callForItem turns `task "RUNBOOK" "NAME"` into `task "RUNBOOK" "NAME[KEY]"` with the given body, from which it removes for_each.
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

// skipsAllSteps reports whether the condition of every task is false on a host. for_each need not be valid there.
func skipsAllSteps(onHost engine.Scope, steps []engine.Step) bool {
	for _, t := range tasksIn(steps...) {
		if !conditionIsFalse(t, onHost) {
			return false
		}
	}
	return true
}

func (h *hostItems) add(host string, items []engine.Item) {
	for _, item := range items {
		if h.each[item.Key] == nil {
			h.each[item.Key] = map[string]cty.Value{}
		}
		h.each[item.Key][host] = eachOf(&item)
	}
}

// keys returns an item with an unknown value for each key that any host has.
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

// onlyHostsWith returns pos with an added `when`: the host must have the key. Steps built at pos inherit that condition.
// Evaluating it also raises the host's deferred errors.
func (bu *builder) onlyHostsWith(h *hostItems, key string, pos position) position {
	when := h.forEach.AsHCLAttribute()
	when.Expr = dependingOnHost(h.forEach.Expr, func(host string, _ *hcl.EvalContext) (cty.Value, diag.List) {
		_, hasKey := h.each[key][host]
		// The diagnostics are copied, because callers annotate them in place.
		diags := valuesOf(h.deferredErrors[host], func(d *hcl.Diagnostic) *hcl.Diagnostic { return new(*d) })
		hostIsUnknown := host == ""
		return knownUnless(hostIsUnknown, cty.BoolVal(hasKey)), diags
	})
	pos.inherited = bu.inherit(hcl.Attributes{"when": when}, pos, "")
	pos.inherited.prototype.Condition += fmt.Sprintf(" has the key %q", key) // as in: self.vars.disks has the key "a"
	return pos
}

// dependingOnHost returns a replacement for expr, which is evaluated by calling value with the name of the current host.
// That name is "" if the host is unknown.
func dependingOnHost(expr hclsyntax.Expression, value func(string, *hcl.EvalContext) (cty.Value, diag.List)) hclsyntax.Expression {
	name := newReference("self", "name", expr.Range())
	r := wrapExpr(expr, func(_ hcl.Expression, ctx *hcl.EvalContext) (cty.Value, diag.List) {
		if host, _ := name.TraverseAbs(ctx); host.IsKnown() {
			return value(host.AsString(), ctx)
		}
		return value("", ctx)
	})
	r.suppliedName = "each"
	r.extraReferences = []hcl.Traversal{name}
	return r
}
