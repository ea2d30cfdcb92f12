package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// maxPasses bounds how often one attempt of a task plans and makes changes.
const maxPasses = 5

// errInvalidated ends a pass whose remaining changes must be planned again: see module.Change.Invalidates.
var errInvalidated = errors.New("the remaining changes are out of date")

// converge applies a task's changes, and plans the task again to verify them. One such pass is normally enough. Another follows
// if the new plan has changes for one of two reasons:
//
//  1. A change has turned out differently than the later ones assumed (errInvalidated), so those were not made.
//  2. The module expects new work to turn up (Spec.Replans), such as a guest that starts on a node during its drain.
//
// o collects the changes that are done, and those that remain.
func (r *run) converge(
	ctx, withoutTimeout context.Context, c *call, readOnly, writable *target, approvedPlan *HostPlan, changes []module.Change, o *outcome,
) error {
	n := readOnly.n
	var applied []module.Change
	for pass := 1; ; pass++ {
		doneEarlier := len(o.done)
		err := r.changes(ctx, n, c, writable, changes, o) // This applies them.
		invalidated := errors.Is(err, errInvalidated)
		ofThisPass := changes
		if invalidated {
			ofThisPass = changes[:len(o.done)-doneEarlier]
		}
		applied = append(applied, ofThisPass...)
		if err != nil && !invalidated {
			r.crossOffSome(withoutTimeout, n, readOnly, c, applied, o) // Drop the pending undos that the task has already carried out.
			return err
		}
		if !invalidated && !slices.ContainsFunc(changes, isVerifiable) { // A new plan could not show the effect of a bare command.
			return r.prove(ctx, n, readOnly, applied, nil, o)
		}
		r.prefetchReads(ctx, n, c, readOnly.hosts)
		changes, err = n.plan(ctx, readOnly, c)
		switch {
		case err != nil && invalidated:
			return err
		case err != nil:
			return fmt.Errorf("the change was made but could not be verified: %w", err)
		}
		allowsAnotherPass := invalidated || (n.spec.Replans && !repeatsAppliedChange(applied, changes))
		if len(changes) == 0 || !allowsAnotherPass { // prove judges the changes that remain.
			o.notDone = nil
			return r.prove(ctx, n, readOnly, applied, changes, o)
		}
		o.notDone = promises(changes) // The summary lists them if the task ends here.
		if pass == maxPasses {
			return fmt.Errorf("there are still changes to make after %d passes: %s", pass, changes[len(changes)-1].Summary)
		}
		needApproval := slices.DeleteFunc(slices.Clone(changes), isImplied)
		if err := n.rejectUnapproved(approvedPlan, needApproval); err != nil {
			return err
		}
		if err := n.runCheckBlocks(ctx, readOnly, c, changes); err != nil {
			return err
		}
		r.e.tell(ctx, n.task.Path, changes[0].Host, event.Note{Text: "the cluster has changed, so the task was planned again", Result: true})
	}
}

// rejectUnapproved refuses changes that are not in the approved plan. Supporting tasks of a rolling block, such as the
// drain, are exempt, because their work depends on the other tasks.
func (n *node) rejectUnapproved(hp *HostPlan, changes []module.Change) error {
	if n.isSupportingTask() && n.isInRollingBlock() {
		return nil
	}
	return hp.refuse(changes)
}

// isImplied reports whether the approval of a task covers the change even if the plan has not shown it, such as a wait for HA.
func isImplied(c module.Change) bool { return c.Implied }

func isVerifiable(c module.Change) bool { return !c.Imperative }

// repeatsAppliedChange reports whether a new plan contains a change that was already applied, and so had no effect. An
// implied change without an undo may recur, for example waiting for HA guests when another guest arrives.
func repeatsAppliedChange(applied, planned []module.Change) bool {
	return slices.ContainsFunc(planned, func(p module.Change) bool {
		mayRecur := p.Recurs || (p.Implied && p.Undo == nil)
		wasMade := slices.ContainsFunc(applied, func(a module.Change) bool { return a.ID == p.ID })
		return isVerifiable(p) && wasMade && !mayRecur
	})
}
