package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// A drift comparison (Config.Compare) is a plan that is never applied. It only reports where the hosts differ from the
// declared state. This file has the rules in which it differs from an ordinary plan.

// reasonNotCompared returns why a drift comparison (Config.Compare) skips a task, or "" if the task is compared.
// Checks outside rolling blocks are not skipped, because later tasks may use their outputs.
func (n *node) reasonNotCompared() string {
	isCheckInBlock := n.spec.Purpose == module.Check && n.isInRollingBlock()
	if n.spec.Purpose == module.Procedure || n.isHookTask() || isCheckInBlock {
		return "the task has no desired state to compare"
	}
	return ""
}

// shouldAssumeChange reports whether later tasks are planned as if the change had been made. No plan assumes that of a hook's
// script or of a question. A drift comparison also ignores the changes that are not drift, such as commands.
func (p *planner) shouldAssumeChange(n *node, c module.Change) bool {
	if p.isDriftCheck() && (c.Imperative || n.spec.Purpose != module.State) {
		return false
	}
	return !isFromHook(c) && !c.Asks
}

// readCurrentResult reads the current outputs of a task whose objects exist but have drifted, so that a comparison can
// also cover the tasks that use those outputs. In all other cases it returns nil, and those tasks are deferred.
func (p *planner) readCurrentResult(ctx context.Context, n *node, t *target, args any, changes []module.Change) *HostResult {
	if !p.isDriftCheck() || slices.ContainsFunc(changes, func(c module.Change) bool { return c.Imperative || c.Action != module.Update }) {
		return nil
	}
	outputs, err := n.read(ctx, t, args)
	if err != nil {
		return nil
	}
	return &HostResult{Status: event.OK, Outputs: n.encode(outputs)}
}

// declaredObjectIDs returns the IDs of the objects that a task manages, so that a comparison can tell which objects no task
// declares. The result is nil only if the module does not report them.
func (n *node) declaredObjectIDs(t *target, args any) (ids []string) {
	if m, ok := n.task.Module.(module.Declarer); ok {
		_ = guard(n.spec.Name, func() error { // after a panic the objects are not known
			ids = append([]string{}, m.Declares(t, args)...)
			return nil
		})
	}
	return ids
}
