package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// reasonNotCompared says why a comparison leaves a task out; "" if it plans it. A check outside of rolling blocks is planned,
// since later tasks may use its outputs.
func (n *node) reasonNotCompared() string {
	if n.spec.Purpose == module.Procedure || n.task.Aside || n.spec.Purpose == module.Check && n.block != nil {
		return "the task has no desired state to compare"
	}
	return ""
}

// shouldAssumeChange reports whether later tasks are planned as if a change were made. In a comparison they must not react to
// what is no difference.
func (p *planner) shouldAssumeChange(n *node, c module.Change) bool {
	if p.e.cfg.Compare && (c.Imperative || n.spec.Purpose != module.State) {
		return false
	}
	return c.Hook == "" && !c.Asks
}

// readCurrentResult is, in a comparison, the result of a task whose objects exist and differ: nothing changes, so tasks that refer
// to it can be compared too. Otherwise it is nil, and they are deferred.
func (p *planner) readCurrentResult(ctx context.Context, n *node, t *target, args any, changes []module.Change) *HostResult {
	if !p.e.cfg.Compare || slices.ContainsFunc(changes, func(c module.Change) bool { return c.Imperative || c.Action != module.Update }) {
		return nil
	}
	outputs, err := n.read(ctx, t, args)
	if err != nil {
		return nil
	}
	return &HostResult{Status: event.OK, Outputs: n.encode(outputs)}
}

// declaredObjectIDs returns the IDs of a task's objects, not nil; or nil if its module does not tell them.
func (n *node) declaredObjectIDs(t *target, args any) (ids []string) {
	if m, ok := n.task.Module.(module.Declarer); ok {
		_ = guard(n.spec.Name, func() error { // after a panic the objects are not known
			ids = append([]string{}, m.Declares(t, args)...)
			return nil
		})
	}
	return ids
}

// Tasks lists the tasks of the runbook in their order, also those inside of blocks.
func (rb *Runbook) Tasks() []*Task {
	b := &book{byTask: map[*Task]*node{}}
	b.flatten(rb.Steps, nil)
	tasks := make([]*Task, len(b.nodes))
	for i, n := range b.nodes {
		tasks[i] = n.task
	}
	return tasks
}
