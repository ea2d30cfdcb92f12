package storage

import (
	"context"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// defaultRetention prints the retention in a node's vzdump.conf, if there is one.
var defaultRetention = transport.Command{
	Script:  `sed -nE 's/^maxfiles: */prune-backups: keep-last=/; s/^prune-backups: *//p' /etc/vzdump.conf | tr '\n' ,`,
	Timeout: actTimeout,
}

// declarePruning marks a change of a storage or a backup job as final if it shortens the retention of backups that exist
// on a storage. Backups that cannot be listed count as existing.
func (w *world) declarePruning(ctx context.Context, t module.Target, id string, c *module.Change) error {
	s, there := w.Storage(id)
	if !there || storage.Rejects(s, "backup") || module.SituationOf(t).Comparing {
		return nil
	}
	then := withSettings(*w.Site, forecast.Own(0, *c))
	var fallbacks, guests []string
	for _, node := range w.Actors { // a guest may be on any node when its job runs
		r, err := members.Try(ctx, t, node, defaultRetention)
		if err != nil {
			return err
		}
		fallbacks = lists.AppendNew(fallbacks, string(r.Stdout))
	}
	for _, fallback := range fallbacks {
		for _, g := range w.Guests {
			if storage.ShortensRetention(w.Site, then, id, g, fallback) {
				guests = lists.AppendNew(guests, g.ID)
			}
		}
	}
	if len(guests) == 0 {
		return nil
	}
	if found, err := w.readAges(ctx, t, backupJobArgs{Storage: id}, s); err == nil {
		guests = slices.DeleteFunc(guests, func(guest string) bool {
			number, _ := strconv.Atoi(guest)
			return found.newest[number].Volume == ""
		})
	}
	if len(guests) > 0 {
		c.Risk = module.RiskDestructive
		c.Final = "a shorter retention deletes older backups on storage " + id + " at the next backup of guest " + humanize.Few(guests, 10)
	}
	return nil
}
