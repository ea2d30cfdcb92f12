package ceph

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

const fromSite = "; only the site's tasks can add the host again"

// withoutNode plans to remove all that Ceph has of a node. The node is off by then, so all is done from another one.
func (w *world) withoutNode(ctx context.Context, t module.Target, args nodeArgs) ([]module.Change, error) {
	node := string(args.Node)
	mons, err := w.monitorsOf(ctx, t, node)
	if err != nil {
		return nil, err
	}
	own := w.OSDsOn(node)
	for id := range mons {
		w.gateStretchedMonitor(node, id, args.Permanent)
	}
	if w.gateNode(node, own, mons, forecast.Of(t)); len(w.refusals) > 0 {
		return nil, nil
	}
	var changes []module.Change
	add := func(id, summary string, apply func(ctx context.Context, t module.Target) error) {
		changes = append(changes, module.Change{
			ID: node + "/ceph-" + id, Host: w.From, Action: module.Delete, Risk: module.RiskDestructive, Summary: summary, Apply: apply,
		})
	}
	if len(own) > 0 {
		when := "once the other hosts hold every replica"
		if w.Lost(ceph.IDs(own)) != "" {
			when = "while the other hosts serve all data with one fewer replica"
		}
		add("osds", fmt.Sprintf("purge osd.%s of %s, %s; only the site's tasks can create new OSDs", strings.Join(idWords(own), ", osd."), node, when),
			func(ctx context.Context, t module.Target) error { return purgeAll(ctx, t, w.From, node, args.Within) })
		changes[0] = w.guardKeys(changes[0], "wipe", args.Wipe, own...)
	}
	if _, ok := w.Map.Bucket(node); ok {
		add("bucket", "remove "+node+" from the CRUSH map"+fromSite, func(ctx context.Context, t module.Target) error {
			if err := tell(ctx, t, w.From, "osd", "unset-group", "noout", node); err != nil {
				return err
			}
			return tell(ctx, t, w.From, "osd", "crush", "remove", node)
		})
	}
	if len(mons)+len(own)+len(w.Conf.DaemonsOn("mds", node)) > 0 {
		add("daemons", "remove any monitor, manager and metadata server of "+node+"; only the site's tasks can recreate them",
			func(ctx context.Context, t module.Target) error { return w.dropDaemons(ctx, t, node, mons) })
	}
	return changes, nil
}

// emptyNode plans to move the data off a node that still works, so that no copy is missing at any time.
func (w *world) emptyNode(ctx context.Context, t module.Target, node string, within time.Duration) []module.Change {
	own := w.OSDsOn(node)
	ids := idWords(own)
	movedAway := func(ctx context.Context, t module.Target) error {
		return ask(ctx, t, w.From, "osd safe-to-destroy", ids...)
	}
	if len(own) == 0 || movedAway(ctx, t) == nil {
		return nil
	}
	if why := w.Lost(ceph.IDs(own)); why != "" {
		w.refuse(node, "move Ceph's data off "+node, why, "enough failure domains and free space without this node", "ceph osd df tree",
			"add another node with OSDs first. To exchange the machine instead, run pxrun apply replace_node --arg node="+node)
	}
	return []module.Change{{
		ID: node + "/ceph-out", Host: w.From, Action: module.Update,
		Summary: fmt.Sprintf("mark osd.%s of %s out, and wait until the other hosts hold every replica", strings.Join(ids, ", osd."), node),
		Impact:  module.Impact{Excludes: []string{"Ceph's recovery"}},
		Apply: func(ctx context.Context, t module.Target) error {
			if err := tell(ctx, t, w.From, append([]string{"osd", "out"}, ids...)...); err != nil {
				return err
			}
			err := t.WaitFor(ctx, module.Condition{
				Name: "Ceph no longer needs the OSDs of " + node, Timeout: within,
				Check: func(ctx context.Context) error { return movedAway(ctx, t) },
			})
			if err == nil {
				_, err = awaitRecovery(ctx, t, w.From, within) // the checks of the drain would refuse the rest of it
			}
			return err
		},
	}}
}

func idWords(osds []ceph.OSD) []string {
	return lists.Map(osds, func(o ceph.OSD) string { return strconv.Itoa(o.ID) })
}

// gateNode refuses unless Ceph can do without the node.
func (w *world) gateNode(node string, own []ceph.OSD, mons map[string]netip.Addr, earlier forecast.Earlier) {
	gate := "remove " + node + " from Ceph"
	stops := earlier.Changes(node + "/power-off")
	for _, m := range w.members {
		if m.Members.Online(node) && !stops {
			w.refuse(node, gate, m.Host+" reports the node as online", "a node that is powered off", "pvecm nodes", "power off the node")
			return
		}
	}
	staying := slices.DeleteFunc(slices.Clone(w.Status.QuorumNames), func(id string) bool { _, goes := mons[id]; return goes })
	if all := w.Status.MonMap.NumMons; len(staying) <= all/2 {
		w.refuse(node, gate, fmt.Sprintf("without this node, only %d of %d monitors are in the quorum", len(staying), all), "more than half of the monitors",
			"ceph mon stat", "start the other monitors, or add a monitor on another node")
	}
	running := map[string]int{}
	for _, n := range w.local {
		for _, d := range n.Daemons {
			if d.Unit.Running() {
				running[d.Kind]++
			}
		}
	}
	if running["mgr"] == 0 {
		w.refuse(node, gate, "no other node runs a manager", "a manager", "ceph mgr stat", "create a manager on another node, with a ceph_mgr task")
	}
	if running["mds"] < len(w.Filesystems) {
		w.refuse(node, gate, fmt.Sprintf("the other nodes run %d metadata servers", running["mds"]), "one metadata server for each file system",
			"ceph fs status", "create a metadata server on another node, with a ceph_mds task")
	}
	why := w.AtRisk(own)
	if why == "" && stops && len(own) > 0 && w.Status.PGs.Degraded > 0 { // what is degraded may be whole on this node alone
		why = unsettled(w.Cluster, own)
	}
	if why != "" {
		w.refuse(node, gate, why, "enough replicas of all data on the other hosts", "ceph health detail; ceph osd tree",
			"start the other OSDs, or add OSDs. Alternatively, mark this node's OSDs out and wait for their data to move."+
				" Do not erase the disks of "+node+" until the data is safe")
	}
}

// unsettled says why the replicas on the other hosts may not be complete yet; "" if they are.
func unsettled(c *ceph.Cluster, own []ceph.OSD) string {
	for _, o := range c.Map.OSDs {
		if mine := slices.Contains(ceph.IDs(own), o.ID); !mine && o.In && !o.Up {
			return fmt.Sprintf("osd.%d of %s is down", o.ID, o.Host)
		}
	}
	return c.Status.Moving()
}

// purgeAll removes the OSDs of a node that is off. Where the other hosts can hold every replica, it waits until they do.
func purgeAll(ctx context.Context, t module.Target, actor, node string, within time.Duration) error {
	var own []ceph.OSD
	var rebalances bool
	err := await(ctx, t, "the OSDs of "+node+" are down", actor, 3*daemonTimeout, func(c *ceph.Cluster) string {
		own = c.OSDsOn(node)
		rebalances = c.Lost(ceph.IDs(own)) == ""
		if up, ok := lists.Find(own, func(o ceph.OSD) bool { return o.Up }); ok {
			return fmt.Sprintf("osd.%d is up", up.ID)
		}
		return ""
	})
	if err != nil || len(own) == 0 {
		return module.Untouched(err)
	}
	if rebalances {
		if err := tell(ctx, t, actor, append([]string{"osd", "out"}, idWords(own)...)...); err != nil {
			return err
		}
	}
	err = await(ctx, t, "Ceph no longer needs the OSDs of "+node, actor, within, func(c *ceph.Cluster) string {
		if why := c.AtRisk(own); why != "" {
			return why
		}
		if !rebalances {
			return unsettled(c, own)
		}
		if err := ask(ctx, t, actor, "osd safe-to-destroy", idWords(own)...); err != nil {
			return said(err)
		}
		return ""
	})
	for _, id := range idWords(own) {
		if err == nil {
			err = tell(ctx, t, actor, "osd", "purge", id, "--yes-i-really-mean-it")
		}
	}
	return err
}
