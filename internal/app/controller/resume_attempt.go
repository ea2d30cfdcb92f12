package controller

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
)

// Once a resume has chosen its run and loaded the site, it continues the run in four steps:
//
//  1. Fetch the newest journal from the nodes, and stop if another controller has dealt with the run.
//  2. Open the journal, and record the resume.
//  3. Wait for what the last process has left going on, such as a reboot.
//  4. Plan and apply the remaining work.

// attemptResume makes one attempt to continue a run. known is the run's metadata with which the session was loaded.
func (s *session) attemptResume(ctx context.Context, store *journal.Store, known journal.Info, signals *Interrupts) error {
	if err := s.connectForResume(ctx, known); err != nil {
		return err
	}
	thisAndLater := func(id string) bool { return id >= known.ID } // IDs sort by time
	newest, err := s.syncJournal(ctx, store, known.ID, thisAndLater)
	if err != nil {
		return err
	}
	if finished := s.c.reportFinished(newest); finished {
		return nil
	}
	if err := s.c.refuseOvertakenRun(store, known, newest); err != nil {
		return err
	}
	run, record, err := store.Resume(known.ID)
	if err != nil {
		return WithJournalExitCode(err)
	}
	if s.answer != nil {
		run.DiscardAttempt()
	}
	if err := s.startResumedEngine(ctx, run, record, signals); err != nil {
		return err
	}
	if s.answer != nil {
		return s.planAnswer(ctx)
	}
	if run.Meta().Extra[extraDigest] != s.scriptDigest {
		s.warn(s.book.Name + " has changed since the run started; finished calls keep their results")
	}
	if err := s.planAndApply(ctx, run); err != nil {
		return err
	}
	if diedDuringChange := len(record.History.Unknown) > 0; diedDuringChange {
		s.clearOwnJobs(ctx, run.ID()) // remove the files of the dead process's background jobs
	}
	return nil
}

// connectForResume connects to the hosts. It refuses a run that was started in a lab which no longer runs.
func (s *session) connectForResume(ctx context.Context, known journal.Info) error {
	if s.req.Lab && !s.c.IsLabRunning(ctx, s.doc) {
		return Invalid("run %s was started in a lab that no longer runs; there is nothing to resume", known.ID)
	}
	if err := s.connect(ctx); err != nil {
		return err
	}
	if isDifferentLab(known.LabID, labOf(s.net)) {
		return Invalid("run %s was started in a lab that no longer runs; the running lab has new nodes, so the run cannot continue there",
			known.ID)
	}
	return nil
}

// refuseOvertakenRun fails if another controller has rolled the run back, resumed it, or done its work in a later run.
func (c *Controller) refuseOvertakenRun(store *journal.Store, known, newest journal.Info) error {
	if rolledBack(newest) {
		return c.refuseRolledBack(newest)
	}
	if resumedElsewhere := newest.Generation != known.Generation; resumedElsewhere {
		return errOutdated
	}
	return c.refuseReplaced(store, known.Meta)
}

// startResumedEngine records the resume in the open journal (run), waits for the cluster, and starts an engine with the
// run's history (record).
func (s *session) startResumedEngine(ctx context.Context, run *journal.Run, record *journal.Record, signals *Interrupts) (err error) {
	engineStarted := false
	defer func() {
		if !engineStarted { // otherwise the session closes the journal at its end
			err = errors.Join(err, run.Close())
		}
	}()
	if err := s.recordResume(run); err != nil {
		return err
	}
	s.followsCrash = directlyFollowsCrash(record.Events, s.req.unattended(), s.c.Now())
	interrupted := goesOn(record.History)
	powerCycleMessages, err := s.powerCycleHungNodes(ctx, run.ID(), interrupted)
	if err != nil {
		return err
	}
	if err := s.awaitRecovery(ctx, run.ID(), record, interrupted); err != nil {
		return err
	}
	s.booted = map[string]string{} // filled below, once the engine has restored the hosts' addresses
	if err := s.startRecordedEngine(run, &record.History, engine.Config{Command: "resume", Booted: s.booted}, signals); err != nil {
		return err
	}
	engineStarted = true
	for _, text := range powerCycleMessages { // only now do warnings reach the journal
		s.warn(text)
	}
	return s.recordSucceeded(ctx, s.askHostsAboutCommands(ctx, record))
}

// awaitRecovery waits for the nodes that were restarting, for the node on which the run's last process ran, and for Ceph.
func (s *session) awaitRecovery(ctx context.Context, id string, record *journal.Record, interrupted []event.Unfinished) error {
	if err := s.awaitNodes(ctx, []string{id}, interrupted, restartWithin); err != nil {
		return err
	}
	// These nodes had finished their reboot, but may still be rejoining the cluster.
	if err := s.awaitNodes(ctx, []string{id}, record.History.Rebooted, rejoinWithin); err != nil {
		return err
	}
	if err := s.awaitController(ctx, record.Meta, record.History); err != nil {
		return err
	}
	return s.awaitCeph(ctx, record.History)
}

// recordResume records who resumes the run. For a record from the nodes, it also stores the local paths and options.
func (s *session) recordResume(run *journal.Run) error {
	local, err := s.meta("resume")
	if err != nil {
		return err
	}
	script, err := filepath.Abs(s.req.Script.File)
	if err != nil {
		return err
	}
	// A run that reboots its own controller has installed a systemd unit that resumes it. That unit is now needless.
	if err := s.c.removeUnit(run.Meta()); err != nil {
		s.c.View.Warn(err.Error()) // harmless, because the unit acts only while m.HandedOver is set
	}
	resumed := journal.Resumption{At: s.c.Now(), Controller: s.c.Owner, Schedule: s.req.Schedule, Automatic: s.req.Takeover, Limit: s.req.Place.Limit}
	return run.Update(func(m *journal.Meta) {
		m.Resumed = append(slices.Clone(m.Resumed), resumed)
		// Other runs record --accept when their plan is approved. A script file has no such approval.
		if s.req.Script.Stepwise {
			m.Accept = s.req.Accept
		}
		m.HandedOver = nil // the run no longer waits for a process
		if fromNodes := m.Remote != nil; fromNodes {
			adoptLocalOptions(m, local, script)
		}
	})
}

// adoptLocalOptions replaces the paths and options in another controller's metadata with those of this resume.
func adoptLocalOptions(m *journal.Meta, local journal.Meta, script string) {
	m.Files = local.Files
	m.VarFiles = slices.Compact(local.VarFiles)
	m.Vars = local.Vars
	m.Unconfirmed = nil // the user has repeated the options that were not trusted
	if isScriptFile := m.Command == "run"; isScriptFile {
		setExtra(m, extraScript, script)
	} else {
		m.Arguments = local.Arguments
	}
}
