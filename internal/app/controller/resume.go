package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
)

// A resume continues a failed or interrupted run under the same ID. Resume chooses the run, and resume loads the site
// with the recorded command line. takeOver then fetches the newest journal, waits for reboots and jobs that are still
// going on, and plans and applies the remaining work.

// Resume continues the run that word names, or the unfinished one if it is "". What r sets wins over what was recorded.
func (c *Controller) Resume(ctx context.Context, word string, r Request, signals *Interrupts) (err error) {
	if !r.AutoApprove && c.Prompter == nil {
		return Invalid("no terminal to ask for approval.\nUse --auto-approve")
	}
	store, err := c.SiteStore(ctx, r)
	if err != nil {
		return err
	}
	if r.Files, err = Absolute(r.Files); err != nil {
		return err
	}
	id, err := c.findRun(ctx, store, word, r)
	if err != nil {
		return err
	}
	if err = c.resume(ctx, store, id, r, signals); errors.Is(err, errOutdated) {
		err = c.resume(ctx, store, id, r, signals)
	}
	return err
}

// errOutdated means that the run's metadata has changed and must be read again.
var errOutdated = Fail(engine.ExitRefused, errors.New("another controller has resumed the run in the meantime; try again"))

// Incomplete reports whether a run was approved, and stopped before it had done everything.
func Incomplete(run journal.Info, hasPlan bool) bool {
	switch {
	case run.State == journal.Running, rolledBack(run), run.OldLab:
		return false
	case run.Ended == nil: // its process was killed
		fromNodes := run.Holder != ""
		return hasPlan || fromNodes // nodes have only approved runs
	}
	return !isSuccess(run.Ended.Status) && (run.Ended.Began || run.Waited)
}

func rolledBack(run journal.Info) bool { return len(run.Rollbacks) > 0 }

func (c *Controller) refuseRolledBack(run journal.Info) error {
	return Invalid("run %s cannot be resumed: %s", run.ID, DescribeRollbacks(run, c.Flags))
}

// DescribeRollbacks says what became of a run's update, and lists the commands that fit now. flags follow each command.
func DescribeRollbacks(run journal.Info, flags string) string {
	lines := []string{run.Rollbacks.Text(run.ID) + "."}
	for _, way := range run.Rollbacks.Ways(run.ID, run.Runbook, run.Cluster, run.Upgraded(), SiteFlags(run.Meta)+flags) {
		lines = append(lines, way.Lead+" "+way.Command)
	}
	return strings.Join(lines, "\n")
}

// rejectUnresumable refuses runs that cannot be resumed as r asks.
func (c *Controller) rejectUnresumable(run journal.Info, r Request) error {
	switch {
	case run.State == journal.Running && run.Remote == nil:
		return RecordError(&journal.BusyError{ID: run.ID})
	case rolledBack(run):
		return c.refuseRolledBack(run)
	case run.Command == "release":
		return Invalid("run %s was started by pxrun release and cannot be resumed. To list the remaining temporary changes: pxrun release", run.ID)
	case run.Command == "rehearse":
		return Invalid("run %s was a rehearsal, and its simulation has ended. Rehearse again instead", run.ID)
	case run.Command == "run" && c.Detach != nil && !r.AutoApprove:
		return Invalid("run %s is a script, which asks for approval before each change, so --detach needs --auto-approve", run.ID)
	case run.Command == replName:
		return Invalid("run %s was an interactive Lua session and cannot be resumed. To list the remaining temporary changes: pxrun release", run.ID)
	case run.Command == "run" && !onlyWithheld(r.Arguments, run.Withheld):
		return Invalid("run %s is a script, which takes no --arg", run.ID)
	case run.Command != "run" && r.Script.File != "":
		return Invalid("run %s was not started with pxrun run: omit --script", run.ID)
	case r.Lab && !run.Lab && !c.Sandboxed:
		return Invalid("run %s changed real hosts, so it cannot be resumed with --lab", run.ID)
	}
	return nil
}

func (c *Controller) resume(ctx context.Context, store *journal.Store, id string, r Request, signals *Interrupts) error {
	info, err := store.Info(id)
	if err != nil {
		return RecordError(err)
	}
	if err := c.rejectUnresumable(info, r); err != nil {
		return err
	}
	if c.reportFinished(info) {
		return nil
	}
	if err := c.refuseReplaced(store, info.Meta); err != nil {
		return err
	}
	c.expectKeys(store, id)
	if r, err = c.askForWithheldValues(ctx, r, info.Meta); err != nil {
		return err
	}
	asked := r
	r = r.withRecordedRun(info.Meta)
	s, err := c.prepare(ctx, r)
	if err != nil {
		return err
	}
	if err := s.checkSources(info, asked); err != nil {
		return closeSession(s, err)
	}
	return s.resumeOrAsk(ctx, store, info, asked, signals)
}

// expectKeys tells the network which hosts accepted an SSH key in the given runs. Call it before the first login: a
// booting node may refuse keys for a while, which must not cause a password prompt.
func (c *Controller) expectKeys(store *journal.Store, runs ...string) {
	if c.ExpectKeys == nil {
		return
	}
	for _, id := range runs {
		if record, err := store.Load(id); err == nil { // the caller reads it again, and reports the error
			c.ExpectKeys(record.History.KeyLogins)
		}
	}
}

// reportFinished reports, also to the user, that the run has already succeeded.
func (c *Controller) reportFinished(run journal.Info) bool {
	finished := hasSucceeded(run.Meta)
	if finished {
		c.View.Info(fmt.Sprintf("Run %s was finished by %s. There is nothing to resume.", run.ID, run.LastBy()))
	}
	return finished
}

// takeOver continues a run from its newest journal.
func (s *session) takeOver(ctx context.Context, store *journal.Store, known journal.Info, signals *Interrupts) (err error) {
	c, id := s.c, known.ID
	if err := s.connectForResume(ctx, known); err != nil {
		return err
	}
	thisAndLater := func(other string) bool { return other >= id } // IDs sort by time
	switch newest, err := s.syncJournal(ctx, store, id, thisAndLater); {
	case err != nil || c.reportFinished(newest):
		return err
	case rolledBack(newest):
		return c.refuseRolledBack(newest)
	case newest.Generation != known.Generation: // another process has written the record
		return errOutdated
	}
	if err := c.refuseReplaced(store, known.Meta); err != nil { // by a run of another controller
		return err
	}
	run, record, err := store.Resume(id)
	if err != nil {
		return RecordError(err)
	}
	mustCloseJournal := true // until the bus owns the journal
	defer func() {
		if mustCloseJournal {
			err = errors.Join(err, run.Close())
		}
	}()
	if err := s.recordResume(run); err != nil {
		return err
	}
	s.replays = isReplay(record.Events, s.req.unattended(), c.Now())
	interrupted := goesOn(record.History) // changes that may have continued on their own, such as a reboot
	powerCycleMessages, err := s.powerCycleHungNodes(ctx, id, interrupted)
	if err != nil {
		return err
	}
	if err := s.awaitRecovery(ctx, id, record, interrupted); err != nil {
		return err
	}
	if err := s.startRecordedEngine(run, &record.History, engine.Config{Command: "resume"}, signals); err != nil {
		return err
	}
	mustCloseJournal = false
	for _, text := range powerCycleMessages {
		s.warn(text)
	}
	if run.Meta().Extra[extraDigest] != s.scriptDigest {
		s.warn(s.book.Name + " has changed since the run started; finished calls keep their results")
	}
	if err := s.planAndApply(ctx, run); err != nil {
		return err
	}
	if len(record.History.Unknown) > 0 { // else nothing was cut off
		s.clearOwnJobs(ctx, run.ID())
	}
	return nil
}

// connectForResume connects to the hosts. It refuses a run that was started in a lab which no longer runs.
func (s *session) connectForResume(ctx context.Context, known journal.Info) error {
	if s.req.Lab && !s.c.LabRuns(ctx, s.doc) {
		return Invalid("run %s was started in a lab that no longer runs; there is nothing to resume", known.ID)
	}
	if err := s.connect(ctx); err != nil {
		return err
	}
	if isDifferentLab(known.LabID, labOf(s.net)) {
		return Invalid("run %s was started in a lab that no longer runs; the running lab has new nodes, so the run cannot continue there", known.ID)
	}
	return nil
}

// awaitRecovery waits for the nodes that were restarting, for the node on which the run's last process ran, and for Ceph.
func (s *session) awaitRecovery(ctx context.Context, id string, record *journal.Record, interrupted []event.Unfinished) error {
	if err := s.awaitNodes(ctx, []string{id}, interrupted, restartWithin); err != nil {
		return err
	}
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
	now, err := s.meta("resume")
	if err != nil {
		return err
	}
	script, err := filepath.Abs(s.req.Script.File)
	if err != nil {
		return err
	}
	if err := s.c.removeUnit(run.Meta()); err != nil {
		s.c.View.Warn(err.Error()) // the unit will find nothing to do
	}
	resumed := journal.Resumption{At: s.c.Now(), Controller: s.c.Owner, Schedule: s.req.Schedule, Automatic: s.req.Takeover}
	return run.Update(func(m *journal.Meta) {
		m.Resumed = append(slices.Clone(m.Resumed), resumed)
		if s.req.Script.Stepwise { // other runs record them when their plan is approved
			m.Accept = s.req.Accept
		}
		m.HandedOver = nil // the run no longer waits for a process
		if fromNodes := m.Remote != nil; !fromNodes {
			return
		}
		m.Files, m.VarFiles, m.Vars, m.Unconfirmed = now.Files, slices.Compact(now.VarFiles), now.Vars, nil
		if m.Command != "run" {
			m.Arguments = now.Arguments
			return
		}
		m.Extra = maps.Clone(m.Extra)
		m.Extra[extraScript] = script
	})
}
