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
	"github.com/zclconf/go-cty/cty"
)

type hostSelector = func(engine.Scope) ([]string, *engine.Unknown, diag.List)

// inheritedSettings has the `when`, `hosts` and `tags` that a task inherits from enclosing blocks, and from the tasks that call
// its runbook.
type inheritedSettings struct {
	when condition
	// hasItem is the part of when that is false if a loop over results has no item for this call (see call_loops.go).
	hasItem condition
	// alwaysSkipped says that the condition is false on every host.
	alwaysSkipped bool
	// hosts, if not nil, restricts the tasks' hosts. replacesHosts means that it also replaces the runbook's hosts.
	hosts         hostSelector
	replacesHosts bool
	// taskFields has the tags, the text of the condition and the references of the expressions; nil if there are none.
	taskFields *engine.Task
	// blocks are the paths of the blocks.
	blocks []string
}

// inherit adds the attributes when, hosts and tags to what the steps at a position inherit.
func (bu *builder) inherit(attrs hcl.Attributes, p position, name string) inheritedSettings {
	in := p.inherited
	if len(attrs) == 0 {
		return in
	}
	content := &hcl.BodyContent{Attributes: attrs}
	body := &hclsyntax.Body{Attributes: hclsyntax.Attributes{}}
	for key, attr := range attrs {
		if expr, ok := attr.Expr.(hclsyntax.Expression); ok {
			body.Attributes[key] = &hclsyntax.Attribute{Name: key, Expr: expr, SrcRange: attr.Range, NameRange: attr.NameRange}
		}
	}
	t := &engine.Task{Name: bu.prefix + name}
	bu.constants(t, content)
	sc := bu.scope(p, "")
	sc.self = true
	own := bu.when(t, content, sc, p)
	t.Follows = bu.tasksTestedByBody(body, changeAttributes)
	t.Handles = bu.tasksTestedByBody(body, failureAttributes)
	bu.addTaskReferences(t, body, p)
	in.when = in.applyToTask(t, own)
	in.taskFields = t
	in.alwaysSkipped = in.isFalse(engine.Scope{})
	if attr := attrs["hosts"]; attr != nil {
		var hosts hostSelector
		build := func() { hosts = bu.hostsFunc(attr, p, name) }
		if in.alwaysSkipped {
			bu.l.quietly(build)
		} else {
			build()
		}
		in.hosts = bu.limitHosts(in, hosts, attr.Range)
		in.replacesHosts = true
	}
	return in
}

// applyToTask adds the inherited settings, except hosts, to a task. It returns the task's own condition combined with
// the inherited condition.
func (in inheritedSettings) applyToTask(t *engine.Task, own condition) condition {
	t.Blocks = in.blocks
	outer := in.taskFields
	if outer == nil {
		return own
	}
	t.Tags = lists.AppendNew(t.Tags, outer.Tags...)
	t.LoopItem = outer.LoopItem
	t.Follows = lists.AppendNew(t.Follows, outer.Follows...)
	t.Handles = lists.AppendNew(t.Handles, outer.Handles...)
	refers := t.Refers
	t.Refers = func(item *engine.Item) []engine.Ref {
		if refers == nil {
			return outer.Refers(nil)
		}
		return append(outer.Refers(nil), refers(item)...)
	}
	if in.when.evaluate == nil {
		return own
	}
	if t.Condition == "" {
		t.Condition = outer.Condition
	} else {
		t.Condition = outer.Condition + ", and if " + t.Condition
	}
	both := in.when.and(own)
	t.When = both.evaluate
	t.NeedsFacts = t.NeedsFacts || both.facts
	t.Items = emptyWhereSkipped(in, t.Items)
	return both
}

// and evaluates the inner condition only where the outer one may hold.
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
		case unknown != nil && inner.isFalse(s):
			return false, nil, nil
		}
		return false, unknown, diags
	}
	return both
}

func (c condition) isFalse(s engine.Scope) bool {
	if c.evaluate == nil {
		return false
	}
	holds, unknown, diags := c.evaluate(s)
	return !holds && unknown == nil && !diags.HasErrors()
}

func (in inheritedSettings) isFalse(s engine.Scope) bool { return in.when.isFalse(s) }

// emptyWhereSkipped wraps a list of hosts or items: where the inherited condition is false, an invalid or unknown list
// becomes empty.
func emptyWhereSkipped[T any](
	in inheritedSettings, list func(engine.Scope) ([]T, *engine.Unknown, diag.List),
) func(engine.Scope) ([]T, *engine.Unknown, diag.List) {
	if list == nil || in.when.evaluate == nil {
		return list
	}
	return func(s engine.Scope) ([]T, *engine.Unknown, diag.List) {
		all, unknown, diags := list(s)
		if (diags.HasErrors() && in.isFalse(s)) || (unknown != nil && in.isFalse(engine.Scope{Host: s.Host})) {
			return []T{}, nil, nil
		}
		return all, unknown, diags
	}
}

// limitHosts intersects a step's own hosts with the inherited hosts, and warns if none remains.
func (bu *builder) limitHosts(in inheritedSettings, own hostSelector, at hcl.Range) hostSelector {
	own = emptyWhereSkipped(in, own)
	if in.hosts == nil {
		return own
	}
	limited := func(s engine.Scope) ([]string, *engine.Unknown, diag.List) {
		outer, outerUnknown, outerDiags := in.hosts(s)
		names, unknown, diags := own(s)
		unknown = cmp.Or(outerUnknown, unknown)
		diags = slices.Concat(outerDiags, diags)
		switch {
		case unknown != nil || diags.HasErrors():
			return nil, unknown, diags
		case names == nil || slices.Equal(names, outer):
			return outer, nil, diags
		}
		return slices.DeleteFunc(slices.Clone(names), func(host string) bool { return !slices.Contains(outer, host) }), nil, diags
	}
	outer, _, _ := in.hosts(engine.Scope{})
	names, _, _ := own(engine.Scope{})
	if shared, _, _ := limited(engine.Scope{}); len(shared) == 0 && len(names) > 0 && len(outer) > 0 {
		bu.l.report(diag.Warning("No hosts", fmt.Sprintf("This step selects %s, but its block or calling task is limited to %s, so nothing will be done here. "+
			"Use delegate_to to act on another host.", summarizeHosts(names), summarizeHosts(outer)), at))
	}
	return limited
}

// limitRolling restricts a rolling block to the inherited hosts, and drops the hosts on which the inherited condition
// is false before the run.
func (bu *builder) limitRolling(r *engine.Rolling, in inheritedSettings) {
	over := bu.hostsWithItem(in.hasItem, bu.limitHosts(in, r.Over, r.Range))
	r.Over = over
	if in.when.evaluate == nil {
		return
	}
	r.Over = func(s engine.Scope) ([]string, *engine.Unknown, diag.List) {
		names, unknown, diags := over(s)
		return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			host, _ := bu.l.site.Host(name)
			return in.isFalse(engine.Scope{Host: &host})
		}), unknown, diags
	}
}

// switchOff returns a copy of a task block with when = false, so that its settings need not be valid. It is for tasks
// whose inherited condition is false on every host.
func (bu *builder) switchOff(b *hcl.Block) *hcl.Block {
	body, isSyntax := withTrue(b.Body, "when").(*hclsyntax.Body)
	m, _ := bu.resolve(b)
	if !isSyntax || m == nil {
		return b
	}
	if _, own := m.Args().Field("when"); own {
		return b
	}
	off := *b
	off.Body = rewriteAttributes(body, func(attr *hclsyntax.Attribute) hclsyntax.Expression {
		if attr.Name == "when" {
			return withFixedValue(attr.Expr, cty.False)
		}
		return attr.Expr
	})
	return &off
}

// inheritFromCall takes when, hosts and tags out of a task that uses a runbook, unless they are arguments of that runbook.
func (bu *builder) inheritFromCall(b *hcl.Block, declared []*Variable, p position) (*hcl.Block, inheritedSettings) {
	body, isSyntax := b.Body.(*hclsyntax.Body)
	if !isSyntax {
		return b, p.inherited
	}
	rest := rewriteAttributes(body, func(attr *hclsyntax.Attribute) hclsyntax.Expression { return attr.Expr })
	attrs := hcl.Attributes{}
	for _, common := range blockSchema.Attributes {
		if attr := body.Attributes[common.Name]; attr != nil && !slices.Contains(namesOf(declared), attr.Name) {
			attrs[attr.Name] = attr.AsHCLAttribute()
			delete(rest.Attributes, attr.Name)
		}
	}
	in := bu.inherit(attrs, p, b.Labels[1])
	if in.alwaysSkipped { // its arguments need not be valid
		rest = withUnknownAttributes(rest)
	}
	call := *b
	call.Body = rest
	return &call, in
}

// forBuiltIn makes the inherited condition the same for all hosts, since a built-in runbook runs whole or not at all.
func (bu *builder) forBuiltIn(in inheritedSettings, call *hcl.Block) inheritedSettings {
	if in.hosts != nil || in.when.self {
		bu.l.report(diag.Error("Built-in runbook limited to some hosts", fmt.Sprintf("The tasks of %q depend on each other for safety, so the runbook cannot run partially. "+
			"Do not restrict the runbook with \"hosts\", or with a \"when\" condition that uses \"self\". "+
			"Select nodes with the runbook's arguments, or with --limit.", call.Labels[0]), call.DefRange))
	}
	if evaluate := in.when.evaluate; evaluate != nil {
		in.when.evaluate = func(s engine.Scope) (bool, *engine.Unknown, diag.List) {
			return evaluate(engine.Scope{Results: s.Results})
		}
	}
	return in
}
