package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// A task applies its changes, and is then planned again to prove that nothing is left to do. That is one pass, and normally the
// only one. But suppose that a guest starts on a node during its drain: the new plan then has one more migration. A task gets
// another pass in two cases:
//
//  1. Its module expects such new work (Spec.Replans).
//  2. A change has turned out differently than the later changes assumed, so those were not made (errInvalidated).

// maxPasses bounds how often one attempt of a task plans and makes changes.
const maxPasses = 5

// errInvalidated ends a pass whose remaining changes must be planned again: see module.Change.Invalidates.
var errInvalidated = errors.New("the remaining changes are out of date")

// converge makes the passes of a task, beginning with the given changes. It plans on the target readOnly, and applies on
// writable. It records in o which changes are done and which remain. withoutTimeout is for the cleanup after a failure.
func (r *run) converge(
	ctx, withoutTimeout context.Context, c *call, readOnly, writable *target, approvedPlan *HostPlan, changes []module.Change, o *outcome,
) error {
	n := readOnly.n
	var applied []module.Change
	for pass := 1; ; pass++ {
		// Apply the changes.
		attempted, invalidated, err := r.applyUntilInvalidated(ctx, n, c, writable, changes, o)
		applied = append(applied, attempted...)
		if err != nil {
			r.crossOffSome(withoutTimeout, n, readOnly, c, applied, o) // Drop the pending undos that the task has already carried out.
			return err
		}
		if !invalidated && !slices.ContainsFunc(changes, isVerifiable) { // A new plan could not show the effect of a bare command.
			return r.prove(ctx, n, readOnly, applied, nil, o)
		}

		// Plan again.
		r.prefetchReads(ctx, n, c, readOnly.hosts)
		remaining, err := n.plan(ctx, readOnly, c)
		switch {
		case err != nil && invalidated:
			return err
		case err != nil:
			return fmt.Errorf("the change was made but could not be verified: %w", err)
		}

		// Finish, or continue with the remaining changes.
		allowsAnotherPass := invalidated || (n.spec.Replans && !repeatsAppliedChange(applied, remaining))
		if len(remaining) == 0 || !allowsAnotherPass {
			o.notDone = nil
			return r.prove(ctx, n, readOnly, applied, remaining, o) // Remaining changes normally fail the task.
		}
		o.notDone = promises(remaining) // The summary lists them if the task ends here.
		if pass == maxPasses {
			return fmt.Errorf("there are still changes to make after %d passes: %s", pass, remaining[len(remaining)-1].Summary)
		}
		if err := r.admitReplannedChanges(ctx, c, readOnly, approvedPlan, remaining); err != nil {
			return err
		}
		changes = remaining
	}
}

// applyUntilInvalidated applies changes in order. If one invalidates the rest, attempted omits that rest.
func (r *run) applyUntilInvalidated(
	ctx context.Context, n *node, c *call, writable *target, changes []module.Change, o *outcome,
) (attempted []module.Change, invalidated bool, err error) {
	doneBefore := len(o.done)
	err = r.changes(ctx, n, c, writable, changes, o) // It appends to o.done.
	if errors.Is(err, errInvalidated) {
		return changes[:len(o.done)-doneBefore], true, nil
	}
	return changes, false, err
}

// admitReplannedChanges tests the changes of another pass against the approval and the task's checks, and announces the pass.
func (r *run) admitReplannedChanges(ctx context.Context, c *call, readOnly *target, approvedPlan *HostPlan, changes []module.Change) error {
	n := readOnly.n
	needApproval := slices.DeleteFunc(slices.Clone(changes), isImplied)
	if err := n.rejectUnapproved(approvedPlan, needApproval); err != nil {
		return err
	}
	if err := n.runCheckBlocks(ctx, readOnly, c, changes); err != nil {
		return err
	}
	r.e.tell(ctx, n.task.Path, changes[0].Host, event.Note{Text: "the cluster has changed, so the task was planned again", Result: true})
	return nil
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
