package apiobject

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

var (
	haPath    = lazy.Compile(`/cluster/ha/(resources|rules|groups)/([^/]+)$`)
	guestPath = lazy.Compile(`^/nodes/[^/]+/(?:qemu|lxc)/(\d+)/config$`)
)

// haTimeout is how long the HA manager may be idle while a move is due.
const haTimeout = 5 * time.Minute

// noteImpact adds to a change what it makes Proxmox VE stop, unplug or move.
func noteImpact(ctx context.Context, s *reconcile.Session, a args, c *module.Change) error {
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
	if err == nil && d.Running() {
		config := guestconf.Config{Kind: d.Kind, File: guest.File{Current: d.Current}}
		guestconf.NoteInterruptions(c, d.Guest, config, set, a.Remove)
	}
	return err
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
		if g, there := before.Guest(r.SID); there && r.Stops() && !was.Stops() {
			if err := refuseStop(ctx, t, guest.Named(g), c); err != nil {
				return err
			}
		}
	}
	edit := moves.Edit{Before: before, After: after, Nodes: before.KnownNodes(t.Cluster().Nodes), Timeout: haTimeout}
	return edit.Foresee(ctx, t, c)
}

// refuseStop refuses to have the HA manager stop a guest that runs.
func refuseStop(ctx context.Context, t module.Target, g guest.Guest, c *module.Change) error {
	site, err := moves.Again(ctx, t, c.Host, g.Node)
	if err != nil {
		return err
	}
	if running, known := site.Runs(g); !site.Online(g.Node) || known && !running {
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
