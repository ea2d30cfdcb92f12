package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/suggest"
)

// A resume continues a failed or interrupted run under the same ID. This file has its first half: choosing the run,
// refusing runs that cannot be resumed, and loading the site with the recorded command line. The work on the hosts
// follows in resume_attempt.go.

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
	if err := c.refuseReplaced(store, info.Meta); err != nil {
		return err
	}
	c.expectKeyLogins(store, id)
	if r, err = c.askForWithheldValues(ctx, r, info.Meta); err != nil {
		return err
	}
	s, err := c.prepare(ctx, r.withRecordedRun(info.Meta))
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
	return approved && !isSuccess(run.Ended.Status)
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
