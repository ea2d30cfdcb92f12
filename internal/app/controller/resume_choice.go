package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// This file decides which run `pxrun resume` continues. A parameter named word is the command's argument: a run ID, a
// part of one, "last", or "". Without an argument, the only unfinished run is chosen. Among several, the user chooses,
// or --auto-approve takes the newest.

// fetchAndChooseRun selects the run to resume. Unless word names a local run, it first fetches the records from the site's
// nodes.
func (c *Controller) fetchAndChooseRun(ctx context.Context, store *journal.Store, word string, r Request) (string, error) {
	if run, known := namedRun(store, word); known {
		return run.ID, nil
	}
	runs, err := resumeCandidates(store, r)
	if err != nil {
		return "", err
	}
	fetch := r // the request with which the records are fetched
	if unfinished := unfinishedRuns(runs); len(unfinished) > 0 && (word == "" || word == "last") {
		// The newest unfinished run is the likely choice, so connect as it did. That supplies its variables, and keeps a run
		// of a lab away from real hosts.
		if likely := unfinished[0]; c.refersToSiteOf(ctx, r, likely) {
			fetch = r.withRecordedRun(likely.Meta)
			fetch.Cluster = r.Cluster // other clusters may have unfinished runs too
			c.expectKeyLogins(store, likely.ID)
		}
	}
	// FetchRuns needs the site's files to reach the nodes. A timer without --inventory runs in the site's folder; a person may not.
	if len(fetch.Files) == 0 && r.Schedule != "" {
		fetch.Files = r.Paths()
	}
	if _, err := c.FetchRuns(ctx, fetch, word); err != nil { // copies the records into the folder that store reads
		return "", err
	}
	return c.chooseRun(ctx, store, word, r)
}

// refersToSiteOf reports whether r names the site of a run, or only files that can be additions to that site.
func (c *Controller) refersToSiteOf(ctx context.Context, r Request, run journal.Info) bool {
	return shareFiles(run.Files, r.Files) || (len(r.Files) > 0 && !c.hasHosts(ctx, r))
}

// hasHosts reports whether the files of r are a site by themselves.
func (c *Controller) hasHosts(ctx context.Context, r Request) bool {
	doc, problems, err := c.Read(ctx, Request{Files: r.Files, VarFiles: r.VarFiles, Vars: r.Vars}, WithoutSecrets)
	return err == nil && !problems.HasErrors() && len(doc.Site.Hosts) > 0
}

// resumeCandidates lists the runs that could be resumed, preferring those of r's site. Runs of other controllers count
// as interrupted; syncJournal later checks whether they are still running.
func resumeCandidates(store *journal.Store, r Request) ([]journal.Info, error) {
	runs, err := store.List()
	runs = slices.DeleteFunc(runs, func(run journal.Info) bool {
		neverResumed := run.Command == "release" || run.Command == replName
		resumedOnlyByID := run.Urgent // an emergency shutdown
		outsideRequestedLab := r.Lab && !run.Lab
		if neverResumed || resumedOnlyByID || outsideRequestedLab {
			return true
		}
		return !store.InScope(run.ID) // the run belongs to another site
	})
	for i, run := range runs {
		if ofOtherController := run.Remote != nil; ofOtherController && run.State == journal.Running {
			runs[i].State = journal.Interrupted
		}
	}
	if ofSite := lists.Filter(runs, func(run journal.Info) bool { return shareFiles(run.Files, r.Files) }); len(ofSite) > 0 {
		return ofSite, err
	}
	return runs, err
}

// chooseRun finds the run that was named; without a name, the one that is unfinished.
func (c *Controller) chooseRun(ctx context.Context, store *journal.Store, word string, req Request) (string, error) {
	if word != "" {
		id, err := store.Find(word)
		return id, WithJournalExitCode(err)
	}
	runs, err := resumeCandidates(store, req)
	if err != nil {
		return "", err
	}
	if current := lists.Filter(runs, func(r journal.Info) bool { return !c.inStoppedLab(r.Meta) }); len(current) > 0 {
		runs = current
	}
	unfinished := slices.DeleteFunc(unfinishedRuns(runs), func(r journal.Info) bool { return ReplacedBy(store, r.Meta) != "" })
	if len(unfinished) == 0 {
		return "", c.explainNoUnfinishedRun(store, runs)
	}
	newest := unfinished[0]
	if err := c.refuseBesideNewerRun(newest, runs); err != nil {
		return "", err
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

// refuseBesideNewerRun fails if a newer run on the chosen run's cluster is still running. The lease does not cover this
// case, because a run that waits for its window holds none.
func (c *Controller) refuseBesideNewerRun(chosen journal.Info, runs []journal.Info) error {
	for _, r := range runs {
		sameCluster := r.Cluster != "" && r.Cluster == chosen.Cluster && r.Lab == chosen.Lab
		if r.State == journal.Running && r.ID > chosen.ID && sameCluster {
			return Fail(engine.ExitRefused, fmt.Errorf(
				"a newer run of cluster %s is still running: %s\nTo continue the older run anyway: pxrun resume %s%s",
				r.Cluster, r.ID, chosen.ID, c.Flags))
		}
	}
	return nil
}
