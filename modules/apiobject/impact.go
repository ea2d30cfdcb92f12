package apiobject

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/object"
	hamodules "github.com/pxrun/pxrun/modules/ha"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/pxrun/pxrun/modules/mapping"
	"github.com/pxrun/pxrun/modules/storage"
)

var (
	haPath    = lazy.Compile(`/cluster/ha/(resources|rules|groups)/([^/]+)$`)
	guestPath = lazy.Compile(`^/nodes/[^/]+/(?:qemu|lxc)/(\d+)/config$`)
	// dataPath matches Ceph's pools, file systems and OSDs, volumes and backups, local pools, and snapshots.
	dataPath = lazy.Compile(`^/nodes/[^/]+/(ceph|storage|disks|(qemu|lxc)/\d+/snapshot)/`)
)

// haTimeout is how long the HA manager may be idle while a move is due.
const haTimeout = 5 * time.Minute

// noteImpact adds to a change what it makes Proxmox VE stop, unplug, move or destroy.
func noteImpact(ctx context.Context, s *reconcile.Session, a args, c *module.Change) error {
	fields, _ := forecast.Carried[forecast.Fields](*c)
	switch parent := path.Dir(a.Path); {
	case parent == "/storage" && c.Action == module.Create:
		added := *c // a copy, so that later tasks do not rely on options that the plan has not validated
		added.Intent = forecast.Storage{ID: path.Base(a.Path), Options: fields}
		err := storage.CheckChange(ctx, s.Target, nil, &added)
		c.Impact = added.Impact
		return err
	case parent == "/storage":
		forecast.Add(c, forecast.Storage{ID: path.Base(a.Path), Options: fields})
		return storage.CheckChange(ctx, s.Target, a.AllowInUse, c)
	case parent == "/cluster/backup":
		forecast.Add(c, forecast.Object{Kind: "backup_job", Key: path.Base(a.Path)})
		return storage.CheckChange(ctx, s.Target, nil, c)
	}
	ofGuest := guestPath.FindStringSubmatch(a.Path)
	if ofGuest == nil && !haPath.MatchString(a.Path) && a.Path != "/cluster/options" {
		return nil
	}
	have, err := s.Find(ctx, kindOf(a).Collection, a.Path)
	if err != nil {
		return err
	}
	set, _ := forecast.Carried[object.Values](*c)
	switch {
	case a.Path == "/cluster/options":
		return moves.NoteRebalancing(ctx, s.Target, have["crs"], set["crs"], c)
	case ofGuest == nil:
		return noteHA(ctx, s.Target, a, have, c)
	}
	id, _ := strconv.Atoi(ofGuest[1]) // digits
	d, err := guest.ReadDetail(ctx, s.Node, s.Conn, id)
	if err != nil {
		return err
	}
	if d.Running() {
		config := guestconf.Config{Kind: d.Kind, File: guest.File{Current: d.Current}}
		guestconf.NoteInterruptions(c, d.Guest, config, set, a.Remove)
	}
	site, _, err := guest.ReadWhole(ctx, s.Node, s.Conn, id)
	if err != nil {
		return err
	}
	listed, _ := site.Guest(id) // with its replication jobs
	guestconf.NoteLosses(c, listed, site.Storages, set, a.Remove)
	return nil
}

// lostWith is what the deletion of an object destroys.
func lostWith(apiPath string) string {
	switch {
	case dataPath.MatchString(apiPath):
		return "all its data"
	case strings.HasPrefix(apiPath, "/cluster/replication/"):
		return "its replicas"
	}
	return "its settings"
}

// checkStep gives the change of an object the checks that are specific to its kind.
func checkStep(ctx context.Context, s *reconcile.Session, a args, step reconcile.Step) error {
	if name, ok := strings.CutPrefix(a.Path, "/cluster/mapping/"); ok {
		return mapping.CheckUsers(ctx, s, strings.Replace(name, "dir/", "directory/", 1), a.AllowInUse, step)
	}
	return checkSyncJob(ctx, s, a, step)
}

func noteHA(ctx context.Context, t module.Target, a args, have object.Values, c *module.Change) error {
	before, err := moves.ReadHA(ctx, t, c.Host)
	if err != nil {
		return err
	}
	for p := range forecast.Of(t).All() {
		if p.Does(forecast.CallsAPI) && p.Action != module.Update {
			before = edited(before, p, nil, nil)
		}
	}
	own, _ := forecast.Own(0, *c).First()
	after := edited(before, own, have, a.Remove)
	for _, r := range after.Resources {
		was, _ := before.Resource(r.SID)
		if g, there := before.Guest(r.SID); there && r.State != was.State && r.State != "ignored" {
			if err := refuseState(ctx, t, guest.Named(g), r.Stops() && !was.Stops(), c); err != nil {
				return err
			}
		}
	}
	edit := moves.Edit{Before: before, After: after, Nodes: before.KnownNodes(t.Cluster().Nodes), Timeout: haTimeout}
	if err := hamodules.CheckRecovery(ctx, t, edit, c); err != nil {
		return err
	}
	return edit.Foresee(ctx, t, c)
}

// refuseState refuses to have the HA manager stop a guest that runs, or take a guest from a node that is down.
func refuseState(ctx context.Context, t module.Target, g guest.Guest, stops bool, c *module.Change) error {
	site, err := moves.Again(ctx, t, c.Host, g.Node)
	if err != nil {
		return err
	}
	if !site.Online(g.Node) {
		return &module.Refusal{
			Gate: c.Summary, Saw: "the guest's node is down, so HA may recover the guest from an old replica", Want: "no loss of data",
			Fix: "use an ha_resource task, which checks the guest's replicas",
		}
	}
	if running, known := site.Runs(g); !stops || known && !running {
		return nil
	}
	return &module.Refusal{
		Gate: c.Summary, Saw: fmt.Sprintf("the HA manager would stop %s, and the HA manager powers a VM off after a minute", g),
		Want: "a shutdown that the task waits for", Fix: "use an ha_resource task, with force = true if the guest may be powered off",
	}
}

// edited is the HA state after a change of an object. have are the object's fields before it.
func edited(s *ha.State, c forecast.Change, have object.Values, remove []string) *ha.State {
	m := haPath.FindStringSubmatch(c.Path().API)
	if m == nil {
		return s
	}
	if c.Action == module.Delete {
		return s.With(m[1], m[2], nil)
	}
	fields, _ := forecast.Value[forecast.Fields](c)
	values := fields.Over(have)
	maps.DeleteFunc(values, func(field, _ string) bool { return slices.Contains(remove, field) })
	return s.With(m[1], m[2], values)
}
