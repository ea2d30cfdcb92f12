package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/drift"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/wait"
)

// worker does the work of one schedule: it claims due runs on the board, runs them and records their outcomes.
type worker struct {
	*Scheduler
	sch     schedule.Schedule
	board   *store
	outbox  *notify.Outbox
	signals *controller.Interrupts
	// tested has the package versions that earlier clusters have tested. The next run installs these versions.
	tested       *module.TestedPackages
	failingSince time.Time // since when this machine cannot reach the board
	claimed      bool      // see cursor.Claimed
	// removalReason is why a sweep does not resume the schedule's run. needsSweep says that the board has the claim of such a run.
	removalReason string
	needsSweep    bool
	// restarting says that the run has ordered a restart of this machine.
	restarting bool
	// driftReport is the result of the current drift check, or nil.
	driftReport *drift.Report

	// members are the schedules of an upgrade in waves, including this one; nil without waves. In a manual upgrade, chosen
	// lists the selected clusters, and approved is the request with the plan that the user has approved.
	members          []schedule.Schedule
	selectedClusters []string
	approved         *controller.Request
	// forced ignores the waves. skippedByWave is set if the waves did not let the current run start.
	forced        bool
	skippedByWave *waveSkip
	// omitsClusters is true if unreachable, paused or disabled clusters were removed from members.
	omitsClusters bool
	// afterHold has the incidents that checkAfterBlock has found.
	afterHold schedule.Hold
	// inWaitingPeriod is true if only the waiting period of the after block prevents the run.
	inWaitingPeriod bool
	// lastRunID is the ID of the run for the last claim.
	lastRunID string
}

// newWorker returns a worker without connecting. The caller must close its board.
func (s *Scheduler) newWorker(sch schedule.Schedule, signals *controller.Interrupts) *worker {
	st := s.openBoard(sch.Cluster)
	w := &worker{Scheduler: s, sch: sch, board: st, outbox: s.controller.Outbox(s.doc, s.site, sch.Cluster, st.Store), signals: signals}
	if sch.Wave != nil {
		w.members, _ = s.Schedules(sch.Family) // Upgrade sets those of waves that have no schedule
	}
	return w
}

const (
	// pollInterval and watchFor are the interval and the limit for polling an expiring claim and its run's lease.
	pollInterval = 5 * time.Second
	pollLimit    = 3 * time.Minute
	// shutdownGrace is how long a machine may still tick after a run has ordered its restart. It must not take that run over.
	shutdownGrace = 45 * time.Second
)

// Work does what the pending scheduled runs of a schedule need now: ask, run, take over, report, or nothing.
func (s *Scheduler) Work(ctx context.Context, name string, signals *controller.Interrupts) (err error) {
	all := slices.Concat(s.timedJobs(), s.outboxJobs(), s.sweepJobs(), s.reviewJobs(), s.soakMonitorJobs(), s.watchJobs())
	i := slices.IndexFunc(all, func(sch schedule.Schedule) bool { return sch.Name == name })
	if i < 0 {
		return controller.Invalid("the site has no schedule %q", name)
	}
	dir, err := s.createStateFolder()
	if err != nil {
		return err
	}
	lock := workLock(dir, name)
	if mine, err := lock.TryLock(); !mine {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	w := s.newWorker(all[i], signals)
	defer w.board.close()
	if isOutbox(w.sch) {
		w.outbox.Flush(ctx)
		return nil
	}
	if isSweep(w.sch) {
		return w.sweepRemovedClaims(ctx, dir)
	}
	if isReview(w.sch) {
		return w.runReview(ctx, dir)
	}
	if isMonitor(w.sch) {
		return s.monitorSoak(ctx, dir, w.sch)
	}
	if isWatch(w.sch) {
		return s.watchSuccess(ctx, w.sch)
	}
	if s.controller.ScheduleMemory(s.site, name).Lost > 0 {
		_ = w.refreshOutcome(ctx) // a person may have finished the lost run; handleDueRun reports an unreadable board
	}
	defer w.wakeMonitor() // another controller may have done the run
	follow := w.handleDueRun
	if isDigest(w.sch) {
		follow = w.sendDigest
	}
	began := s.controller.Now() // later scheduled runs are for later processes, which read the files anew
	c, err := loadCursor(dir, w.sch, began)
	for settled := true; settled && err == nil; {
		due, ok := c.pending(w.sch, began)
		if !ok {
			break
		}
		var d schedule.Decision
		w.failingSince, w.claimed = c.Failing, c.Claimed
		d, err = follow(ctx, due)
		c.Failing = w.failingSince
		c.Claimed = w.claimed && d.Action != schedule.Done
		if w.restarting {
			d.Until = w.controller.Now().Add(shutdownGrace)
		}
		if w.outbox.Due() {
			w.outbox.Flush(ctx)
		}
		if settled = d.Action == schedule.Done; settled {
			c.Settled, c.NotBefore, c.Failing, c.Orphan = cmp.Or(due, c.Settled), time.Time{}, time.Time{}, false
		} else if d.Until.After(c.NotBefore) {
			c.NotBefore = d.Until
		}
		err = cmp.Or(c.save(dir, name), err)
	}
	if w.needsSweep {
		err = errors.Join(err, requestSweep(dir, w.sch.Cluster, began))
	}
	return err
}

// handleDueRun carries out the decisions of Schedule.Decide until the run has an outcome or must wait for a later
// tick.
func (w *worker) handleDueRun(ctx context.Context, due time.Time) (schedule.Decision, error) {
	done, later := schedule.Decision{Action: schedule.Done}, schedule.Decision{Action: schedule.Wait}
	watched := false // the claim's holder has had a chance to renew it while the board could be read
	for began := w.controller.Now(); ; {
		var d schedule.Decision
		err := w.updateAndNotify(ctx, func(b *schedule.Board, now time.Time, post postFunc) error {
			w.needsSweep = len(w.removedClaims(b)) > 0
			if e := b.Entry(w.sch.Name); !due.IsZero() && w.sch.Observe(e, due, now, w.claimant.Controller) {
				post(w.conflictMessage(due, *e.Conflict))
			}
			w.loadSettings(ctx, b.Entry(w.sch.Name))
			if d = w.sch.Decide(b, due, now, w.claimant); d.Action == schedule.Ask {
				w.requestApproval(b.Entry(w.sch.Name), d.Changed, post)
			} else if d.Action == schedule.Drop && (!w.sch.Drift || d.Outcome.Status != schedule.LeftOut) { // drift gives way to runs
				post(w.outcomeMessage(d.Outcome, ""))
			}
			w.claimed = b.Busy(now) != ""
			return nil
		})
		if err != nil {
			now := w.controller.Now()
			if w.failingSince.IsZero() || w.failingSince.After(now) {
				w.failingSince = now
			}
			hasTime := due.IsZero() || (!w.sch.TooLate(due, now) && now.Before(w.sch.LatestStart(due)))
			if hasTime && ctx.Err() == nil && w.isStartOverdue(due, now) {
				w.reportUnknown(due, err)
			}
			if ctx.Err() != nil || hasTime {
				return later, err
			}
			watched = false
			if now.Sub(w.failingSince) < pollLimit { // this machine may have just started
				if err := wait.Sleep(ctx, schedule.RenewEvery); err != nil {
					return later, err
				}
				continue
			}
			w.reportUnknown(due, err)
			if !w.sch.TooLate(due, now) { // it is caught up when the cluster is back
				return later, err
			}
			return done, err
		}
		w.failingSince = time.Time{}
		pause := pollInterval
		switch d.Action {
		case schedule.Ask:
			w.outbox.ReportUnreadable() // the request may be for that block alone
			return d, nil
		case schedule.Done, schedule.Wait:
			return d, nil
		case schedule.Drop:
			return done, nil
		case schedule.Start:
			w.outbox.ReportUnreadable()
			return later, w.runClaim(ctx, d.Claim) // the next tick reads on the board whether it is settled
		case schedule.Recover:
			if !watched && !d.Claim.HandedOver { // it may have expired only because its host was restarted, or quorum was lost
				pause = schedule.RenewEvery
				break
			}
			claim, err := w.takeOver(ctx, d.Claim)
			if claim != nil {
				return later, w.runClaim(ctx, *claim)
			}
			if err != nil {
				return later, err
			}
		case schedule.Watch:
		}
		watched = true
		if w.controller.Now().Sub(began) > pollLimit {
			return later, nil
		}
		if err := wait.Sleep(ctx, pause); err != nil {
			return later, err
		}
	}
}

// isStartOverdue reports whether the board has been unreachable for some minutes of a window in which no run was seen.
func (w *worker) isStartOverdue(due, now time.Time) bool {
	if due.IsZero() || w.claimed {
		return false
	}
	return min(now.Sub(due), now.Sub(w.failingSince)) >= pollLimit
}

// takeOver handles an expired claim. It returns a new claim if this process must continue the run. It returns nil if
// the run is still alive, another controller was quicker, or the outcome is now recorded.
func (w *worker) takeOver(ctx context.Context, dead schedule.Claim) (taken *schedule.Claim, err error) {
	record, unreadable := w.readRunRecord(ctx, dead.Run)
	if record != nil && record.State == journal.Running {
		return nil, nil
	}
	versions := w.fingerprintAfter(ctx, record)
	replaced := w.describeReplacement(record)
	var stuck error
	err = w.updateAndNotify(ctx, func(b *schedule.Board, now time.Time, post postFunc) error {
		var settled *schedule.Outcome
		taken, stuck = nil, nil
		e := b.Entry(w.sch.Name)
		if e.Claim == nil || e.Claim.Token != dead.Token || e.Claim.Run != dead.Run || e.Claim.Live(now) {
			return nil
		}
		switch reason := cmp.Or(replaced, w.removalReason, w.sch.NoTakeover(b, now, record != nil || unreadable != nil)); {
		case record != nil && record.State == journal.Over:
			settled = &schedule.Outcome{Firing: dead.Firing, Ended: now, Status: record.History.Status, Versions: versions}
			b.Outbox.Add(w.controller.OwedBy(record, w.requestForClaim(dead), w.outbox)...) // its controller may have died before it sent the messages
		case isRolledBack(record):
			settled = new(rolledBackOutcome(record))
			settled.Firing = dead.Firing
		case reason != "":
			stopped := dead.Controller
			if dead.Failure != "" { // the claim belongs to a successor, which is still alive
				stopped = "its controller"
			}
			settled = &schedule.Outcome{Firing: dead.Firing, Ended: now, Status: schedule.Interrupted, Reason: stopped + " stopped, and " + reason}
		case unreadable != nil && now.Before(w.sch.LatestStart(dead.Due)):
			return unreadable
		case unreadable != nil:
			stuck = unreadable
			post(w.lateMessage(dead.Due, w.controller.Secrets.Redact(fmt.Sprintf("%s stopped, and %s cannot read the record of run %s: %v",
				dead.Controller, w.controller.Owner, dead.Run, unreadable))))
			return nil //nolint:nilerr // the message must be stored; stuck carries the error
		default:
			next := dead.Successor()
			if record == nil {
				next.Run = ""
			}
			taken = new(e.Take(next, now, w.claimant))
			b.Outbox.Supersede(dead.Token, now)
			post(w.takeoverMessage(dead))
			return nil
		}
		if record == nil && unreadable == nil {
			settled.Run = ""
		}
		e.Settle(*settled)
		if settled.Status == schedule.Interrupted {
			post(w.outcomeMessage(*settled, ""))
		}
		b.Outbox.Withdraw(notify.QuestionsOf(dead.Run), now)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return taken, stuck
}

// fingerprintAfter returns the package fingerprint of a successful run whose controller died before it recorded the
// outcome.
func (w *worker) fingerprintAfter(ctx context.Context, record *journal.Record) string {
	if record == nil || record.State != journal.Over || !(schedule.Outcome{Status: record.History.Status}).Succeeded() {
		return ""
	}
	return w.readPackageFingerprint(ctx, unchangedSince(record.History.Last))
}

// readRunRecord is the newest record of a run; nil if the run has changed nothing, and so left none.
func (w *worker) readRunRecord(ctx context.Context, id string) (*journal.Record, error) {
	if id == "" {
		return nil, nil
	}
	record, err := w.controller.Record(ctx, w.Request(w.sch), id)
	if _, missing := errors.AsType[*journal.NotFoundError](err); missing {
		return nil, nil
	}
	return record, err
}
