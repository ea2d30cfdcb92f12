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
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// This file decides which run `pxrun resume` continues. A parameter named word is the command's argument: a run ID, a
// part of one, "last", or "". Without an argument, the only unfinished run is chosen. Among several, the user chooses,
// or --auto-approve takes the newest.
//
// Users often apply a runbook again instead of resuming. A later run that has succeeded with the same inputs, tasks and hosts
// replaces the failed one, whose resume would only repeat old work. mayReplace checks the metadata, and only then are the
// journals loaded for coversWork.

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
	if unfinished := unfinishedRuns(runs); len(unfinished) > 0 && r.withoutRunID {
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
		if hasSucceeded(r.Meta) || r.Ended != nil && r.Ended.TasksDone {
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
				"To continue it instead: pxrun resume %s%s", run.Runbook, run.ID, s.c.Flags+run.AdvisedPlace().Flags(true)))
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
	return !started && !summary.Succeeded(r.Ended.Status) && r.Ended.Status != event.Deferred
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

func hasSucceeded(m journal.Meta) bool { return m.Ended != nil && summary.Succeeded(m.Ended.Status) }

// ReplacedBy returns the ID of a later, successful run that has done the work of an unfinished run; "" if there is none.
func ReplacedBy(store *journal.Store, run journal.Meta) string {
	return findLaterRun(store, run, coversWork)
}

// FollowedBy is ReplacedBy for a later run with any inputs. Only the user knows whether those have selected other work, or newer
// values that a resume would overwrite. So such an unfinished run is resumed only in a terminal, by its ID.
func FollowedBy(store *journal.Store, run journal.Meta) string {
	return findLaterRun(store, run, coversHosts)
}

func findLaterRun(store *journal.Store, run journal.Meta, covers func(later, old *journal.Record) bool) string {
	ids, err := store.IDs()
	if err != nil || hasSucceeded(run) {
		return ""
	}
	var old *journal.Record
	for _, id := range lists.Filter(ids, func(id string) bool { return id > run.ID }) {
		info, err := store.Info(id)
		if err != nil || !mayReplace(info.Meta, run) {
			continue
		}
		if old == nil {
			if old, err = store.Load(run.ID); err != nil {
				return "" // a resume reports the unreadable journal
			}
		}
		if later, err := store.Load(id); err == nil && covers(later, old) {
			return id
		}
	}
	return ""
}

func (c *Controller) refuseReplaced(store *journal.Store, run journal.Meta, r Request) error {
	if later := ReplacedBy(store, run); later != "" {
		return Invalid("run %s cannot be resumed: the later run %s of %s has succeeded on the same hosts.\n"+
			"To repeat the work, start a new run. To list the remaining temporary changes: pxrun release%s", run.ID, later, run.Runbook, c.Flags)
	}
	if later := FollowedBy(store, run); later != "" && r.withoutRunID {
		return Invalid("run %s is unfinished, but a resume may overwrite what the later run %s has done with other inputs.\n"+
			"To resume it anyway: pxrun resume %[1]s%[3]s", run.ID, later, c.Flags)
	}
	return nil
}

// mayReplace reports whether later is a successful run of the same runbook that selected at least the tasks of old.
func mayReplace(later, old journal.Meta) bool {
	if !hasSucceeded(later) || !later.Created.After(old.Created) || !sameProgram(later, old) {
		return false
	}
	return selectsAll(later.Tags, old.Tags) && selectsAll(later.Only, old.Only) && containsAll(old.SkipTags, later.SkipTags)
}

// sameProgram reports whether the later run a used the same runbook or script of the same site as the old run b.
func sameProgram(a, b journal.Meta) bool {
	if a.Command != b.Command || a.Runbook != b.Runbook || !sameMachines(a, b) {
		return false
	}
	scriptA, scriptB := a.Extra[extraScript], b.Extra[extraScript]
	if scriptA != scriptB && scriptA != "" && scriptB != "" { // a record from the nodes may lack the path
		return false
	}
	sameFiles := includesSiteFiles(a.Files, b.Files) || includesSiteFiles(b.Files, a.Files)
	// a needs all variable files of b, because such a file may give the same host names other addresses.
	return sameFiles && containsAll(a.VarFiles, b.VarFiles)
}

// includesSiteFiles reports whether each file of part is in all, by itself or through its folder.
func includesSiteFiles(all, part []string) bool {
	for _, file := range part {
		if !shareFiles(all, []string{file}) {
			return false
		}
	}
	return true
}

// selectsAll reports whether a selection includes another one. An empty selection means everything.
func selectsAll(later, old []string) bool {
	return len(later) == 0 || (len(old) > 0 && containsAll(later, old))
}

func containsAll(all, part []string) bool { return len(except(part, all)) == 0 }

func except(all, unwanted []string) []string {
	sorted := slices.Sorted(slices.Values(unwanted))
	return lists.Filter(all, func(item string) bool {
		_, found := slices.BinarySearch(sorted, item)
		return !found
	})
}

// coversWork reports whether a later run of the same runbook did all the work of an old, unfinished run, so that the old
// run need not be resumed.
// Other inputs may select other work, such as another service. Only in an upgrade, a node's latest one counts in any case.
func coversWork(later, old *journal.Record) bool {
	sameInputs := maps.Equal(inputsOfRun(old.Meta), inputsOfRun(later.Meta)) && containsAll(old.VarFiles, later.VarFiles)
	return coversHosts(later, old) && (sameInputs || old.Runbook == rollbacks.UpgradeRunbook)
}

// coversHosts reports whether a later run has ended after the old run's last event, and has had all of its hosts.
func coversHosts(later, old *journal.Record) bool {
	return later.Ended != nil && !later.Ended.At.Before(old.History.Last) && containsAll(hostsOfRun(later), hostsOfRun(old))
}

// hostsOfRun lists the hosts that a run was started for or that its tasks have read (Looked). It omits those that were
// skipped, because of --limit or because they were off.
func hostsOfRun(run *journal.Record) []string {
	hosts := slices.Concat(run.History.Hosts, run.History.Looked)
	if len(run.Limit) > 0 {
		hosts = lists.Common(hosts, run.Limit)
	}
	return except(hosts, lists.Map(run.History.Summary.Offline, func(n offline.Skipped) string { return n.Node }))
}

// inputsOfRun returns the variables and arguments of the command line, by name. An argument without "=" is both key and value.
func inputsOfRun(m journal.Meta) map[string]string {
	inputs := map[string]string{}
	for name, value := range m.Vars {
		inputs[flagVar+name] = value
	}
	for _, argument := range m.Arguments {
		name, value, named := strings.Cut(argument, "=")
		if !named {
			value = argument
		}
		inputs[strings.TrimSpace(name)] = value
	}
	return inputs
}
