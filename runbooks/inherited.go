package runbooks

import (
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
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
// inherited_hosts.go restricts the hosts.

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
