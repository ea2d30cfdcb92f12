package engine

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// HookPoint is a place in a rolling block where hook blocks put steps.
type HookPoint struct {
	Name string // "before_drain"
	// Counterpart is the later point whose steps are taken to end what these begin; nil if there is none.
	Counterpart *HookPoint
}

// counterpart is the point that must follow the task; nil if none must.
func (n *node) counterpart() *HookPoint {
	if n.task.Point == nil {
		return nil
	}
	return n.task.Point.Counterpart
}

// counterpartTasks are the tasks of that point.
func (b *book) counterpartTasks(n *node) []*node {
	if n.counterpart() == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(b.nodes), func(m *node) bool { return m.task.Point != n.counterpart() })
}

// expectCounterpart puts on record what must follow a change, if a hook is about to make it.
func (r *run) expectCounterpart(ctx context.Context, act *target, c module.Change) error {
	n := act.n
	if act.asked == nil {
		return nil
	}
	name := path.Base(n.task.Path)
	onlyLooks := c.Asks || n.spec.Purpose == module.Check
	var u module.Undo
	switch {
	case c.Hook == module.Before && n.task.After != nil:
		u.Summary = fmt.Sprintf("run the after hook of task %q", name)
		u.State = fmt.Sprintf("the before hook of task %q has run, but not its after hook", name)
	case c.Hook == "" && n.counterpart() != nil && c.Undo == nil && !onlyLooks:
		u.Summary = fmt.Sprintf("run the hook %s, which follows task %q", n.counterpart().Name, name)
		u.State = fmt.Sprintf("task %q of the hook %s has run, but not the hook %s", name, n.task.Point.Name, n.counterpart().Name)
	default:
		return nil
	}
	u.Origin = new(act.placed(undo.Origin{Kind: undo.Counterpart}, c.Host, c.Hook))
	return r.enlist(ctx, n, u)
}

// afterHookDone settles what the before hook of a task has left on a host, in whichever run.
func (r *run) afterHookDone(ctx context.Context, act *target, host string) error {
	if act.asked == nil {
		return nil
	}
	before := act.placed(undo.Origin{}, host, module.Before)
	return r.strike(ctx, func(p pendingUndo) bool {
		o := p.Undo.Origin
		return o != nil && !o.Always && o.Host == before.Host && o.Task == before.Task && o.Item == before.Item &&
			o.Hook == before.Hook
	})
}

// hookTaskDone notes that a task of a hook is through for a host. With the last one of its point, that settles what the
// hooks have left whose counterpart it is, in whichever run.
func (r *run) hookTaskDone(ctx context.Context, n *node, host string) {
	if n.left != "" || r.cutShort(n.block, host) {
		return
	}
	r.mu.Lock()
	if r.hooked == nil {
		r.hooked = map[event.Owed]bool{}
	}
	r.hooked[event.Owed{Step: n.task.Path, Host: host}] = true
	r.mu.Unlock()
	missing := func(m *node) bool { return !r.hooked[event.Owed{Step: m.task.Path, Host: host}] }
	_ = r.strike(ctx, func(p pendingUndo) bool { // the list stays longer than it must be
		o, opener := p.Undo.Origin, r.b.originOf(p.Pending)
		if opener == nil || o.Always || o.Hook != "" || o.Host != host {
			return false
		}
		return opener.counterpart() == n.task.Point && !slices.ContainsFunc(r.b.counterpartTasks(opener), missing)
	})
}

// originOf is the task whose hook or script has left a temporary change; nil if the book has none.
func (b *book) originOf(p event.Pending) *node {
	if p.Undo.Origin == nil {
		return nil
	}
	for _, n := range b.nodes {
		if n.declared() == p.Undo.Origin.Task {
			return n
		}
	}
	return nil
}
