package scheduler

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/controller"
	"github.com/pxrun/pxrun/internal/journal"
	"github.com/pxrun/pxrun/internal/schedule"
)

// worker follows one schedule in a process of its own.
type worker struct {
	*Scheduler
	sch     schedule.Schedule
	board   *store
	signals *controller.Interrupts
}

const (
	// watchEvery and watchFor pace the watch over a claim that is about to expire, and over the lease of its run.
	watchEvery = 5 * time.Second
	watchFor   = 3 * time.Minute
)

// Work does what the pending firings of a schedule need now: ask, run, take over, report, or nothing.
func (s *Scheduler) Work(ctx context.Context, name string, signals *controller.Interrupts) (err error) {
	all := s.timed()
	i := slices.IndexFunc(all, func(sch schedule.Schedule) bool { return sch.Name == name })
	if i < 0 {
		return controller.Invalid("the site has no schedule %q", name)
	}
	dir, err := s.folder()
	if err != nil {
		return err
	}
	lock := workLock(dir, name)
	if mine, err := lock.TryLock(); !mine {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	w := &worker{Scheduler: s, sch: all[i], board: s.store(all[i].Cluster), signals: signals}
	defer w.board.close()
	follow := w.follow
	if isDigest(w.sch) {
		follow = w.digest
	}
	began := s.c.Now() // later firings are for later processes, which read the files anew
	c, err := loadCursor(dir, w.sch, began)
	for settled := true; settled && err == nil; {
		due, ok := w.sch.Pending(c.Settled, began)
		if !ok {
			break
		}
		var d schedule.Decision
		d, err = follow(ctx, due)
		if settled = d.Action == schedule.Done; settled {
			c.Settled, c.NotBefore = due, time.Time{}
		} else if d.Until.After(c.NotBefore) {
			c.NotBefore = d.Until
		}
		err = cmp.Or(c.save(dir, name), err)
	}
	return err
}

// follow acts on a firing until it is Done, or must wait for a later tick.
func (w *worker) follow(ctx context.Context, due time.Time) (schedule.Decision, error) {
	done, wait := schedule.Decision{Action: schedule.Done}, schedule.Decision{Action: schedule.Wait}
	watched := false // the claim's holder has had a chance to renew it while the board could be read
	for began := w.c.Now(); ; {
		var d schedule.Decision
		err := w.board.update(ctx, func(b *schedule.Board, now time.Time) error {
			d = w.sch.Decide(b, due, now, w.me)
			return nil
		})
		if err != nil {
			if ctx.Err() != nil || !w.sch.TooLate(due, w.c.Now()) {
				return wait, err
			}
			if watched = false; w.c.Now().Sub(began) < watchFor { // this machine may have just started
				if err := sleep(ctx, schedule.RenewEvery); err != nil {
					return wait, err
				}
				continue
			}
			w.reportUnknown(ctx, due, err)
			return done, err
		}
		pause := watchEvery
		switch d.Action {
		case schedule.Done, schedule.Wait:
			return d, nil
		case schedule.Ask:
			return d, w.ask(ctx, d.Question)
		case schedule.Drop:
			w.report(ctx, d.Outcome, "")
			return done, nil
		case schedule.Start:
			return wait, w.perform(ctx, d.Claim) // the next tick reads on the board whether it is settled
		case schedule.Recover:
			if !watched { // it may have expired only because its host was restarted, or quorum was lost
				pause = schedule.RenewEvery
				break
			}
			claim, err := w.takeOver(ctx, d.Claim)
			if claim != nil {
				return wait, w.perform(ctx, *claim)
			}
			if err != nil {
				return wait, err
			}
		case schedule.Watch:
		}
		if watched = true; w.c.Now().Sub(began) > watchFor {
			return wait, nil
		}
		if err := sleep(ctx, pause); err != nil {
			return wait, err
		}
	}
}

// takeOver deals with an expired claim. It returns the claim if this process is to go on with it. It returns nil if the run still
// lives, another controller was quicker, or the firing is settled now.
func (w *worker) takeOver(ctx context.Context, dead schedule.Claim) (taken *schedule.Claim, err error) {
	record, unreadable := w.record(ctx, dead.Run)
	if record != nil && record.State == journal.Running {
		return nil, nil
	}
	var settled *schedule.Outcome
	err = w.board.update(ctx, func(b *schedule.Board, now time.Time) error {
		taken, settled = nil, nil
		e := b.Entry(w.sch.Name)
		if e.Claim == nil || e.Claim.Token != dead.Token || e.Claim.Run != dead.Run || e.Claim.Live(now) {
			return nil
		}
		switch reason := w.sch.NoTakeover(b, now, record != nil || unreadable != nil); {
		case record != nil && record.State == journal.Over:
			settled = &schedule.Outcome{Firing: dead.Firing, Ended: now, Status: record.History.Status}
		case reason != "":
			settled = &schedule.Outcome{Firing: dead.Firing, Ended: now, Status: schedule.Interrupted, Reason: dead.Controller + " stopped, and " + reason}
		case unreadable != nil:
			return unreadable
		default:
			next := dead
			next.Failure = ""
			if next.Takeovers++; record == nil {
				next.Run = ""
			}
			taken = new(e.Take(next, now, w.me))
			return nil
		}
		if record == nil && unreadable == nil {
			settled.Run = ""
		}
		e.Settle(*settled)
		return nil
	})
	switch {
	case err != nil:
		return nil, err
	case taken != nil:
		w.reportTakeover(ctx, dead)
	case settled != nil && !settled.Succeeded(): // its controller may have died before it could tell
		w.report(ctx, *settled, "")
	}
	return taken, nil
}

// record is the newest record of a run; nil if the run has changed nothing, and so left none.
func (w *worker) record(ctx context.Context, id string) (*journal.Record, error) {
	if id == "" {
		return nil, nil
	}
	record, err := w.c.Record(ctx, w.Request(w.sch), id)
	if _, missing := errors.AsType[*journal.NotFoundError](err); missing {
		return nil, nil
	}
	return record, err
}
