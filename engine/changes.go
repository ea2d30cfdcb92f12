package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/sourcegraph/conc"
)

// makeChanges makes changes in their order; those that belong together run at once on their hosts. Between two of them the
// run may be stopped.
func (a *attempt) makeChanges(ctx context.Context, changes []module.Change) error {
	r, o := a.r, a.outcome
	if a.n.spec.Scope == module.PerCluster && len(changes) > 0 {
		defer r.e.links.forgetReads(everyHost) // what one host reads may come from another, also when a change has failed
	}
	var failed []error // of independent changes
	var unmade []made
	for from := 0; from < len(changes); {
		to := from + together(changes[from:])
		o.notDone = slices.Concat(unmade, promises(changes[from:]))
		if err := r.goOn(ctx); err != nil {
			if from == 0 && !a.hasChanged() {
				a.writable.withdrawChanges(ctx, changes...)
			}
			return err
		}
		if to == len(changes) {
			a.followUp(changes)
		}
		done, left, err := a.atOnce(ctx, changes[from:to])
		o.done = append(o.done, done...)
		unmade = append(unmade, left...)
		if partial, ok := errors.AsType[partialError](err); ok {
			failed, from = append(failed, partial.error), to
			continue
		}
		if err != nil {
			o.notDone = append(unmade, promises(changes[to:])...)
			return err
		}
		if invalidates(changes[from]) {
			o.notDone = append(left, promises(changes[to:])...)
			return errInvalidated
		}
		from = to
	}
	o.notDone = unmade
	if len(failed) > 0 {
		return partialError{errors.Join(failed...)}
	}
	return nil
}

// goOn is why no further change may be begun.
func (r *run) goOn(ctx context.Context) error {
	if err := r.stopped(); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return nil
}

func invalidates(c module.Change) bool { return c.Invalidates != nil && c.Invalidates() }

// together counts the changes at the front that may be made at once: those of one group, one with the groups that may overlap it,
// or else the first alone.
func together(changes []module.Change) int {
	first, n := changes[0], 1
	for n < len(changes) && changes[n].Group != "" && (changes[n].Group == first.Group || first.Overlap != nil) {
		n++
	}
	return n
}

// atOnce makes changes of one group beside each other, as far as their slots allow: those of a host one after the other where
// they say nothing else. After a failure none is begun any more, unless that change is independent.
// left are the changes that were not made, in their order.
func (a *attempt) atOnce(ctx context.Context, changes []module.Change) (done, left []made, err error) {
	if len(changes) == 1 && !changes[0].Independent {
		if err := a.r.change(ctx, a.n, a.writable, changes[0]); err != nil {
			return nil, promises(changes), err
		}
		return []made{a.n.made(changes[0])}, nil, nil
	}
	var failed []error
	halted := false
	w := newSlotPlan(changes)
	isDone := make([]bool, len(changes))
	end := func(i int, err error) {
		w.leave(i)
		isDone[i] = err == nil
		if err != nil {
			failed = append(failed, err)
			halted = halted || !failsAlone(changes[i], err)
		}
	}
	// begin is the next change that may be made now, and -1 if there is none.
	first := true
	begin := func() int {
		i := -1
		if !halted {
			i = w.enter()
		}
		if i < 0 || first {
			return i
		}
		if err := a.r.goOn(ctx); err != nil {
			end(i, err)
			halted = true
			return -1
		}
		return i
	}
	type result struct {
		i   int
		err error
	}
	ended := make(chan result, len(changes))
	var work conc.WaitGroup
	overlap := changes[0].Overlap // While it is set, the first change runs alone.
	for under := 0; ; {
		for under < a.r.e.cfg.Parallelism && (overlap == nil || under == 0) {
			i := begin()
			if i < 0 {
				break
			}
			under++
			work.Go(func() {
				one := result{i, errors.New("pxrun has crashed during the change")}
				defer func() { ended <- one }() // also after a panic, which work.Wait raises again
				one.err = a.r.change(ctx, a.n, a.writable, changes[i])
			})
		}
		if under == 0 {
			break
		}
		select {
		case <-overlap:
		case one := <-ended:
			under--
			end(one.i, one.err)
			halted = halted || one.err == nil && invalidates(changes[one.i])
		}
		first = false
		overlap = nil
	}
	work.Wait()
	for i, c := range changes {
		if isDone[i] {
			done = append(done, a.n.made(c))
		} else {
			left = append(left, promises(changes[i:i+1])...)
		}
	}
	if len(failed) > 0 && !halted {
		return done, left, partialError{errors.Join(failed...)}
	}
	if len(failed) == 1 {
		return done, left, failed[0]
	}
	return done, left, errors.Join(failed...)
}
