package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
)

// This file decides which run `pxrun resume` continues. A parameter named word is the command's argument: a run ID, a
// part of one, "last", or "". Without an argument, the only unfinished run is chosen. Among several, the user chooses,
// or --auto-approve takes the newest.

// findRun selects the run to resume. Unless word names a local run, it first fetches the records from the site's
// nodes.
func (c *Controller) findRun(ctx context.Context, store *journal.Store, word string, r Request) (string, error) {
	if run, known := namedRun(store, word); known {
		return run.ID, nil
	}
	runs, err := resumeCandidates(store, r)
	if err != nil {
		return "", err
	}
	site := r
	if unfinished := unfinishedRuns(runs); len(unfinished) > 0 && (word == "" || word == "last") {
		// Read the nodes with the site of the newest unfinished run, if r names that site or only files that add to it.
		// This supplies its variables, and keeps a run of a lab away from real hosts.
		if shareFiles(unfinished[0].Files, r.Files) || (len(r.Files) > 0 && !c.hasHosts(ctx, r)) {
			site = r.withRecordedRun(unfinished[0].Meta)
			site.Cluster = r.Cluster
			c.expectKeys(store, unfinished[0].ID)
		}
	}
	if len(site.Files) == 0 && r.Schedule != "" {
		site.Files = r.Paths()
	}
	if _, err := c.Runs(ctx, site, word); err != nil {
		return "", err
	}
	return c.chooseRun(ctx, store, word, r)
}

// hasHosts reports whether the files of r are a site by themselves.
func (c *Controller) hasHosts(ctx context.Context, r Request) bool {
	doc, problems, err := c.Read(ctx, Request{Files: r.Files, VarFiles: r.VarFiles, Vars: r.Vars}, false)
	return err == nil && !problems.HasErrors() && len(doc.Site.Hosts) > 0
}

// resumeCandidates lists the runs that could be resumed, preferring those of r's site. Runs of other controllers count
// as interrupted; syncJournal later checks whether they are still running.
func resumeCandidates(store *journal.Store, r Request) ([]journal.Info, error) {
	runs, err := store.List()
	runs = slices.DeleteFunc(runs, func(run journal.Info) bool {
		return run.Command == "release" || run.Command == replName || run.Urgent || (r.Lab && !run.Lab)
	})
	runs = slices.DeleteFunc(runs, func(run journal.Info) bool { return !store.InScope(run.ID) })
	for i, run := range runs {
		if run.State == journal.Running && run.Remote != nil {
			runs[i].State = journal.Interrupted
		}
	}
	if ofSite := slices.DeleteFunc(slices.Clone(runs), func(run journal.Info) bool { return !shareFiles(run.Files, r.Files) }); len(ofSite) > 0 {
		return ofSite, err
	}
	return runs, err
}

// chooseRun finds the run that was named; without a name, the one that is unfinished.
func (c *Controller) chooseRun(ctx context.Context, store *journal.Store, word string, req Request) (string, error) {
	if word != "" {
		id, err := store.Find(word)
		return id, RecordError(err)
	}
	runs, err := resumeCandidates(store, req)
	if err != nil {
		return "", err
	}
	unfinished := slices.DeleteFunc(unfinishedRuns(runs), func(r journal.Info) bool { return ReplacedBy(store, r.Meta) != "" })
	if i := slices.IndexFunc(runs, func(r journal.Info) bool { return r.State == journal.Running }); len(unfinished) == 0 && i >= 0 {
		return "", Invalid("there is no run to resume: run %s is still running.\nSee: pxrun runs follow %[1]s%s", runs[i].ID, c.Flags)
	}
	if len(unfinished) == 0 {
		if _, err := store.Find("last"); err != nil {
			return "", Invalid("there is no run to resume: %w", err)
		}
		return "", nothingToResume(runs)
	}
	newest := unfinished[0]
	// The lease would not refuse this resume while a newer run waits for its window, because that run holds none.
	for _, r := range runs {
		sameCluster := r.Cluster != "" && r.Cluster == newest.Cluster && r.Lab == newest.Lab
		if r.State == journal.Running && r.ID > newest.ID && sameCluster {
			return "", Fail(engine.ExitRefused, fmt.Errorf(
				"a newer run of cluster %s is still running: %s\nTo continue the older run anyway: pxrun resume %s%s", r.Cluster, r.ID, newest.ID, c.Flags))
		}
	}
	if len(unfinished) == 1 {
		return newest.ID, nil
	}
	if req.AutoApprove {
		c.View.Warn(fmt.Sprintf("%d runs are unfinished; resuming the newest, %s (%s). See: pxrun runs", len(unfinished), newest.ID, newest.Runbook))
		return newest.ID, nil
	}
	return c.Prompter.ChooseRun(ctx, unfinished)
}

// unfinishedRuns lists the runs to resume, newest first and one per invocation. If a repetition failed before it
// changed anything, the earlier run is listed instead. A run that was repeated successfully is omitted.
func unfinishedRuns(runs []journal.Info) []journal.Info {
	var unfinished, succeeded []journal.Info
	for _, r := range runs {
		same := func(other journal.Info) bool { return sameInvocation(r.Meta, other.Meta) }
		switch i := slices.IndexFunc(unfinished, same); {
		case r.State == journal.Running || endedBeforeFirstTask(r) || rolledBack(r): // nothing to resume
		case r.Ended != nil && isSuccess(r.Ended.Status):
			succeeded = append(succeeded, r)
		case slices.ContainsFunc(succeeded, same): // a newer run has done the work
		case i < 0: // the newest run of this invocation
			unfinished = append(unfinished, r)
		case failedWithoutChange(unfinished[i]) && !failedWithoutChange(r):
			unfinished[i] = r
		}
	}
	return unfinished
}

func failedWithoutChange(r journal.Info) bool {
	return r.Ended != nil && r.Ended.Changes == 0 && r.Ended.Status != event.Cancelled && r.Ended.Status != event.Deferred
}

// sameSite reports whether two runs connected to the same machines in the same way.
func sameSite(a, b journal.Meta) bool {
	return a.Lab == b.Lab && slices.Equal(a.Files, b.Files) && slices.Equal(a.VarFiles, b.VarFiles) && maps.Equal(a.Vars, b.Vars)
}

func sameInvocation(a, b journal.Meta) bool {
	return sameSite(a, b) && a.Runbook == b.Runbook && a.Cluster == b.Cluster && slices.Equal(a.Arguments, b.Arguments) &&
		slices.Equal(a.Limit, b.Limit) && slices.Equal(a.Tags, b.Tags) && slices.Equal(a.SkipTags, b.SkipTags) &&
		slices.Equal(a.Only, b.Only)
}

// endedBeforeFirstTask reports whether a run was refused, was not approved, or could not be planned.
func endedBeforeFirstTask(r journal.Info) bool {
	if r.State != journal.Over || r.Ended == nil {
		return false
	}
	started := r.Ended.Began || r.Waited || r.Ended.Changes != 0
	return !started && !isSuccess(r.Ended.Status) && r.Ended.Status != event.Deferred
}

// nothingToResume returns the error for a resume without a candidate. It lists the newest runs that stopped before
// their first task, which the user may have meant.
func nothingToResume(runs []journal.Info) error {
	const most = 3
	var text strings.Builder
	n, newest := 0, ""
	for _, r := range runs {
		if !endedBeforeFirstTask(r) {
			continue
		}
		if n++; n == 1 {
			newest = r.ID
		}
		if n <= most {
			fmt.Fprintf(&text, "\n  %s  %s  %s  %s", r.ID, r.Created.Local().Format(time.DateTime), r.Runbook, r.Status())
		}
	}
	switch {
	case n == 0 && slices.ContainsFunc(runs, rolledBack):
		return Invalid("there is no run to resume; every run has succeeded, or was rolled back.\nSee: pxrun runs")
	case n == 0 && slices.ContainsFunc(runs, func(r journal.Info) bool { return !hasSucceeded(r.Meta) }):
		return Invalid("there is no run to resume; every run has succeeded, or was replaced by a later run.\nSee: pxrun runs")
	case n == 0:
		return Invalid("there is no run to resume; every run has succeeded.\nSee: pxrun runs")
	case n > most:
		fmt.Fprintf(&text, "\n  and %d more", n-most)
	}
	return Invalid("there is no run to resume: these runs stopped before their first task and changed nothing:%s\n"+
		"Apply again, or specify a run: pxrun resume %s", text.String(), newest)
}

func isSuccess(s event.Status) bool { return s == event.OK || s == event.Changed || s == event.Skipped }
