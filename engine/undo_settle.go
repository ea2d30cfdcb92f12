package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/undo"
)

// ending is how the task, turn or run that an undo belongs to has ended.
type ending int

const (
	notEnded  ending = iota
	reverting        // it has failed, and pxrun's own temporary changes are still to be reverted
	endedBadly
	endedWell
)

// settlement is what becomes of an undo.
type settlement int

const (
	keepUndo settlement = iota
	payUndo
	dropUndo
)

// undoFacts decide on the undo of a hook or script.
type undoFacts struct {
	kind   undo.Kind
	always bool
	// awaited says that its hook has a counterpart, which has not run; leftOut, that the user has excluded that.
	awaited, leftOut bool
	// builtOn says that something came after its change, and is not reverted.
	builtOn bool
}

func (f undoFacts) settle(end ending) settlement {
	switch {
	case end == notEnded:
		return keepUndo
	case f.always && end != reverting:
		return payUndo
	case end == endedWell && !f.awaited:
		return dropUndo
	case end == endedWell && f.leftOut:
		return keepUndo
	case end == endedWell: // a resume has found nothing else to do
		return payUndo
	case f.builtOn, f.kind == undo.Counterpart: // a counterpart was written for a success, so a person decides
		return keepUndo
	}
	return payUndo
}

// factsOf looks at an undo. n is its task, or nil for a runbook's own script.
func (r *run) factsOf(p pendingUndo, n *node) undoFacts {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := p.Undo.Origin
	f := undoFacts{kind: o.Kind, always: o.Always}
	inherited, ofRun := p.begun == 0, false
	switch {
	case n != nil && o.Hook != "":
		f.awaited = o.Hook == string(module.Before) && n.task.After != nil
		f.builtOn = inherited || r.changed[event.Owed{Step: n.task.Path, Host: n.placeOf(o.Host)}] > p.begun
	case n != nil && n.block != nil:
		f.awaited = n.counterpart() != nil
		f.leftOut = slices.ContainsFunc(r.b.counterpartTasks(n), func(m *node) bool { return m.left != "" })
		f.builtOn = inherited || r.worked[o.Host] > p.begun
	default:
		ofRun = true
	}
	f.builtOn = f.builtOn || restsOn(r.pending, p, ofRun)
	return f
}

// restsOn reports whether another temporary change must be reverted before an undo is paid. For an undo of the whole
// run, that includes what the run has in place on any host.
func restsOn(all []pendingUndo, p pendingUndo, ofRun bool) bool {
	at := slices.IndexFunc(all, p.is)
	for i, q := range all {
		sameHost, sameRun, later := q.Subject() == p.Subject(), q.Run == p.Run, i > at
		if o := q.Undo.Origin; o != nil {
			if later && sameHost && sameRun && !o.Always && o.Kind != undo.Counterpart {
				return true
			}
			continue
		}
		stillOut := q.begun == 0 // since an earlier process
		if (ofRun && sameRun && later) || (!ofRun && sameHost && (later || stillOut)) {
			return true
		}
	}
	return false
}

func (p pendingUndo) is(q pendingUndo) bool { return p.Run == q.Run && p.ID == q.ID }

// mayRevert is false once the run has lost its lease, is handed over, or was interrupted twice.
func (r *run) mayRevert() bool {
	_, lost := errors.AsType[*LostLeaseError](r.stopped())
	return !lost && !r.e.handingOver() && r.interrupts() < 2
}

// scriptUndos are those that hooks and scripts of this run have on record, oldest first.
func (r *run) scriptUndos() []pendingUndo {
	return slices.DeleteFunc(r.inPlace(), func(p pendingUndo) bool { return p.Undo.Origin == nil || p.Run != r.e.cfg.RunID })
}

// settleUndos pays or drops the run's undos, newest first. ended gets the origin of each, and its task if the book has
// it. An undo that fails stays on record, is not tried again, and fails the run.
func (r *run) settleUndos(ctx context.Context, ended func(undo.Origin, *node) ending) {
	for _, p := range slices.Backward(r.scriptUndos()) {
		n := r.b.originOf(p.Pending)
		end := ended(*p.Undo.Origin, n)
		if end == notEnded || p.failed {
			continue
		}
		outcome := r.factsOf(p, n).settle(end)
		if outcome != keepUndo || end != reverting {
			r.endRenewal(p.ID)
		}
		switch {
		case outcome == dropUndo:
			_ = r.strike(ctx, p.is) // the list stays longer than it must be
		case outcome == payUndo && r.mayRevert() && ctx.Err() == nil:
			r.payUndo(ctx, p)
		}
	}
}

func (r *run) payUndo(ctx context.Context, p pendingUndo) {
	err := r.e.putBackIn(ctx, r, r.b.rb.Site, p.Pending)
	if err != nil {
		r.fail(event.Failed, fmt.Sprintf("an undo has failed for %s: %s", p.Subject(), p.Undo.Summary))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.pending = slices.DeleteFunc(r.pending, p.is)
	} else if i := slices.IndexFunc(r.pending, p.is); i >= 0 {
		r.pending[i].failed = true
	}
}

func endingOf(well bool) ending {
	if well {
		return endedWell
	}
	return endedBadly
}

// settleTask settles the undos of a task's before and after hooks, for one subject and item.
func (r *run) settleTask(ctx context.Context, n *node, subject string, item *Item, end ending) {
	r.settleUndos(ctx, func(o undo.Origin, from *node) ending {
		sameHost := n.whole() || o.Host == subject
		sameItem := item == nil || o.Item == item.Key
		if from != n || o.Hook == "" || !sameHost || !sameItem {
			return notEnded
		}
		return end
	})
}

// settleTurn settles the undos of a host's turn.
func (r *run) settleTurn(ctx context.Context, b *Rolling, host string, end ending) {
	r.settleUndos(ctx, func(o undo.Origin, from *node) ending {
		if from == nil || from.block != b || o.Host != host {
			return notEnded
		}
		return end
	})
}

// revertTurn is giveUp with the undos of hooks and scripts in their places. After an interrupt the run's end does that.
func (r *run) revertTurn(ctx context.Context, b *Rolling, host string) (asItWas bool) {
	r.settleTurn(ctx, b, host, reverting)
	asItWas = r.giveUp(ctx, b, host)
	if r.stopped() == nil {
		r.settleTurn(ctx, b, host, endedBadly)
	}
	return asItWas
}

// settleBook settles what is left of the undos of the book's tasks.
func (r *run) settleBook(ctx context.Context) {
	finished := r.blocked() == nil && ctx.Err() == nil
	r.settleUndos(ctx, func(o undo.Origin, from *node) ending {
		if from == nil {
			return notEnded
		}
		_, failed := r.droppedAt(o.Host)
		return endingOf(finished && !failed)
	})
}

// settleSeries settles the undos of a runbook's own script, and those that its tasks had to leave. It returns the
// script's error, or else that of an undo.
func (s *Series) settleSeries(r *run, failed error) error {
	left := r.scriptUndos()
	notBegun := failed != nil && len(s.done) == 0 // such as a resume whose plan is refused
	if len(left) == 0 || s.previews || notBegun {
		return failed
	}
	if r.mayRevert() { // a resumed script may have changed nothing yet
		concerned := &book{rb: r.b.rb, byName: r.b.byName}
		for _, p := range left {
			if r.b.host(p.Subject()) != nil {
				concerned.hosts = append(concerned.hosts, p.Subject())
			}
		}
		if _, err := s.hold(s.work, concerned); err != nil {
			return errors.Join(failed, err)
		}
	}
	r.settleUndos(s.work, func(o undo.Origin, from *node) ending {
		switch {
		case o.Task == "":
			return endingOf(failed == nil && r.stopped() == nil)
		case from == nil:
			return notEnded
		}
		return endedBadly
	})
	if failed == nil && r.failure != nil {
		return r.failure
	}
	return failed
}
