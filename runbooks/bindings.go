package runbooks

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// A runbook's value cannot be computed while the site is loaded if it depends on the host or on a task's result:
//
//	locals { release = trimspace(task.uname.stdout) }
//
// Such a value is kept as a binding. collectUses records that it needs the task uname, and checkBindings refuses
// local.release wherever uname has not ended yet. bindings_evaluate.go computes the values.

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
