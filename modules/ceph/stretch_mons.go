package ceph

// The monitors of a cluster in stretch mode: each needs a location, and the tie-breaker cannot be removed.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ceph"
)

// monID is the name that a node's monitor has, or will have.
func (w *world) monID(host string) string {
	id, _ := w.monOn(host)
	return cmp.Or(id, host)
}

func (w *world) isTiebreaker(id string) bool { return w.isStretched() && id == w.stretch.Tiebreaker }

// tellMonitors changes the monitor map, and waits for the election that follows.
func tellMonitors(ctx context.Context, t module.Target, actor string, command ...string) error {
	if err := tell(ctx, t, actor, command...); err != nil {
		return err
	}
	return await(ctx, t, "the monitors have a quorum", actor, daemonTimeout, func(*ceph.Cluster) string { return "" })
}

// locateMonitors plans the locations that differ. In stretch mode, a new monitor gets its location when it is created.
func (w *world) locateMonitors() (changes []module.Change) {
	actor := w.actor()
	for _, host := range lists.Filter(w.nodes, w.hasMonitor) {
		id, room := w.monID(host), w.roomOf(host)
		if room == "" || room == w.stretch.Locations[id] || w.isStretched() && w.will.mons[host] {
			continue
		}
		location := w.stretch.Kind + "=" + room
		changes = append(changes, module.Change{
			ID: host + "/ceph-mon-location", Host: host, AboutHost: true, Action: module.Update,
			Summary: "set the location of the monitor on " + host, After: map[string]any{"location": location},
			Apply: func(ctx context.Context, t module.Target) error {
				return tellMonitors(ctx, t, actor, "mon", "set_location", id, location)
			},
		})
	}
	return changes
}

// checkMonitorRoom refuses a new monitor of a stretched cluster unless it has a valid location.
func (w *world) checkMonitorRoom(host string) {
	if _, valid := w.Map.Bucket(w.rooms[host]); w.isStretched() && !valid && host != w.tiebreaker {
		w.refuseStretch("one of the two locations", "list the node in the crush block of ceph_init, or name it as the tiebreaker in a stretch block",
			"Ceph is in stretch mode, and the new monitor on %s has no location", host)
	}
}

// admitMonitor adds a new monitor to the map of a stretched cluster. pveceph starts it without a location, so it cannot join.
func (w *world) admitMonitor(ctx context.Context, t module.Target, host string) error {
	if !w.isStretched() {
		return nil
	}
	c, err := readCluster(ctx, t, host)
	if err != nil {
		return err
	}
	_, address := c.Conf.Place("mon", host)
	if !address.IsValid() {
		return nil // pveceph has failed, which the caller reports
	}
	return tell(ctx, t, host, "mon", "add", host, netip.AddrPortFrom(address, 6789).String(), w.stretch.Kind+"="+w.roomOf(host))
}

// moveTiebreaker plans to make the declared node's monitor the tie-breaker.
func (w *world) moveTiebreaker() []module.Change {
	actor, id := w.actor(), w.monID(w.tiebreaker)
	if _, vacant := w.stretch.Locations[ceph.VacantTiebreaker]; w.isTiebreaker(id) && !vacant && !w.will.mons[id] {
		return nil
	}
	return []module.Change{{
		ID: w.tiebreaker + "/ceph-tiebreaker", Host: w.tiebreaker, AboutHost: true, Action: module.Update,
		Summary: "make monitor " + id + " the tie-breaker",
		Apply: func(ctx context.Context, t module.Target) error {
			return swapTiebreaker(ctx, t, actor, id, ceph.VacantTiebreaker)
		},
	}}
}

func swapTiebreaker(ctx context.Context, t module.Target, actor, next, removed string) error {
	if err := tellMonitors(ctx, t, actor, "mon", "set_new_tiebreaker", next); err != nil {
		return err
	}
	return tellMonitors(ctx, t, actor, "mon", "remove", removed)
}

// unmapMonitor removes a monitor that is gone from the map. Ceph demands a tie-breaker at all times, so an entry without a
// daemon takes its place. For a moment the map has six monitors, and the quorum needs all four that run.
func (w *world) unmapMonitor(ctx context.Context, t module.Target, id string, address netip.Addr) error {
	if !w.isTiebreaker(id) {
		return tell(ctx, t, w.From, "mon", "remove", id)
	}
	s, err := status(ctx, t, w.From)
	if err != nil {
		return err
	}
	if why := w.cannotVacate(s); why != "" {
		return errors.New(why)
	}
	unused := netip.AddrPortFrom(address, 3301).String()
	if err := tellMonitors(ctx, t, w.From, "mon", "add", ceph.VacantTiebreaker, unused, w.stretch.Kind+"="+w.stretch.Locations[id]); err != nil {
		return err
	}
	return swapTiebreaker(ctx, t, w.From, ceph.VacantTiebreaker, id)
}

func (w *world) cannotVacate(s *ceph.Status) string {
	for _, id := range slices.Sorted(maps.Keys(w.stretch.Locations)) {
		if !s.InQuorum(id) && !w.isTiebreaker(id) && id != ceph.VacantTiebreaker {
			return "the tie-breaker can be replaced only while all other monitors are in the quorum, and monitor " + id + " is not"
		}
	}
	return ""
}

// gateStretchedMonitor refuses to remove a monitor that stretch mode needs. Unless the removal is permanent, the monitor will
// be created again.
func (w *world) gateStretchedMonitor(host, id string, permanent bool) {
	if !w.isStretched() {
		return
	}
	refuse := func(saw, fix string) {
		w.refuse(host, "remove monitor "+id, saw, "two monitors in each location, and a tie-breaker", "ceph mon dump", fix)
	}
	room, needed := w.stretch.Locations[id], 1
	if permanent {
		needed = perRoom
	}
	left := lists.Filter(w.Status.QuorumNames, func(other string) bool { return other != id && w.stretch.Locations[other] == room })
	_, hasOSDs := w.Map.Bucket(room)
	switch why := w.cannotVacate(w.Status); {
	case w.isTiebreaker(id) && permanent:
		refuse("the monitor is the tie-breaker of Ceph's stretch mode",
			"name another node as the tiebreaker in the stretch block of ceph_init, and apply the site first. "+
				"To exchange the machine instead, run pxrun apply replace_node --arg node="+host)
	case w.isTiebreaker(id) && why != "":
		refuse(why, "start the other monitors first")
	case hasOSDs && len(left) < needed:
		refuse(fmt.Sprintf("Ceph is in stretch mode, where OSDs use only the monitors of their own location, and %s would have %d in the quorum", room, len(left)),
			"start or create another monitor in that location first")
	case permanent:
		delete(w.stretch.Locations, id) // the task may remove a further monitor
	}
}
