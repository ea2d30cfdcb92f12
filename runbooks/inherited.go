package runbooks

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// A block, or a task that calls a runbook, passes its `when`, `hosts` and `tags` on to all tasks inside:
//
//	block "web" {
//	  when = var.enabled
//	  task "service" "nginx" { when = task.conf.changed }
//	}
//
// The engine knows nothing of this inheritance. The builder calls inherit when it enters the block, carries the result
// in its position, and calls applyToTask for each task. Here, nginx gets the conjunction of both conditions.
//
// A task runs only on the hosts that both it and the block select. Host lists may depend on task results, so the functions that
// compute them are wrapped. A built-in runbook is limited only as a whole, by the hosts of the calling runbook.

// inheritedSettings combines the settings of all blocks and calls around a step.
type inheritedSettings struct {
	// when is the conjunction of their conditions. Its evaluate function is nil if there is no condition.
	when condition
	// hasItem is the part of when that is false if a loop over results has no item for this call (see call_loops.go).
	hasItem condition
	// alwaysSkipped means that the condition is false on every host.
	alwaysSkipped bool
	// hosts, if not nil, restricts the tasks' hosts. replacesHosts means that it also replaces the runbook's hosts.
	hosts         hostSelector
	replacesHosts bool
	// prototype never runs. It holds the fields that applyToTask merges into real tasks: the tags, the text of the
	// condition, and the dependencies on earlier tasks. It is nil if nothing is inherited.
	prototype *engine.Task
	// blocks are the paths of the enclosing blocks, the outermost first.
	blocks []string
}

// inherit returns the settings for the steps inside the named block or call: those that are already inherited at pos,
// combined with attrs.
func (bu *builder) inherit(attrs hcl.Attributes, pos position, name string) inheritedSettings {
	inherited := pos.inherited
	if len(attrs) == 0 {
		return inherited
	}
	prototype, when := bu.readAsTask(attrs, pos, name)
	// The prototype inherits like a real task, and so accumulates the settings of all enclosing blocks.
	inherited.when = inherited.applyToTask(prototype, when)
	inherited.prototype = prototype
	inherited.alwaysSkipped = inherited.when.isFalse(engine.Scope{})
	if attr := attrs["hosts"]; attr != nil {
		var hosts hostSelector
		if inherited.alwaysSkipped { // the hosts need not be valid, so discard their diagnostics
			bu.l.quietly(func() { hosts = bu.hostsFunc(attr, pos, name) })
		} else {
			hosts = bu.hostsFunc(attr, pos, name)
		}
		inherited.hosts = bu.limitHosts(inherited, hosts, attr.Range)
		inherited.replacesHosts = true
	}
	return inherited
}

// readAsTask reads the attributes of a block or call with the code for a task's attributes. It returns a prototype
// with the tags and dependencies, and the condition.
func (bu *builder) readAsTask(attrs hcl.Attributes, pos position, name string) (*engine.Task, condition) {
	content := &hcl.BodyContent{Attributes: attrs}
	body := &hclsyntax.Body{Attributes: hclsyntax.Attributes{}}
	for key, attr := range attrs {
		if expr, ok := attr.Expr.(hclsyntax.Expression); ok {
			body.Attributes[key] = &hclsyntax.Attribute{Name: key, Expr: expr, SrcRange: attr.Range, NameRange: attr.NameRange}
		}
	}
	t := &engine.Task{Name: bu.prefix + name}
	bu.constants(t, content) // sets the tags
	when := bu.when(t, content, bu.scope(pos, "").withSelf(), pos)
	// The earlier tasks whose changes, failures or other results the attributes use.
	t.Follows = bu.tasksTestedByBody(body, changeAttributes)
	t.Handles = bu.tasksTestedByBody(body, failureAttributes)
	bu.addTaskReferences(t, body, pos)
	return t, when
}

// applyToTask adds the inherited settings, except hosts, to a task. It returns the task's own condition combined with
// the inherited condition.
func (inherited inheritedSettings) applyToTask(t *engine.Task, own condition) condition {
	t.Blocks = inherited.blocks
	outer := inherited.prototype
	if outer == nil {
		return own
	}
	t.Tags = lists.AppendNew(t.Tags, outer.Tags...)
	t.LoopItem = outer.LoopItem
	inheritTaskDependencies(t, outer)
	if unconditional := inherited.when.evaluate == nil; unconditional {
		return own
	}
	if t.Condition == "" { // the text that the plan shows
		t.Condition = outer.Condition
	} else {
		t.Condition = outer.Condition + ", and if " + t.Condition
	}
	both := inherited.when.and(own)
	t.When = both.evaluate
	t.NeedsFacts = t.NeedsFacts || both.facts
	t.Items = emptyWhereSkipped(inherited, t.Items) // for_each need not be valid where the block is skipped
	return both
}

// inheritTaskDependencies makes t depend on the earlier tasks whose changes (Follows), failures (Handles) or results
// (Refers) the enclosing blocks use.
func inheritTaskDependencies(t, outer *engine.Task) {
	t.Follows = lists.AppendNew(t.Follows, outer.Follows...)
	t.Handles = lists.AppendNew(t.Handles, outer.Handles...)
	ownReferences := t.Refers
	t.Refers = func(item *engine.Item) []engine.Ref {
		refs := outer.Refers(nil) // a block has no for_each item
		if ownReferences != nil {
			refs = append(refs, ownReferences(item)...)
		}
		return refs
	}
}

// inheritFromCall is inherit for a task that calls a runbook. It also returns the task without when, hosts and tags, so
// that only the runbook's arguments remain. An attribute that the runbook declares as an argument is not inherited.
func (bu *builder) inheritFromCall(b *hcl.Block, declared []*Variable, pos position) (*hcl.Block, inheritedSettings) {
	body, isSyntax := b.Body.(*hclsyntax.Body)
	if !isSyntax {
		return b, pos.inherited
	}
	rest := cloneBody(body)
	attrs := hcl.Attributes{}
	for _, common := range blockSchema.Attributes {
		if attr := body.Attributes[common.Name]; attr != nil && !slices.Contains(namesOf(declared), attr.Name) {
			attrs[attr.Name] = attr.AsHCLAttribute()
			delete(rest.Attributes, attr.Name)
		}
	}
	inherited := bu.inherit(attrs, pos, b.Labels[1])
	if inherited.alwaysSkipped { // its arguments need not be valid
		rest = withUnknownAttributes(rest)
	}
	call := *b
	call.Body = rest
	return &call, inherited
}

// forBuiltIn makes the inherited condition the same for all hosts, since a built-in runbook runs whole or not at all.
func (bu *builder) forBuiltIn(inherited inheritedSettings, call *hcl.Block) inheritedSettings {
	conditionDependsOnHost := inherited.when.self
	if inherited.hosts != nil || conditionDependsOnHost {
		bu.l.report(diag.Error("Built-in runbook limited to some hosts", fmt.Sprintf("The tasks of %q depend on each other for safety, so the runbook cannot run partially. "+
			"Do not restrict the runbook with \"hosts\", or with a \"when\" condition that uses \"self\". "+
			"Select nodes with the \"hosts\" of the calling runbook, or with --limit.", call.Labels[0]), call.DefRange))
	}
	if evaluate := inherited.when.evaluate; evaluate != nil {
		inherited.when.evaluate = func(s engine.Scope) (bool, *engine.Unknown, diag.List) {
			return evaluate(engine.Scope{Results: s.Results}) // without a host, task.NAME.changed means "on any host"
		}
	}
	return inherited
}

// limitForBuiltIns returns the runbook's hosts, if they limit the built-in runbooks that it calls at pos. They do not if they include
// only hosts outside the cluster, or if a rolling block selects the hosts.
func (bu *builder) limitForBuiltIns(pos position) []string {
	if bu.cluster == nil || bu.procedure != "" || pos.rolling != nil {
		return nil
	}
	hosts := bu.certainHosts()
	if nodes := sharedHosts(hosts, bu.cluster.nodeNames()); len(nodes) > 0 || len(hosts) == 0 {
		return nodes
	}
	return nil
}

// and returns the conjunction of two conditions, each of which is true, false or not known yet. Like &&, it does not
// evaluate inner if c is false.
func (c condition) and(inner condition) condition {
	if inner.evaluate == nil {
		return c
	}
	both := inner
	both.self = c.self || inner.self
	both.facts = c.facts || inner.facts
	both.tasks = slices.Concat(c.tasks, inner.tasks)
	both.evaluate = func(s engine.Scope) (bool, *engine.Unknown, diag.List) {
		holds, unknown, diags := c.evaluate(s)
		switch {
		case holds:
			return inner.evaluate(s)
		case unknown != nil && inner.isFalse(s): // false, whatever c turns out to be
			return false, nil, nil
		}
		return false, unknown, diags
	}
	return both
}

// isFalse reports whether the condition is certainly false. With an empty scope, that means false on every host.
func (c condition) isFalse(s engine.Scope) bool {
	if c.evaluate == nil {
		return false
	}
	holds, unknown, diags := c.evaluate(s)
	return !holds && unknown == nil && !diags.HasErrors()
}

// hostSelector evaluates a `hosts` attribute. It returns the host names, or the reason why they are not known yet. With
// an empty scope, it returns what is known before the run.
type hostSelector = func(engine.Scope) ([]string, *engine.Unknown, diag.List)

func selectNoHosts(engine.Scope) ([]string, *engine.Unknown, diag.List) { return []string{}, nil, nil }

// limitHosts intersects a step's own hosts with the inherited hosts, and warns if none remains.
func (bu *builder) limitHosts(inherited inheritedSettings, own hostSelector, at hcl.Range) hostSelector {
	own = emptyWhereSkipped(inherited, own)
	if inherited.hosts == nil {
		return own
	}
	limited := func(s engine.Scope) ([]string, *engine.Unknown, diag.List) {
		outer, outerUnknown, outerDiags := inherited.hosts(s)
		names, unknown, diags := own(s)
		unknown = cmp.Or(outerUnknown, unknown)
		diags = slices.Concat(outerDiags, diags)
		switch {
		case unknown != nil || diags.HasErrors():
			return nil, unknown, diags
		case names == nil || slices.Equal(names, outer): // nil means that the step has no list of its own
			return outer, nil, diags
		}
		return slices.DeleteFunc(slices.Clone(names), func(host string) bool { return !slices.Contains(outer, host) }), nil, diags
	}
	outer := hostsBeforeRun(inherited.hosts)
	names := hostsBeforeRun(own)
	if shared := hostsBeforeRun(limited); len(shared) == 0 && len(names) > 0 && len(outer) > 0 {
		bu.l.report(diag.Warning("No hosts", fmt.Sprintf("This step selects %s, but its block or calling task is limited to %s, so nothing will be done here. "+
			"Use delegate_to to act on another host.", summarizeHosts(names), summarizeHosts(outer)), at))
	}
	return limited
}

// limitRolling restricts a rolling block to the inherited hosts, and drops the hosts on which the inherited condition
// is false before the run.
func (bu *builder) limitRolling(r *engine.Rolling, inherited inheritedSettings) {
	// If the runbook is called in a loop over results, a host without an item for this call is dropped too.
	over := bu.hostsWithItem(inherited.hasItem, bu.limitHosts(inherited, r.Over, r.Range))
	r.Over = over
	if inherited.when.evaluate == nil { // no condition is inherited
		return
	}
	r.Over = func(s engine.Scope) ([]string, *engine.Unknown, diag.List) {
		names, unknown, diags := over(s)
		return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			host, _ := bu.l.site.Host(name)
			return inherited.when.isFalse(engine.Scope{Host: &host})
		}), unknown, diags
	}
}

// emptyWhereSkipped wraps a list of hosts or items: where the inherited condition is false, an invalid or unknown list
// becomes empty.
func emptyWhereSkipped[T any](
	inherited inheritedSettings, list func(engine.Scope) ([]T, *engine.Unknown, diag.List),
) func(engine.Scope) ([]T, *engine.Unknown, diag.List) {
	if list == nil || inherited.when.evaluate == nil {
		return list
	}
	return func(s engine.Scope) ([]T, *engine.Unknown, diag.List) {
		all, unknown, diags := list(s)
		beforeRun := engine.Scope{Host: s.Host}
		if diags.HasErrors() && inherited.when.isFalse(s) {
			return []T{}, nil, nil
		}
		// An unknown list may still become known, so it is dropped only if no task result can change the condition.
		if unknown != nil && inherited.when.isFalse(beforeRun) {
			return []T{}, nil, nil
		}
		return all, unknown, diags
	}
}
