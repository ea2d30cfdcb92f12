package storage

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// CheckChange checks what any module's change of a storage, a backup job or the members of a pool does to guests
// and their backups. allowed is the task's argument allow_in_use.
func CheckChange(ctx context.Context, t module.Target, allowed []string, c *module.Change) error {
	s, err := reconcile.Open(ctx, t, c.Summary)
	if err != nil {
		return err
	}
	w, err := recentWorld(ctx, s)
	if err != nil {
		return err
	}
	edit, _ := forecast.Carried[forecast.Storage](*c)
	if have, there := w.Storage(edit.ID); there {
		if err := w.checkUsers(ctx, t, storageArgs{ID: edit.ID, AllowInUse: allowed}, have, differencesOf(c.Action, edit.Options)); err != nil {
			return err
		}
	}
	then := withSettings(*w.Site, forecast.Own(0, *c))
	if guests := lists.Without(backedUp(w.Site, ""), backedUp(then, "")...); len(guests) > 0 {
		c.Impact.Off = "the backups of guest " + strings.Join(lists.Map(guests, strconv.Itoa), ", ")
	}
	if guests := lists.Without(backedUp(then, "stop"), backedUp(w.Site, "stop")...); len(guests) > 0 {
		c.Impact.Outages = append(c.Impact.Outages, "Each backup will stop and restart guest "+strings.Join(lists.Map(guests, strconv.Itoa), ", ")+".")
	}
	// A plan cannot list the backups on a storage that it adds itself, and must still be applicable.
	approved := t.Situation().Approved
	if t.Performing() && len(approved) > 0 && approved[0].Final == "" {
		return nil
	}
	affected := []string{edit.ID}
	for _, job := range slices.Concat(w.Backups, then.Backups) {
		affected = lists.AppendNew(affected, job.Values["storage"])
	}
	for _, id := range affected {
		if err := w.declarePruning(ctx, t, id, c); err != nil {
			return err
		}
	}
	return nil
}

// differencesOf returns what a change does to a storage. The users of a removed storage lose it as if it were disabled.
func differencesOf(action module.Action, options forecast.Fields) (diffs []storage.Difference) {
	if action == module.Delete {
		options = forecast.Fields{"disable": "1"}
	}
	for option, value := range options {
		diffs = append(diffs, storage.Difference{Option: option, Want: value})
	}
	return diffs
}

// backedUp lists the guests of the enabled backup jobs that have a mode; "" stands for any.
func backedUp(site *storage.Site, mode string) (guests []int) {
	for _, job := range site.Backups {
		if job.Values["enabled"] != "0" && (mode == "" || job.Values["mode"] == mode) {
			guests = lists.SortedSet(guests, storage.Covered(job, site.Guests, site.Pools))
		}
	}
	return guests
}
