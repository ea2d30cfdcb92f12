package controller

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
)

// This file turns the arguments of `pxrun release` into the pending undos to run. Each of Selection.Words names a run
// or a host. The chosen undos may belong to several sites, so releaseParts groups them by the site to connect to.

// choosePending returns the selected undos. A host name and --all select only undos of the current site
// (store.InScope), whereas a run ID may belong to any site.
func choosePending(store *journal.Store, pending []event.Pending, selection Selection) []event.Pending {
	if selection.Forget {
		pending = slices.DeleteFunc(slices.Clone(pending), isModuleUndo)
	}
	if selection.All {
		return lists.Filter(pending, func(p event.Pending) bool {
			return store.InScope(p.Run) || slices.Contains(selection.runs(store), p.Run)
		})
	}
	return slices.DeleteFunc(slices.Clone(pending), func(p event.Pending) bool {
		return !slices.ContainsFunc(selection.Words, func(word string) bool {
			id, err := store.Find(word)
			ofRun := err == nil && (id == p.Run || listsDrain(store, id, p))
			return ofRun || (matchesUndo(p, word) && store.InScope(p.Run))
		})
	})
}

// validateWords rejects arguments that name no run, host or pending undo. Otherwise a typo would revert nothing and
// look like a success.
func (selection Selection) validateWords(store *journal.Store, pending []event.Pending, site *inventory.Site) error {
	for _, word := range selection.Words {
		if _, err := store.Find(word); err == nil || slices.ContainsFunc(pending, func(p event.Pending) bool { return matchesUndo(p, word) }) {
			continue
		}
		if site == nil {
			return Invalid("no temporary changes were found for %s, and no run has that ID. If you meant a host, specify the site's files with -i\nSee: pxrun release", word)
		}
		if _, ok := site.Host(word); !ok {
			return Invalid("%s is neither a run nor a host of the site\nSee: pxrun release", word)
		}
	}
	return nil
}

// matchesUndo reports whether a command-line argument names the host or ID of a pending undo.
func matchesUndo(p event.Pending, word string) bool {
	return p.Subject() == word || strings.HasPrefix(p.ID, word+"/")
}

// rejectActiveRuns fails if a chosen undo belongs to a run that is still running.
func rejectActiveRuns(store *journal.Store, chosen []event.Pending) error {
	runs, err := store.List()
	if err != nil {
		return err
	}
	for _, r := range runs {
		runsHere := r.State == journal.Running && (r.Remote == nil || r.Remote.Diverged)
		if runsHere && slices.ContainsFunc(chosen, func(p event.Pending) bool { return p.Run == r.ID }) {
			return Fail(engine.ExitRefused, fmt.Errorf("run %s is still running and will revert its own temporary changes\nSee: pxrun runs", r.ID))
		}
	}
	return nil
}

// listsDrain reports whether the summary of a run lists the drain of an earlier run as left in place.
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

// affectedHosts lists the hosts on which a dead run may hold a lease. For a run ID or --all, these are all hosts of
// the site. Otherwise they are the selected hosts and the nodes of their clusters.
func (selection Selection) affectedHosts(store *journal.Store, site *inventory.Site, chosen []event.Pending) []string {
	words := slices.Clone(selection.Words)
	for _, p := range chosen {
		words = append(words, p.Undo.Host, p.Subject())
	}
	allHosts := selection.All || slices.ContainsFunc(selection.Words, func(word string) bool {
		_, err := store.Find(word)
		return err == nil
	})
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

// releasePart is what is to be reverted on one site.
type releasePart struct {
	site   journal.Meta // only what sameSite compares, and what its runs accept
	chosen []event.Pending
}

// releaseParts sorts what is to be reverted by the site that its run worked on, so that "pxrun release RUN" works in any folder. What was done in
// a lab is never reverted on real hosts, nor the other way round. There are no parts if there is no reason to connect.
func (c *Controller) releaseParts(store *journal.Store, req Request, selection Selection, chosen []event.Pending) ([]releasePart, error) {
	runs, err := store.List()
	if err != nil {
		return nil, err
	}
	pending, err := store.Pending()
	if err != nil {
		return nil, err
	}
	var parts []releasePart
	addToSiteOf := func(r journal.Info, pending ...event.Pending) {
		site := journal.Meta{Lab: r.Lab || req.Lab}
		useRecordedFiles := len(req.Files) == 0 && !slices.ContainsFunc(slices.Concat(r.Files, r.VarFiles), isMissingFile)
		if useRecordedFiles {
			site.Files, site.VarFiles, site.Vars = r.Files, r.VarFiles, r.Vars
		}
		i := slices.IndexFunc(parts, func(p releasePart) bool { return sameSite(p.site, site) })
		if i < 0 {
			i, parts = len(parts), append(parts, releasePart{site: site})
		}
		parts[i].chosen = slices.Concat(pending, parts[i].chosen)
		parts[i].site.Accept = lists.AppendNew(parts[i].site.Accept, r.Accept...)
	}
	byID := map[string]journal.Info{}
	for _, r := range runs {
		byID[r.ID] = r
	}
	for _, p := range slices.Backward(chosen) { // the site with the newest change comes first
		if req.Lab && !byID[p.Run].Lab && !c.Sandboxed {
			return nil, Invalid("run %s changed real hosts, so --lab cannot be used: omit --lab, or specify runs from the lab\nSee: pxrun release", p.Run)
		}
		addToSiteOf(byID[p.Run], p)
	}
	for _, word := range selection.Words { // a run that was killed may have left its lease and its jobs
		id, err := store.Find(word)
		run := byID[id] // the zero value if the word names a host
		if run.OldLab {
			return nil, Invalid("run %s was started in a lab that no longer runs, so there is nothing to revert", id)
		}
		mayShareDrain := slices.ContainsFunc(pending, func(p event.Pending) bool { return isDrain(p) && sameMachines(byID[p.Run].Meta, run.Meta) })
		mayHaveLeftovers := run.State == journal.Interrupted || mayShareDrain
		visitRecordedSite := mayHaveLeftovers && len(run.Files) > 0
		if err == nil && (visitRecordedSite || len(req.Files) > 0) {
			addToSiteOf(run)
		}
	}
	if len(parts) == 0 && len(req.Files) > 0 {
		addToSiteOf(journal.Info{}) // no journal has anything, but a node of the named site may still be drained
	}
	return parts, nil
}

// clusterOfPending is the cluster that temporary changes are in; "" unless there is exactly one.
func clusterOfPending(site *inventory.Site, pending []event.Pending) string {
	cluster := ""
	for i, p := range pending {
		h, _ := site.Host(p.Subject())
		if i > 0 && h.Cluster != cluster {
			return ""
		}
		cluster = h.Cluster
	}
	return cluster
}

func isMissingFile(file string) bool {
	_, err := os.Stat(file)
	return err != nil
}
