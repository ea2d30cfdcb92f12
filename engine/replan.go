package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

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

// applyAndProve makes the pass that was just admitted, and as many further passes as the task needs.
func (a *attempt) applyAndProve(ctx context.Context) error {
	var applied []module.Change
	for pass := 1; ; pass++ {
		attempted, invalidated, err := a.apply(ctx)
		applied = append(applied, attempted...)
		if err != nil {
			a.dropUndosAfterFailure(applied)
			return err
		}
		remaining, err := a.planRemaining(ctx, invalidated)
		if err != nil {
			return err
		}
		allowsAnotherPass := invalidated || (a.n.spec.Replans && !repeatsAppliedChange(applied, remaining))
		if len(remaining) == 0 || !allowsAnotherPass {
			return a.prove(ctx, applied, remaining)
		}
		a.followsRefresh = a.changes[0].CacheOnly
		a.setChanges(remaining)
		if pass == maxPasses {
			return fmt.Errorf("there are still changes to make after %d passes: %s", pass, remaining[len(remaining)-1].Summary)
		}
		if err := a.admit(ctx, laterPass); err != nil {
			return err
		}
	}
}

// apply makes the changes of a pass in order. If one invalidates the rest, attempted omits that rest.
func (a *attempt) apply(ctx context.Context) (attempted []module.Change, invalidated bool, err error) {
	doneBefore := len(a.outcome.done)
	err = a.makeChanges(ctx, a.changes)
	if errors.Is(err, errInvalidated) {
		return a.changes[:len(a.outcome.done)-doneBefore], true, nil
	}
	return a.changes, false, err
}

// planRemaining plans the task again after a pass.
func (a *attempt) planRemaining(ctx context.Context, invalidated bool) ([]module.Change, error) {
	if !invalidated && !slices.ContainsFunc(a.changes, isVerifiable) { // A new plan could not show the effect of a bare command.
		return nil, nil
	}
	a.readOnly.prefetchReads(ctx, a.call)
	remaining, err := a.n.plan(ctx, a.readOnly, a.call)
	if err != nil && !invalidated {
		return nil, fmt.Errorf("the change was made but could not be verified: %w", err)
	}
	return remaining, err
}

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
