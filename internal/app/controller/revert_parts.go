package controller

import (
	"os"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// siteUndos is what is to be reverted on one site.
type siteUndos struct {
	site   journal.Meta // how to load the site: only Files, VarFiles, Vars, Lab and Accept are set
	chosen []event.Pending
}

// groupUndosBySite lists the sites that `pxrun release` must connect to, each with its share of the chosen undos. The sites
// come from the journals, so that `pxrun release RUN` works in any folder. They are:
//
//  1. the site of each chosen undo, starting with the newest change;
//  2. the site of each run that the user has named, if that run may have left something besides its undos;
//  3. failing both, the site on the command line, where a node may be drained although no journal says so.
//
// A lab and the real hosts count as different sites, so a change in one is never reverted in the other.
func (c *Controller) groupUndosBySite(
	store *journal.Store, req Request, selection Selection, chosen []event.Pending,
) ([]siteUndos, error) {
	runs, err := store.List()
	if err != nil {
		return nil, err
	}
	pending, err := store.Pending()
	if err != nil {
		return nil, err
	}
	var parts []siteUndos
	byID := map[string]journal.Info{}
	for _, r := range runs {
		byID[r.ID] = r
	}
	for _, p := range slices.Backward(chosen) {
		if req.Lab && !byID[p.Run].Lab && !c.InTest {
			return nil, Invalid("run %s changed real hosts, so --lab cannot be used: "+
				"omit --lab, or specify runs from the lab\nSee: pxrun release", p.Run)
		}
		parts = addSiteUndos(parts, req, byID[p.Run], p)
	}
	siteGiven := len(req.Files) > 0
	for _, id := range selection.runs(store) {
		run := byID[id]
		if run.OldLab {
			return nil, Invalid("run %s was started in a lab that no longer runs, so there is nothing to revert", id)
		}
		siteRecorded := len(run.Files) > 0
		if siteGiven || (siteRecorded && mayHaveLeftMore(run, pending, byID)) {
			parts = addSiteUndos(parts, req, run)
		}
	}
	if len(parts) == 0 && siteGiven {
		parts = addSiteUndos(parts, req, journal.Info{})
	}
	return parts, nil
}

// mayHaveLeftMore reports whether a run may have left something for which it has no undo: its lease and its jobs if it
// was killed, or a drained node whose undo is in the journal of another run.
func mayHaveLeftMore(run journal.Info, pending []event.Pending, runsByID map[string]journal.Info) bool {
	drainsSameMachines := func(p event.Pending) bool { return isDrain(p) && sameMachines(runsByID[p.Run].Meta, run.Meta) }
	return run.State == journal.Interrupted || slices.ContainsFunc(pending, drainsSameMachines)
}

// addSiteUndos finds or adds the entry for a run's site. It prepends undos, because the caller goes from the newest change to
// the oldest. The run's recorded files are used only if they still exist and the command line names none.
func addSiteUndos(parts []siteUndos, req Request, run journal.Info, undos ...event.Pending) []siteUndos {
	site := journal.Meta{Lab: run.Lab || req.Lab}
	if len(req.Files) == 0 && !slices.ContainsFunc(slices.Concat(run.Files, run.VarFiles), isMissingFile) {
		site.Files, site.VarFiles, site.Vars = run.Files, run.VarFiles, run.Vars
	}
	i := slices.IndexFunc(parts, func(p siteUndos) bool { return sameSite(p.site, site) })
	if i < 0 {
		i = len(parts)
		parts = append(parts, siteUndos{site: site})
	}
	parts[i].chosen = slices.Concat(undos, parts[i].chosen)
	parts[i].site.Accept = lists.AppendNew(parts[i].site.Accept, run.Accept...)
	return parts
}

func isMissingFile(file string) bool {
	_, err := os.Stat(file)
	return err != nil
}
