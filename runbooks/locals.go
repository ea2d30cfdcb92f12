package runbooks

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// Unlike the site's local values, those in a runbook's `locals` block may use the current host and task results. So
// they are not evaluated while the site is loaded. This file only declares them, and checks their references and
// cycles.

// declareLocals declares a runbook's local values as bindings, which are evaluated on use. The runbook's arguments must
// be bound already.
func (bu *builder) declareLocals(content *hcl.BodyContent) {
	declared := &declarations{locals: map[string]*hcl.Attribute{}}
	for _, b := range content.Blocks.OfType("locals") {
		bu.l.report(declared.addLocals(b))
	}
	var all []*binding
	for _, name := range declared.localNames {
		b := &binding{ref: ref{"local", name}, expr: declared.locals[name].Expr, env: bu.env}
		bu.env.bindings.add(b)
		all = append(all, b)
	}
	slices.SortFunc(all, func(a, b *binding) int { return a.expr.Range().Start.Byte - b.expr.Range().Start.Byte })
	walk := localsWalk{l: bu.l, scope: bu.fixedScope().withSelf(), done: map[*binding]bool{}}
	walk.scope.tasks = &taskNames{unordered: true} // the order of tasks is checked where a value is used
	for _, b := range all {
		walk.visit(b)
	}
	// These checks run after all tasks of the runbook are built.
	bu.checks = append(bu.checks, func() {
		for _, b := range all {
			bu.checkTaskNames(b)
		}
	})
}

// localsWalk checks each local value once, after those that it refers to.
type localsWalk struct {
	l     *loader
	scope scope
	done  map[*binding]bool
	path  []ref // the values that are being visited, to detect cycles
}

func (w *localsWalk) visit(b *binding) {
	if w.done[b] {
		return
	}
	if w.l.hasTooManyErrors() {
		b.invalid = true
		return
	}
	w.path = append(w.path, b.ref)
	diags := w.visitUsed(b)
	w.path = w.path[:len(w.path)-1]
	diags = append(diags, w.l.check(b.expr, w.scope)...)
	w.l.report(diags)
	w.done[b] = true
	b.invalid = diags.HasErrors()
	if !b.invalid {
		b.collectUses()
	}
}

// visitUsed visits the local values that b refers to. It returns an error for a cycle, or for a chain that is too long.
func (w *localsWalk) visitUsed(b *binding) diag.List {
	for _, t := range b.expr.Variables() {
		for _, used := range w.scope.bindings.find(refOf(t)) {
			if used.kind != "local" || w.done[used] {
				continue
			}
			if diags := checkChain(w.path, used.ref, t.SourceRange()); diags != nil {
				return diags
			}
			w.visit(used)
		}
	}
	return nil
}

// checkTaskNames reports the tasks in a local value that the runbook does not have.
func (bu *builder) checkTaskNames(b *binding) {
	for _, t := range b.uses.tasks {
		_, defined := bu.defined[t.name]
		computedName := t.name == ""   // task[…]
		checkedElsewhere := t.indirect // the reference is written in another value, which b uses
		if defined || checkedElsewhere || computedName || bu.l.hasTooManyErrors() {
			continue
		}
		b.invalid = true
		detail := fmt.Sprintf("The runbook has no task %q.%s", t.name, suggestion(t.name, bu.all))
		bu.l.report(diag.Error(diag.Unknown("task"), detail, (*t.reference)[:2].SourceRange()))
	}
}

// localShape returns the statically known structure of a runbook's local value. The value's references to task results
// are checked here, on first use, because the tasks are not built yet when the value is declared.
func (c *attributeCheck) localShape(name string) *shape {
	b := c.sc.bindings["local"][name]
	tasksAreBuilt := c.sc.tasks != nil && !c.sc.tasks.unordered
	if b == nil || b.invalid || !tasksAreBuilt {
		return nil
	}
	if !b.hasShape {
		b.hasShape = true
		sc := c.sc
		sc.iterators = nil // the value cannot see the loop variables around its use
		var diags diag.List
		b.shape, diags = c.l.shapeIn(b.expr, sc)
		c.diags = append(c.diags, diags...)
	}
	return b.shape
}
