package controller

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
)

// This file is the entry point of `pxrun release`. A failed run can leave temporary changes in place, such as a drained
// node or Ceph's noout flag. Its journal has a pending undo (event.Pending) for each of them.
//
// Revert chooses the undos that the user has asked for, groups them by site, and has revertOnSite run each group. A node
// that then stays drained because its journal is lost is an orphan. It is returned to service from its drain record.

// Selection says which temporary changes to revert.
type Selection struct {
	RunsAndHosts []string // the command's arguments: run IDs and host names
	All          bool
	// Unfinished are the hosts that may return to service in the middle of an installation.
	Unfinished []string
	// Forget discards the pending undos of hooks and scripts without running them.
	Forget bool
}

// Revert undoes temporary changes that runs left behind. Without files in r it connects as those runs did.
func (c *Controller) Revert(ctx context.Context, r Request, selection Selection) error {
	store, err := c.loadStoreForRevert(ctx, r, selection)
	if err != nil {
		return err
	}
	pending, err := store.Pending()
	if err != nil {
		return err
	}
	if i := slices.Index(selection.RunsAndHosts, "last"); i >= 0 { // resolve it now: the release itself becomes the last run
		if id, err := store.Find("last"); err == nil {
			selection.RunsAndHosts = slices.Replace(slices.Clone(selection.RunsAndHosts), i, i+1, id)
		}
	}
	chosen := choosePending(store, pending, selection)
	if err := rejectActiveRuns(store, chosen); err != nil {
		return err
	}
	groups, err := c.groupUndosBySite(store, r, selection, chosen)
	if err != nil {
		return err
	}
	if len(groups) == 0 { // there is no site to connect to
		if err := selection.validateWords(store, store.PendingInScope(pending), nil); err != nil {
			return err
		}
		c.nothingLeft(selection)
		return nil
	}
	for _, group := range groups {
		if ctx.Err() != nil {
			break
		}
		siteRequest := r.withRecordedSite(group.site)
		// Only the group's undos run. The list of all pending undos serves to detect mistyped arguments.
		orphans, failed := c.revertOnSite(ctx, store, siteRequest, selection, pending, group.chosen)
		err = errors.Join(err, failed)
		for _, orphan := range orphans {
			err = errors.Join(err, c.releaseOrphan(ctx, siteRequest, orphan))
		}
	}
	return cmp.Or(err, context.Cause(ctx))
}

// loadStoreForRevert returns the store, updated with the records of r's site. If the selected changes are in a lab, it
// reads only the lab.
func (c *Controller) loadStoreForRevert(ctx context.Context, r Request, selection Selection) (*journal.Store, error) {
	store, err := c.SiteStore(ctx, r)
	if err != nil {
		return nil, err
	}
	pending, err := store.Pending()
	if err != nil {
		return nil, err
	}
	runs := runsOf(choosePending(c.ScopeUndos(store, r), pending, selection))
	c.expectKeyLogins(store, runs...) // a booting node may refuse SSH keys, which must not cause a password prompt
	for _, word := range slices.Concat(selection.RunsAndHosts, runs) {
		r.Lab = r.Lab || isLabRun(store, word)
	}
	const anyRun = ""
	if store, err = c.FetchRuns(ctx, r, anyRun); err != nil {
		return nil, err
	}
	return c.ScopeUndos(store, r), nil
}

// isModuleUndo reports whether a module has registered the undo. Only the undos of hooks and scripts have an Origin.
func isModuleUndo(p event.Pending) bool { return p.Undo.Origin == nil }

// subjectsOf lists the hosts that the temporary changes concern.
func subjectsOf(pending []event.Pending) (hosts []string) {
	for _, p := range pending {
		hosts = lists.AppendNew(hosts, p.Subject())
	}
	return hosts
}

func runsOf(pending []event.Pending) (runs []string) {
	for _, p := range pending {
		runs = lists.AppendNew(runs, p.Run)
	}
	return runs
}

func nodesOf(site *inventory.Site) (names []string) {
	for _, h := range site.Hosts {
		if h.Node != nil {
			names = append(names, h.Name)
		}
	}
	return names
}

func (c *Controller) nothingLeft(selection Selection) {
	if selection.Forget {
		c.View.Info("Nothing to forget: no hook or script has a matching pending undo.")
		return
	}
	if selection.All {
		c.View.Info("Nothing is left in place.")
		return
	}
	c.View.Info("Nothing is left in place for " + strings.Join(selection.RunsAndHosts, ", ") + ".")
}
