package storage

import (
	"context"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

const prune, keepAll = "prune-backups", "keep-all=1"

// defaultRetention prints the retention in a node's vzdump.conf, if there is one.
var defaultRetention = transport.Command{
	Script:  `sed -nE 's/^maxfiles: */prune-backups: keep-last=/; s/^prune-backups: *//p' /etc/vzdump.conf | tr '\n' ,`,
	Timeout: actTimeout,
}

// declarePruning marks a change of a storage or a backup job as final if it shortens the retention of backups that exist
// on a storage. Backups that cannot be listed count as existing, also those on a storage that is not added yet.
func (w *world) declarePruning(ctx context.Context, t module.Target, id string, c *module.Change) error {
	s, there := w.Storage(id)
	now := w.Site
	then := withSettings(*now, forecast.Own(0, *c))
	if added, _ := forecast.Carried[forecast.Storage](*c); !there && added.ID == id {
		s = config.Section{ID: id, Type: added.Options["type"], Values: added.Options}
		then.Storages = append(slices.Clip(then.Storages), s)
		// Until now, this cluster has pruned nothing there.
		now = &storage.Site{Storages: []config.Section{{ID: id, Values: map[string]string{prune: keepAll}}}}
	}
	if id == "" || storage.Rejects(s, "backup") || t.Situation().Comparing {
		return nil
	}
	var fallbacks, guests []string
	for _, node := range w.Actors { // a guest may be on any node when its job runs
		r, err := members.Try(ctx, t, node, defaultRetention)
		if err != nil {
			return err
		}
		fallbacks = lists.AppendNew(fallbacks, string(r.Stdout))
	}
	shortens := func(g pve.Guest) bool {
		return slices.ContainsFunc(fallbacks, func(fallback string) bool { return storage.ShortensRetention(now, then, id, g, fallback) })
	}
	if !there {
		// After a rebuild, the guests come later. Guest 0 stands for them.
		if shortens(pve.Guest{ID: "0"}) || slices.ContainsFunc(w.Guests, shortens) {
			// The run must match the plan's Final and Risk, but it can list the backups, and may find none.
			c.Impact.Permanent = "the loss of any existing backups on storage " + id + " beyond the retention"
		}
		return nil
	}
	for _, g := range w.Guests {
		if shortens(g) && hasBackups(ctx, t, s, g) {
			guests = append(guests, g.ID)
		}
	}
	if len(guests) > 0 {
		c.Risk = module.RiskDestructive
		c.Final = "a shorter retention deletes older backups on storage " + id + " at the next backup of guest " + humanize.Few(guests, 10)
	}
	return nil
}

// hasBackups asks the guest's own node, because each node has its own backups on a local storage.
func hasBackups(ctx context.Context, t module.Target, s config.Section, g pve.Guest) bool {
	if !storage.DefinedOn(s, g.Node) {
		return false
	}
	newest, _ := module.Remember(t, "backups "+s.ID+" "+g.Node, module.UntilWrite, func() (map[int]storage.Backup, error) {
		all, err := members.Read(ctx, t, g.Node, func(ctx context.Context, node string, conn transport.Conn) ([]storage.Backup, error) {
			return storage.ReadBackups(ctx, conn, node, s.ID)
		})
		if err != nil {
			return nil, nil //nolint:nilerr,nilnil // the failure is remembered, so that a hung storage is asked once
		}
		return storage.Newest(all), nil
	})
	id, _ := strconv.Atoi(g.ID) // digits
	return newest == nil || newest[id].Volume != ""
}
