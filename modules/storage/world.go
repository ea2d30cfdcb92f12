package storage

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// probes lists the reads of this family: the nodes, and the site from the first of them.
func probes(t module.Target) []module.Probe {
	return members.ProbesWith(t, storage.Probe())
}

// world is what the modules of this family decide on.
type world struct {
	replications []replicationArgs // the runbook's; only lookAtJobs lists them

	*members.View
	*storage.Site
	// coming are names of storages that earlier tasks of the plan are going to make.
	coming []string
	// forecast is why the change of a storage is a forecast; "" if it is none.
	forecast string
	// earlier is what earlier tasks do to guests. Site has the guests, drives and pools as they leave them.
	earlier members.Guests
}

func newWorld(t module.Target, view *members.View, site *storage.Site) *world {
	w := &world{View: view, Site: site, earlier: members.ForeseeGuests(t)}
	if site != nil && len(w.earlier.Added)+len(w.earlier.Removed) > 0 {
		w.Site = withGuests(*site, w.earlier)
	}
	for c, s := range forecast.Each[forecast.Storage](forecast.Of(t)) {
		if c.Action == module.Create {
			w.coming = append(w.coming, s.ID)
		}
	}
	if site != nil {
		w.Site = withSettings(*w.Site, forecast.Of(t))
	}
	return w
}

// withSettings is a copy of a site, in which earlier tasks have changed or removed its storages and backup jobs.
func withSettings(site storage.Site, earlier forecast.Earlier) *storage.Site {
	for _, pool := range forecast.Each[forecast.Pool](earlier) {
		site.Pools = withPool(site.Pools, pool)
	}
	for c := range earlier.All() {
		if s, ok := forecast.Value[forecast.Storage](c); ok {
			if c.Action == module.Delete {
				old, _ := site.Storage(s.ID)
				_, file := storage.KeyFile(old.Type, s.ID)
				site.Keys = maps.Clone(site.Keys)
				delete(site.Keys, file)
			}
			site.Storages = forecast.Edited(site.Storages, s.ID, c.Action, s.Options)
		} else if job, _ := forecast.Value[forecast.Object](c); job.Kind == backupJobKind {
			fields, _ := forecast.Value[forecast.Fields](c) // a removal has none
			if c.Action == module.Create {
				site.Backups = append(slices.Clip(site.Backups), config.Section{Type: "vzdump", ID: job.Key})
			}
			site.Backups = forecast.Edited(site.Backups, job.Key, c.Action, fields)
		}
	}
	return &site
}

// withPool is a copy of the pools, in which guests have moved to one of them.
func withPool(pools map[string][]int, p forecast.Pool) map[string][]int {
	then := map[string][]int{}
	for name, ids := range pools {
		if name != p.Name || p.KeepsOthers {
			then[name] = lists.Without(ids, p.Guests...)
		}
	}
	then[p.Name] = append(then[p.Name], p.Guests...)
	return then
}

// withGuests is a copy of a site, in which earlier tasks have created and destroyed their guests.
func withGuests(site storage.Site, earlier members.Guests) *storage.Site {
	site.Guests = slices.DeleteFunc(slices.Clone(site.Guests), func(g pve.Guest) bool {
		id, _ := strconv.Atoi(g.ID) // no guest has the ID 0
		return earlier.Gone(id)
	})
	site.Drives = slices.DeleteFunc(slices.Clone(site.Drives), func(r storage.Reference) bool { return earlier.Gone(r.Guest) })
	site.Jobs = slices.DeleteFunc(slices.Clone(site.Jobs), func(j storage.Job) bool { return earlier.Gone(j.Guest) })
	pools := map[string][]int{}
	for name, ids := range site.Pools {
		pools[name] = slices.DeleteFunc(slices.Clone(ids), earlier.Gone)
	}
	for _, id := range slices.Sorted(maps.Keys(earlier.Added)) {
		g := earlier.Added[id]
		site.Guests = append(site.Guests, pve.Guest{ID: strconv.Itoa(id), Node: g.Node, Type: g.Kind.API()})
		if g.Pool != "" {
			pools[g.Pool] = append(pools[g.Pool], id)
		}
		for _, v := range g.Volumes {
			if v.Storage != "" {
				site.Drives = append(site.Drives, storage.Reference{
					Guest: id, Node: g.Node, Key: v.Key, Volume: cmp.Or(v.File, v.Storage+":"), Replicate: v.Replicate && !v.CDROM,
				})
			}
		}
	}
	site.Pools = pools
	return &site
}

// guest finds a guest by its ID.
func (w *world) guest(id int) (pve.Guest, bool) {
	return lists.Find(w.Guests, func(g pve.Guest) bool { return g.ID == strconv.Itoa(id) })
}

// look reads the world from the first node that may be acted on and whose /etc/pve answers.
func look(ctx context.Context, t module.Target, gate string) (*world, error) {
	return lookFrom(ctx, t, gate, "")
}

// lookFrom is look that asks the node of a write first: what was fetched ahead from the others is older than the write.
func lookFrom(ctx context.Context, t module.Target, gate, writer string) (*world, error) {
	view, err := members.Look(ctx, t, gate)
	if err != nil {
		return nil, err
	}
	var failed []string
	hosts := slices.Clone(view.Actors)
	if at := slices.Index(hosts, writer); at > 0 {
		hosts[0], hosts[at] = hosts[at], hosts[0]
	}
	for _, host := range hosts {
		site, err := members.Read(ctx, t, host, readSite)
		if err == nil {
			return newWorld(t, view, site), nil
		}
		failed = append(failed, err.Error())
	}
	return nil, module.Refusals{{
		Gate: gate, Saw: strings.Join(failed, "; "), Want: "a quorate node whose /etc/pve responds", Look: "timeout 5 cat /etc/pve/storage.cfg",
	}}
}

// recentWorld is look for kinds of objects, whose tasks share what they read.
func recentWorld(ctx context.Context, s *reconcile.Session) (*world, error) {
	view, err := members.Recent(ctx, s.Target, "task "+s.Target.Task())
	if err != nil {
		return nil, err
	}
	site, err := recentSite(ctx, s)
	return newWorld(s.Target, view, site), err
}

func recentSite(ctx context.Context, s *reconcile.Session) (*storage.Site, error) {
	return module.Remember(s.Target, s.Node+" storages", module.UntilWrite, func() (*storage.Site, error) {
		return readSite(ctx, s.Node, s.Conn)
	})
}

func readSite(ctx context.Context, host string, conn transport.Conn) (*storage.Site, error) {
	site, err := storage.Read(ctx, host, conn)
	if err != nil {
		return nil, err
	}
	if why := site.Missing("storages", "replication", "jobs", "guests", "drives", "users"); why != "" {
		return nil, fmt.Errorf("%s: %s", host, why)
	}
	return site, nil
}
