package scheduler

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
)

const (
	// A worker may have to wait until another controller's claim and lease expire. It checks them every pollInterval. After
	// pollLimit, it leaves the wait to the next tick, which is the timer's periodic check for due schedules.
	pollInterval = 5 * time.Second
	pollLimit    = 3 * time.Minute
	// shutdownGrace delays a schedule's next check after its run has ordered a reboot of this machine. The timer may still
	// tick during the shutdown, and this machine must not take the run over then.
	shutdownGrace = 45 * time.Second
)

// Work is the entry point of the process that a tick starts for one job. A job is a schedule of the site, or an
// internal job such as "outbox@CLUSTER", which sends stored notifications. For a schedule, Work does what its due runs
// need now: ask for approval, run, take over from a dead controller, or report a missed run. It does nothing if
// another process of this machine works on the job.
func (s *Scheduler) Work(ctx context.Context, name string, signals *controller.Interrupts) (err error) {
	j, found := lists.Find(s.jobs(), func(j job) bool { return j.name == name })
	if !found {
		return controller.Invalid("the site has no schedule %q", name)
	}
	dir, err := s.createStateFolder()
	if err != nil {
		return err
	}
	lock := workLock(dir, name)
	if locked, err := lock.TryLock(); !locked {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	w := s.newWorker(j.schedule(), signals)
	defer w.board.Close()
	return w.runJob(ctx, dir, j)
}

// handleDueTimes handles the schedule's pending due times in order, until one has to wait for a later tick. It saves
// its progress in the schedule's cursor, a file in dir that tells the next tick whether to start a process.
func (w *worker) handleDueTimes(ctx context.Context, dir string, j job) error {
	if w.controller.ScheduleMemory(w.siteRequest, w.sch.Name).Lost > 0 { // an earlier run did not succeed
		_ = w.refreshOutcome(ctx) // a person may have finished that run; handleDueRun reports an unreadable board
	}
	defer w.wakeMonitor()       // the next tick checks whether a run, here or on another controller, has begun a soak
	began := w.controller.Now() // later scheduled runs are for later processes, which read the files anew
	progress, err := loadOrCreateCursor(dir, j, began)
	for finished := true; finished && err == nil; {
		due, ok := progress.pending(j, began)
		if !ok {
			break
		}
		finished, err = w.handleDueTime(ctx, j, due, &progress)
		err = cmp.Or(progress.save(dir, w.sch.Name), err)
	}
	if w.needsSweep { // the board has a claim of a schedule that was removed from the site
		err = errors.Join(err, requestSweep(dir, w.sch.Cluster, began))
	}
	return err
}

// handleDueTime handles one due time and updates the cursor, even after an error. If the due time is not finished, a
// later tick continues with it.
func (w *worker) handleDueTime(ctx context.Context, j job, due time.Time, progress *cursor) (finished bool, err error) {
	handle := w.handleDueRun
	if j.kind == kindDigest { // the job sends a summary instead of starting a run
		handle = w.sendDigest
	}
	// The handler tracks an unreachable board in these two fields. The cursor carries them from process to process.
	w.failingSince, w.sawRunInProgress = progress.Failing, progress.SawRunInProgress
	decision, err := handle(ctx, due)
	finished = decision.Action == schedule.Done
	progress.Failing = w.failingSince
	progress.SawRunInProgress = w.sawRunInProgress && !finished

	nextCheck := decision.Until
	if w.restarting { // the run has ordered a reboot of this machine
		nextCheck = w.controller.Now().Add(shutdownGrace)
	}
	w.flushIfDue(ctx)
	if finished {
		progress.advancePast(due)
	} else if nextCheck.After(progress.NotBefore) {
		progress.NotBefore = nextCheck
	}
	return finished, err
}
