package controller

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
)

// This file turns the arguments of `pxrun release` (Selection.RunsAndHosts) into the pending undos to run:
//
//   - A run ID selects the undos of that run, whichever site it belongs to.
//   - A host name selects the undos that concern the host, and --all selects all undos. Both apply only to the runs of
//     the current site (store.InScope).
//   - --forget narrows the selection to the undos of hooks and scripts.

// choosePending returns the selected undos.
func choosePending(store *journal.Store, pending []event.Pending, selection Selection) []event.Pending {
	if selection.Forget {
		pending = slices.DeleteFunc(slices.Clone(pending), isModuleUndo)
	}
	if selection.All {
		return lists.Filter(pending, func(p event.Pending) bool {
			return store.InScope(p.Run) || slices.Contains(selection.runs(store), p.Run)
		})
	}
	return lists.Filter(pending, func(p event.Pending) bool { return selection.namesUndo(store, p) })
}

// namesUndo reports whether an argument names the run or the host of an undo.
func (selection Selection) namesUndo(store *journal.Store, p event.Pending) bool {
	for _, word := range selection.RunsAndHosts {
		id, err := store.Find(word)
		if isRun := err == nil; isRun && (id == p.Run || listsDrain(store, id, p)) {
			return true
		}
		if matchesUndo(p, word) && store.InScope(p.Run) {
			return true
		}
	}
	return false
}

// matchesUndo reports whether a command-line argument names the host or ID of a pending undo.
func matchesUndo(p event.Pending, word string) bool {
	return p.Subject() == word || strings.HasPrefix(p.ID, word+"/")
}

// listsDrain reports whether p is the drain of an earlier run that the summary of run lists as left in place. That happens
// if run found the node already drained. The user who has read that summary expects the run's ID to select the drain.
func listsDrain(store *journal.Store, run string, p event.Pending) bool {
	if !isDrain(p) {
		return false
	}
	record, err := store.Load(run)
	if err != nil || p.Since.After(record.History.Last) {
		return false
	}
	listed := slices.ContainsFunc(record.History.Summary.Left, func(u module.Undo) bool {
		return u.About == p.Subject() && slices.Equal(u.Command.Argv, p.Undo.Command.Argv)
	})
	earlier, err := store.Info(p.Run)
	return listed && err == nil && sameMachines(earlier.Meta, record.Meta)
}

// validateWords rejects arguments that name no run, host or pending undo. Otherwise a typo would revert nothing and
// look like a success. site is nil if no site was loaded.
func (selection Selection) validateWords(store *journal.Store, pending []event.Pending, site *inventory.Site) error {
	for _, word := range selection.RunsAndHosts {
		if _, err := store.Find(word); err == nil || slices.ContainsFunc(pending, func(p event.Pending) bool { return matchesUndo(p, word) }) {
			continue
		}
		if site == nil {
			return Invalid("no temporary changes were found for %s, and no run has that ID. "+
				"If you meant a host, specify the site's files with -i\nSee: pxrun release", word)
		}
		if _, ok := site.Host(word); !ok {
			return Invalid("%s is neither a run nor a host of the site\nSee: pxrun release", word)
		}
	}
	return nil
}

// rejectActiveRuns fails if a chosen undo belongs to a run that is still running.
func rejectActiveRuns(store *journal.Store, chosen []event.Pending) error {
	runs, err := store.List()
	if err != nil {
		return err
	}
	for _, r := range runs {
		// Remote marks a copy of another controller's journal, and Diverged that a local resume has written to that copy.
		runsHere := r.State == journal.Running && (r.Remote == nil || r.Remote.Diverged)
		if runsHere && slices.ContainsFunc(chosen, func(p event.Pending) bool { return p.Run == r.ID }) {
			return Fail(engine.ExitRefused, fmt.Errorf("run %s is still running and will revert its own temporary changes\nSee: pxrun runs", r.ID))
		}
	}
	return nil
}

// affectedHosts lists the hosts on which a dead run may hold a lease. For a run ID or --all, these are all hosts of
// the site. Otherwise they are the selected hosts and the nodes of their clusters.
func (selection Selection) affectedHosts(store *journal.Store, site *inventory.Site, chosen []event.Pending) []string {
	words := slices.Clone(selection.RunsAndHosts)
	for _, p := range chosen {
		words = append(words, p.Undo.Host, p.Subject())
	}
	allHosts := selection.All || len(selection.runs(store)) > 0
	clusters := map[string]bool{}
	for _, h := range site.Hosts {
		if h.Cluster != "" && slices.Contains(words, h.Name) {
			clusters[h.Cluster] = true
		}
	}
	var hosts []string
	for _, h := range site.Hosts {
		if allHosts || clusters[h.Cluster] || slices.Contains(words, h.Name) {
			hosts = append(hosts, h.Name)
		}
	}
	return hosts
}

// runs are the IDs of the runs that the selection names.
func (selection Selection) runs(store *journal.Store) (ids []string) {
	for _, word := range selection.RunsAndHosts {
		if id, err := store.Find(word); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}
