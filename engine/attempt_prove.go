package engine

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
)

// prove judges the plan that follows the last pass: only bare commands may remain. It then drops the pending undos that the applied
// changes have carried out.
func (a *attempt) prove(ctx context.Context, applied, remaining []module.Change) error {
	a.outcome.notDone = nil
	remaining = lists.Filter(remaining, isVerifiable)
	if len(remaining) > 0 && a.readOnly.Incomplete() {
		a.readOnly.LeaveOut("the check that the change took effect")
	} else if len(remaining) > 0 {
		for _, c := range remaining {
			a.r.undos.recordFailure(c.Host)
		}
		a.outcome.notDone = promises(remaining)
		return holdError(a.n.spec.Name, applied, remaining)
	}
	hosts := lists.Map(a.readOnly.hosts, func(h inventory.Host) string { return h.Name })
	return errors.Join(a.r.undos.dropReverted(ctx, applied), a.r.undos.dropRevertedEarlier(ctx, a.n, hosts, nil))
}

// holdError explains what is left to do after everything was done.
func holdError(name string, made, left []module.Change) error {
	var all []error
	for _, l := range left {
		i := slices.IndexFunc(made, func(c module.Change) bool { return c.ID == l.ID })
		why := fmt.Sprintf("module %s plans this change only after its other changes, so the module is not idempotent", name)
		switch {
		case i >= 0 && reflect.DeepEqual(made[i].Before, l.Before) && reflect.DeepEqual(made[i].After, l.After):
			why = "the host reported success, but its state did not change"
		case i >= 0 && reflect.DeepEqual(made[i].After, l.After):
			why = fmt.Sprintf("the state of the host changed, but module %s still finds a difference", name)
		case i >= 0:
			why = fmt.Sprintf("module %s now plans a different change, so the module is not idempotent", name)
		}
		all = append(all, &HoldError{Module: name, Summary: l.Summary, Why: why})
	}
	return errors.Join(all...)
}

// dropUndosAfterFailure drops the pending undos that the task has carried out before it failed, if a new plan confirms that.
func (a *attempt) dropUndosAfterFailure(attempted []module.Change) {
	reverting := slices.DeleteFunc(slices.Clone(attempted), func(c module.Change) bool {
		return len(c.Undoes) == 0 || c.Imperative || !slices.Contains(a.outcome.done, a.n.made(c))
	})
	if len(reverting) == 0 || a.withoutTimeout.Err() != nil {
		return
	}
	ctx, cancel := a.r.limitFinalReads(a.withoutTimeout)
	defer cancel()
	a.readOnly.prefetchReads(ctx, a.call)
	remaining, err := a.n.plan(ctx, a.readOnly, a.call)
	if err != nil {
		return // The undos stay pending, which is safe.
	}
	_ = a.r.undos.dropReverted(ctx, slices.DeleteFunc(reverting, func(c module.Change) bool {
		return slices.ContainsFunc(remaining, func(l module.Change) bool { return l.ID == c.ID })
	}))
}
