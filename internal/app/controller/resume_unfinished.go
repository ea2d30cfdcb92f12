package controller

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// unfinishedRuns lists the runs that `pxrun resume` offers. Users often repeat a failed command, so it lists at most one
// run for each command line:
//
//  1. A run that was followed by a successful one is not listed.
//  2. Of the others, the newest is listed.
//  3. But if that one failed before it changed anything, an older run that got further takes its place.
func unfinishedRuns(newestFirst []journal.Info) []journal.Info {
	var unfinished, succeeded []journal.Info
	for _, r := range newestFirst {
		if r.State == journal.Running || endedBeforeFirstTask(r) || rolledBack(r) {
			continue // it has nothing to resume
		}
		if hasSucceeded(r.Meta) {
			succeeded = append(succeeded, r)
			continue
		}
		sameCommand := func(other journal.Info) bool { return sameInvocation(r.Meta, other.Meta) }
		if slices.ContainsFunc(succeeded, sameCommand) {
			continue
		}
		newer := slices.IndexFunc(unfinished, sameCommand)
		if newer < 0 {
			unfinished = append(unfinished, r)
		} else if failedWithoutChange(unfinished[newer]) && !failedWithoutChange(r) {
			unfinished[newer] = r
		}
	}
	return unfinished
}

// warnOfUnfinishedRun names the run that the user may want to resume instead. Unreadable records do not stop a new run.
func (s *session) warnOfUnfinishedRun() {
	if s.past != nil || s.urgent || s.req.Rehearsal || s.req.unattended() || s.req.combinedPlanApproved {
		return
	}
	store, err := s.c.Store()
	if err != nil {
		return
	}
	this, _ := s.newRunMeta()
	runs, _ := store.List()
	for _, run := range unfinishedRuns(runs) {
		if sameProgram(this, run.Meta) && ReplacedBy(store, run.Meta) == "" {
			s.c.View.Warn(fmt.Sprintf("an earlier run of %s is unfinished, and a new run may repeat its commands.\n"+
				"To continue it instead: pxrun resume %s%s", run.Runbook, run.ID, s.c.Flags))
			return
		}
	}
}

// failedWithoutChange is for runs that have not succeeded. A cancellation or the end of a window (Deferred) is no failure.
func failedWithoutChange(r journal.Info) bool {
	return r.Ended != nil && r.Ended.Changes == 0 && r.Ended.Status != event.Cancelled && r.Ended.Status != event.Deferred
}

// endedBeforeFirstTask reports whether a run was refused, was not approved, or could not be planned.
func endedBeforeFirstTask(r journal.Info) bool {
	if r.State != journal.Over || r.Ended == nil {
		return false
	}
	started := r.Ended.Began || r.Waited || r.Ended.Changes != 0 // Waited: it was approved, and waited for its window or the lease
	return !started && !isSuccess(r.Ended.Status) && r.Ended.Status != event.Deferred
}

func sameInvocation(a, b journal.Meta) bool {
	return sameSite(a, b) && a.Runbook == b.Runbook && a.Cluster == b.Cluster && slices.Equal(a.Arguments, b.Arguments) &&
		slices.Equal(a.Limit, b.Limit) && slices.Equal(a.Tags, b.Tags) && slices.Equal(a.SkipTags, b.SkipTags) &&
		slices.Equal(a.Only, b.Only)
}

// sameSite reports whether two runs connected to the same machines in the same way.
func sameSite(a, b journal.Meta) bool {
	return a.Lab == b.Lab && slices.Equal(a.Files, b.Files) && slices.Equal(a.VarFiles, b.VarFiles) && maps.Equal(a.Vars, b.Vars)
}

func isSuccess(s event.Status) bool { return s == event.OK || s == event.Changed || s == event.Skipped }

// explainNoUnfinishedRun returns the error for a resume that has no run to choose from.
func (c *Controller) explainNoUnfinishedRun(store *journal.Store, runs []journal.Info) error {
	if running, found := lists.Find(runs, func(r journal.Info) bool { return r.State == journal.Running }); found {
		return Invalid("there is no run to resume: run %s is still running.\nSee: pxrun runs follow %[1]s%s", running.ID, c.Flags)
	}
	if _, err := store.Find("last"); err != nil {
		return Invalid("there is no run to resume: %w", err)
	}
	return nothingToResume(runs)
}

// nothingToResume returns the error for a resume without a candidate. It lists the newest runs that stopped before
// their first task, which the user may have meant.
func nothingToResume(runs []journal.Info) error {
	unstarted := lists.Filter(runs, endedBeforeFirstTask)
	switch {
	case len(unstarted) > 0:
		return Invalid("there is no run to resume: these runs stopped before their first task and changed nothing:%s\n"+
			"Apply again, or specify a run: pxrun resume %s", listFirstRuns(unstarted), unstarted[0].ID)
	case slices.ContainsFunc(runs, rolledBack):
		return Invalid("there is no run to resume; every run has succeeded, or was rolled back.\nSee: pxrun runs")
	case slices.ContainsFunc(runs, func(r journal.Info) bool { return !hasSucceeded(r.Meta) }):
		return Invalid("there is no run to resume; every run has succeeded, or was replaced by a later run.\nSee: pxrun runs")
	}
	return Invalid("there is no run to resume; every run has succeeded.\nSee: pxrun runs")
}

func listFirstRuns(runs []journal.Info) string {
	const most = 3
	var text strings.Builder
	for _, r := range runs[:min(len(runs), most)] {
		fmt.Fprintf(&text, "\n  %s  %s  %s  %s", r.ID, r.Created.Local().Format(time.DateTime), r.Runbook, r.Status())
	}
	if len(runs) > most {
		fmt.Fprintf(&text, "\n  and %d more", len(runs)-most)
	}
	return text.String()
}
