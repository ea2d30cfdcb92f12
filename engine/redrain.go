package engine

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Suppose that a rolling block has drained pve1, and that somebody starts a guest there before the upgrade begins. The upgrade
// task then refuses with a NeedsDrainError. Instead of failing, the run repeats the block's drain task, and retries the upgrade.
//
// The outcome o belongs to the upgrade task, and also receives the changes of the repeated drain.

// maxRedrains limits how often a host is drained again, in case somebody keeps starting guests on it.
const maxRedrains = 3

// attemptWithRedrain attempts the task, and drains the host again if the task asks for that.
func (s assignment) attemptWithRedrain(ctx context.Context, item *Item, o *outcome) error {
	for redrains := 0; ; redrains++ {
		if err := s.r.stopped(); err != nil {
			return err
		}
		err := s.n.rewriteAdvice(s.newAttempt(item, o).perform(ctx))
		refusal, needsDrain := errors.AsType[*module.NeedsDrainError](err)
		if !needsDrain || !s.n.isInRollingBlock() || redrains == maxRedrains {
			return err
		}
		drainTask := s.r.b.drainTaskOf(s.n.block)
		if drainTask == nil || drainTask.index > s.n.index { // No drain precedes the task.
			return err
		}
		drain := s
		drain.n = drainTask
		again := drain.newAttempt(nil, o)
		again.redrainReason = refusal.Why
		changed, drainErr := again.redrain(ctx)
		if drainErr != nil {
			return errors.Join(err, drainTask.rewriteAdvice(drainErr))
		}
		if guestsLeftOnTheirOwn := refusal.EmptyAgain; !changed && !guestsLeftOnTheirOwn { // The guests are still there.
			return err
		}
		o.notDone = nil // The next attempt plans these changes again.
	}
}

const (
	neededHostsWait  = 3 * time.Hour
	neededHostsEvery = 5 * time.Second
)

// awaitNeededHosts waits for the hosts that a module.NeedsHostsError names, and reports whether they are finished. It does not wait
// for a host that is waiting itself, perhaps for this one.
func (s assignment) awaitNeededHosts(ctx context.Context, err error) bool {
	r, e, step := s.r, s.r.e, s.n.task.Path
	needs, ok := errors.AsType[*module.NeedsHostsError](err)
	if !ok || !s.n.isInRollingBlock() {
		return false
	}
	r.awaiting.Store(s.subject, true)
	defer r.awaiting.Delete(s.subject)
	if slices.ContainsFunc(needs.Hosts, func(host string) bool { _, waits := r.awaiting.Load(host); return waits }) {
		return false
	}
	waiting, stop := r.untilStopped(ctx)
	defer stop()
	until, began := "the work on "+strings.Join(needs.Hosts, ", ")+" is finished", e.cfg.Clock.Now()
	e.tell(ctx, step, s.subject, event.Waiting{For: until, Saw: "a guest cannot migrate to any other node", Limit: neededHostsWait})
	for lists.Overlap(r.blockOf(s.n.block, s.subject).Away, needs.Hosts) && e.cfg.Clock.Now().Sub(began) < neededHostsWait {
		if e.cfg.Clock.Sleep(waiting, neededHostsEvery) != nil {
			break
		}
	}
	e.tell(ctx, step, s.subject, event.Waited{For: until, Duration: e.cfg.Clock.Now().Sub(began)})
	e.dropAllCachedReads()
	return lists.ContainsAll(r.blockOf(s.n.block, s.subject).Done, needs.Hosts)
}

// drainTaskOf returns the task that orders a rolling block's hosts and takes them out of service, or nil.
func (b *book) drainTaskOf(block *Rolling) *node {
	n, _ := b.roller(block)
	return n
}

// redrain plans and applies a drain task again. The task has been opened and finished before, so those phases are left out.
func (a *attempt) redrain(ctx context.Context) (changed bool, err error) {
	ctx = a.startTimer(ctx)
	defer func() { err = a.end(ctx, err) }()

	if err := a.evaluate(ctx); err != nil || a.call.skip != "" {
		return false, err
	}
	a.r.e.dropAllCachedReads()
	return a.drainAgain(ctx)
}

// drainAgain plans a drain task whose passes have ended, and makes the changes that it finds.
func (a *attempt) drainAgain(ctx context.Context) (changed bool, err error) {
	if a.changes, err = a.n.plan(ctx, a.readOnly, a.call); err != nil || len(a.changes) == 0 {
		return false, err
	}
	if err := a.admit(ctx, secondDrain); err != nil {
		return false, err
	}
	a.outcome.status = worse(a.outcome.status, event.Changed)
	return true, a.applyAndProve(ctx)
}
