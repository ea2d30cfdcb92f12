package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/suggest"
	"github.com/pxrun/pxrun/internal/plan/checkout"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
)

// A resume continues a failed or interrupted run under the same ID. It loads the site with the recorded command line, fetches the
// newest journal from the nodes, waits for what the last process has left going on, and plans and applies the remaining work.
//
// After a failure, a person has probably repaired something, so a resume must expect changed hosts. Soon after a crash
// of pxrun itself, nobody has, and the resume continues as if the run had never stopped.
//
// When a plan is approved, the run records its sources: a fingerprint for each part of the site that it uses, under a
// name such as "var.version". A resume compares the fingerprints, so that the old approval does not cover later edits.

// Resume continues the run that word names: an ID, a part of one, "last", or "" for the unfinished run. Options in r
// override the recorded ones.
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
	r.withoutRunID = word == "" || word == "last"
	id, err := c.fetchAndChooseRun(ctx, store, word, r)
	if err != nil {
		return err
	}
	if err = c.resume(ctx, store, id, r, signals); errors.Is(err, errOutdated) {
		// The first attempt has fetched a newer record from the nodes. Start again with that one.
		err = c.resume(ctx, store, id, r, signals)
	}
	return err
}

// errOutdated means that the run's metadata has changed and must be read again.
var errOutdated = Fail(engine.ExitRefused, errors.New("another controller has resumed the run in the meantime; try again"))

// resume loads the site of the run with this ID, and continues the run.
func (c *Controller) resume(ctx context.Context, store *journal.Store, id string, r Request, signals *Interrupts) error {
	info, err := store.Info(id)
	if err != nil {
		return WithJournalExitCode(err)
	}
	if err := c.rejectUnresumable(info, r); err != nil {
		return err
	}
	if c.reportFinished(info) {
		return nil
	}
	if err := c.refuseReplaced(store, info.Meta, r); err != nil {
		return err
	}
	c.expectKeyLogins(store, id)
	if r, err = c.askForWithheldValues(ctx, r, info.Meta); err != nil {
		return err
	}
	resumed := r.withRecordedRun(info.Meta)
	resumed.resumes = true
	s, err := c.prepare(ctx, resumed)
	if err != nil {
		return err
	}
	if err := cmp.Or(s.narrowLimit(), s.checkSources(info, r)); err != nil {
		return closeSession(s, err)
	}
	return s.resumeOrAsk(ctx, store, info, r, signals)
}

// rejectUnresumable refuses runs that cannot be resumed as r asks.
func (c *Controller) rejectUnresumable(run journal.Info, r Request) error {
	isScriptFile := run.Command == "run"
	switch {
	case isRunningHere(run):
		return WithJournalExitCode(&journal.BusyError{ID: run.ID})
	case rolledBack(run):
		return c.refuseRolledBack(run)
	case run.Command == "release":
		return Invalid("run %s was started by pxrun release and cannot be resumed. To list the remaining temporary changes: pxrun release", run.ID)
	case run.Command == "rehearse":
		return Invalid("run %s was a rehearsal, and its simulation has ended. Rehearse again instead", run.ID)
	case isScriptFile && c.Detach != nil && !r.AutoApprove:
		return Invalid("run %s is a script, which asks for approval before each change, so --detach needs --auto-approve", run.ID)
	case run.Command == replName:
		return Invalid("run %s was an interactive Lua session and cannot be resumed. To list the remaining temporary changes: pxrun release", run.ID)
	case isScriptFile && !onlyWithheld(r.Arguments, run.Withheld): // --arg may only supply secrets that were not recorded
		return Invalid("run %s is a script, which takes no --arg", run.ID)
	case !isScriptFile && r.Script.File != "":
		return Invalid("run %s was not started with pxrun run: omit --script", run.ID)
	case r.Lab && !run.Lab && !c.InTest:
		return Invalid("run %s changed real hosts, so it cannot be resumed with --lab", run.ID)
	}
	return nil
}

// reportFinished tells the user if the run has already succeeded, and returns true in that case.
func (c *Controller) reportFinished(run journal.Info) bool {
	finished := hasSucceeded(run.Meta)
	if finished {
		c.View.Info(fmt.Sprintf("Run %s was finished by %s. There is nothing to resume.", run.ID, run.LastBy()))
	}
	return finished
}

// expectKeyLogins tells the network which hosts accepted an SSH key in the given runs. Call it before the first login: a
// booting node may refuse keys for a while, which must not cause a password prompt.
func (c *Controller) expectKeyLogins(store *journal.Store, runs ...string) {
	if c.ExpectKeyLogins == nil {
		return
	}
	for _, id := range runs {
		if record, err := store.Load(id); err == nil { // the caller reads it again, and reports the error
			c.ExpectKeyLogins(record.History.KeyLogins)
		}
	}
}

// Incomplete reports whether a run was approved, and stopped before it had done everything.
func Incomplete(run journal.Info, hasPlan bool) bool {
	switch {
	case run.State == journal.Running, rolledBack(run), run.OldLab: // OldLab: its simulated cluster no longer exists
		return false
	case run.Ended == nil: // its process was killed
		return hasPlan || !run.BeganHere() // a run from elsewhere was fetched from the nodes, which store only approved runs
	}
	approved := run.Ended.Began || run.Waited // it began its tasks, or waited for its window or the lease
	return approved && !summary.Succeeded(run.Ended.Status) && !run.Ended.TasksDone
}

func rolledBack(run journal.Info) bool { return len(run.Rollbacks) > 0 }

func (c *Controller) refuseRolledBack(run journal.Info) error {
	return Invalid("run %s cannot be resumed: %s", run.ID, DescribeRollbacks(run, c.Flags))
}

// DescribeRollbacks says what became of a run's update, and lists the commands that fit now. flags follow each command.
func DescribeRollbacks(run journal.Info, flags string) string {
	lines := []string{run.Rollbacks.Text(run.ID) + "."}
	for _, way := range run.Rollbacks.Ways(run.ID, run.Runbook, run.Cluster, run.Upgraded(), SiteFlags(run.Meta)+flags) {
		lines = append(lines, way.Lead+" "+suggest.Restrict(way.Command, run.Limit, run.Arguments))
	}
	return strings.Join(lines, "\n")
}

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
	if err := s.refuseOvertakenRun(store, known, newest); err != nil {
		return err
	}
	if err := s.refuseOutdatedPowerOff(ctx, store, known.ID); err != nil {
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
func (s *session) refuseOvertakenRun(store *journal.Store, known, newest journal.Info) error {
	if rolledBack(newest) {
		return s.c.refuseRolledBack(newest)
	}
	if resumedElsewhere := newest.Generation != known.Generation; resumedElsewhere {
		return errOutdated
	}
	return s.c.refuseReplaced(store, known.Meta, s.req)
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
	var powerCycleMessages []string
	err = s.waitVisibly(ctx, run, func(ctx context.Context) (err error) {
		if powerCycleMessages, err = s.powerCycleHungNodes(ctx, run.ID(), interrupted); err != nil {
			return err
		}
		return s.awaitRecovery(ctx, run.ID(), record, interrupted)
	})
	if err != nil {
		return err
	}
	s.booted = map[string]string{} // filled below, once the engine has restored the hosts' addresses
	if err := s.startRecordedEngine(ctx, run, &record.History, engine.Config{Command: "resume", Booted: s.booted}, signals); err != nil {
		return err
	}
	engineStarted = true
	for _, text := range powerCycleMessages { // only now do warnings reach the journal
		s.warn(text)
	}
	return s.settleCommands(ctx, record)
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
	if err := s.awaitLateNodes(ctx, record); err != nil {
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

// untouchedAfterCrash is how long after a crash pxrun assumes that nobody has worked on the hosts.
const untouchedAfterCrash = time.Hour

// directlyFollowsCrash reports whether the run has crashed, and nobody is likely to have worked on the hosts since:
// the resume is automatic, or the crash is recent.
func directlyFollowsCrash(events []event.Event, automatic bool, now time.Time) bool {
	crashedAt := crashTime(events)
	return !crashedAt.IsZero() && (automatic || now.Sub(crashedAt) <= untouchedAfterCrash)
}

// crashTime returns when a run last worked, or zero if it has ended in an orderly way. A resume that was killed before it
// began any work, for example at its prompt, does not count.
func crashTime(events []event.Event) (lastWorkAt time.Time) {
	working := true // whether the process that wrote the event has begun its work
	for _, e := range events {
		switch body := e.Body.(type) {
		case event.RunStarted:
			working = body.Command != "resume"
		case event.RunDone:
			working = false
			lastWorkAt = time.Time{}
		case event.ChangeStarted, event.NodeStarted, event.Paused, replay.Batch: // a Batch logs the calls of a script
			working = true
		case event.StepStarted:
			working = working || !body.Planning
		}
		if working {
			lastWorkAt = e.Time
		}
	}
	return lastWorkAt
}

// checkSources compares the site with the one that the run was approved with. asked has only the options that were given
// to the resume. The comparison has two separate results:
//
//  1. s.edited tells the engine whether anything differs, so that finished work may be out of date.
//  2. A difference that the user has not typed on this command line causes a warning or a refusal.
func (s *session) checkSources(run journal.Info, asked Request) error {
	if fromOlderVersion := run.Sources == nil; fromOlderVersion {
		s.edited = true // without fingerprints, an edit cannot be ruled out
		return nil
	}
	// The arguments of an automatic resume are never new: they only supply the secrets that were not recorded.
	newArguments := !asked.unattended() && !containsAll(run.Arguments, asked.Arguments)
	sources := s.doc.Sources(s.book, run.ID)
	s.edited = newArguments || len(changedSources(run.Sources, sources, nil)) > 0

	var typedVars []string
	if !asked.requiresApprovedSources() {
		typedVars = asked.Vars
	}
	changed := changedSources(run.Sources, sources, typedVars)
	if len(changed) == 0 {
		return nil
	}
	text := fmt.Sprintf("changed since run %s was approved: %s", run.ID, strings.Join(changed, ", "))
	if mayAcceptChanges(asked, run) {
		s.c.View.Warn(text + ". The plan below uses the current files.")
		return nil
	}
	return Fail(engine.ExitRefused, fmt.Errorf("%s\nFix: undo your edits, or review and approve a new plan: pxrun resume %s%s%s\n"+
		"Override: pxrun resume --auto-approve --accept-changes%[4]s", text, run.ID, s.c.Hint(s.req), asked.Place.Flags(false)))
}

// requiresApprovedSources reports whether a resume tolerates no edit at all: it is automatic, or its caller demands that.
func (r Request) requiresApprovedSources() bool { return r.unattended() || r.KeepSources }

// changedSources names the sources that were added, removed or edited, in sorted order. It omits the variables that
// ignoredVars assign (NAME=VALUE).
func changedSources(approved, now map[string]string, ignoredVars []string) []string {
	ignored := lists.Map(ignoredVars, func(assignment string) string { return "var." + assignedName(assignment) })
	names := lists.SortedSet(slices.Collect(maps.Keys(approved)), slices.Collect(maps.Keys(now)))
	return slices.DeleteFunc(names, func(name string) bool {
		return approved[name] == now[name] || checkout.IsSlowSumOf(approved[name], name, now[name]) || slices.Contains(ignored, name)
	})
}

// mayAcceptChanges reports whether a resume may use edited files. After a failure or a cancellation, an edit is the
// expected fix, so --auto-approve is enough. After a crash or the end of a window, a person must approve the edit
// explicitly.
func mayAcceptChanges(r Request, run journal.Info) bool {
	if r.requiresApprovedSources() {
		return false
	}
	personSeesPlan := !r.AutoApprove
	crashed := run.Ended == nil
	windowEnded := !crashed && run.Ended.Status == event.Deferred
	fixExpected := !crashed && !windowEnded
	return personSeesPlan || r.AcceptChanges || fixExpected
}
