package drainrecord

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
)

// Facts are all reads that decide the state of a node. Times are seconds since 1970, by the node's clock.
type Facts struct {
	Node string
	// Silent says that the node did not answer, and Unread that one of its reads failed.
	Silent, Unread bool
	// Record is nil unless a run has unfinished work on the node.
	Record *Record
	// Running are the guests that run on the node, such as vm:100.
	Running []string
	// Installing says that a job of pxrun installs packages, and Unfinished that an installation has not ended.
	Installing, Unfinished bool
	// MixesReleases says that it is a major upgrade. CephFailed says that a package of Ceph has failed, which a rollback would keep.
	MixesReleases, CephFailed bool
	// PackagesChanged is when dpkg last wrote its database.
	PackagesChanged int64
	// Upgrade is the last upgrade that pxrun began on the node.
	Upgrade Upgrade
	// RebootRequested is when pxrun last requested a reboot. GoingDown says that this reboot is about to happen.
	RebootRequested int64
	GoingDown       bool
	// Manual says that the node is handed over for manual work.
	Manual bool
}

// Upgrade is an installation by pxrun.
type Upgrade struct {
	Run string
	// RolledBack is when its rollback began; 0 if there was none.
	Began, RolledBack int64
	// HasArchives says that old versions are kept.
	HasArchives bool
}

// State is the one function that decides the state of a node from its reads. current says that the node's last upgrade is
// still of interest: after a complete upgrade, nodes are simply in service.
func (f Facts) State(current bool) nodestate.State {
	switch {
	case f.Silent, f.Unread:
		return nodestate.Unknown
	case f.Installing:
		return nodestate.Installing
	case f.GoingDown:
		return nodestate.Rebooting
	case f.Unfinished:
		return nodestate.HalfInstalled
	case f.sinceDrain(f.Upgrade.RolledBack):
		return nodestate.RolledBack
	case f.sinceDrain(f.PackagesChanged) && !f.Manual:
		return nodestate.Upgraded
	case f.outOfService() && f.hasGuestsToDrain():
		return nodestate.Draining
	case f.outOfService():
		return nodestate.Drained
	case current && f.Upgrade.RolledBack > 0:
		return nodestate.RolledBack
	case current && f.PackagesChanged >= f.Upgrade.Began:
		return nodestate.Upgraded
	default:
		return nodestate.InService
	}
}

func (f Facts) outOfService() bool { return f.Record != nil && !f.Record.InPlace }

func (f Facts) sinceDrain(at int64) bool { return f.Record != nil && at > 0 && at >= f.Record.Since }

// ChangedSinceDrain reports whether a drained node has had an installation, a reboot or manual work.
func (f Facts) ChangedSinceDrain() bool {
	changed := f.sinceDrain(f.PackagesChanged) || f.sinceDrain(f.RebootRequested) || f.Manual
	return f.outOfService() && changed
}

// hasGuestsToDrain is false after a reboot or a handover: guests that run then have returned.
func (f Facts) hasGuestsToDrain() bool {
	if f.Manual || f.sinceDrain(f.RebootRequested) {
		return false
	}
	return slices.ContainsFunc(f.Record.Guests, func(g Guest) bool { return !g.MayRun() && slices.Contains(f.Running, g.SID) })
}

func (f Facts) wentDown() string {
	down := lists.Filter(f.Record.Guests, func(g Guest) bool { return g.GoesDown() && !f.Unread && !slices.Contains(f.Running, g.SID) })
	return strings.Join(lists.Map(down, func(g Guest) string { return g.Guest }), ", ")
}

// down names the guests of the record that run on no node. A guest that has migrated may run on a node that was not read.
func (f Facts) down(cluster []Facts) (guests []string) {
	for _, g := range f.Record.Guests {
		mayRunOn := func(n Facts) bool {
			mayBeThere := n.Node == f.Node || !g.DownWithNode()
			return slices.Contains(n.Running, g.SID) || mayBeThere && (n.Silent || n.Unread)
		}
		if !slices.ContainsFunc(cluster, mayRunOn) {
			guests = append(guests, g.Guest)
		}
	}
	return guests
}

func (f Facts) restarted() string {
	up := lists.Filter(f.Record.Guests, func(g Guest) bool { return g.DownWithNode() && slices.Contains(f.Running, g.SID) })
	return strings.Join(lists.Map(up, func(g Guest) string { return g.Guest }), "\n")
}

// States returns the states of a cluster's nodes. unfinished are runs that the caller knows to be incomplete. lastKnown is
// what their journals say, and stands in for the nodes that cannot be read.
func States(cluster []Facts, lastKnown nodestate.Nodes, unfinished ...string) nodestate.Nodes {
	runs := slices.Concat(unfinished, currentRuns(cluster), lists.Map(lastKnown, func(n nodestate.Node) string { return n.Run }))
	return lists.Map(cluster, func(f Facts) nodestate.Node {
		current := f.Upgrade.Run != "" && slices.Contains(runs, f.Upgrade.Run)
		n := nodestate.Node{Name: f.Node, State: f.State(current), OutOfService: f.outOfService(), Manual: f.Manual}
		if f.Record != nil {
			n.Run = f.Record.Run
			n.Down = humanize.Few(f.down(cluster), nodestate.MostGuests)
			n.MixesReleases = f.MixesReleases
			n.OnlyCephFails = f.CephFailed
			n.WentDown = f.wentDown()
			n.Restarted = f.restarted()
		}
		installed := f.Upgrade.RolledBack == 0 && (f.Unfinished || f.PackagesChanged >= f.Upgrade.Began)
		if current && installed && f.Upgrade.HasArchives {
			n.Rollback = f.Upgrade.Run
		}
		last := lastKnown.Of(f.Node)
		if n.State == nodestate.Unknown && last.State != "" && last.State != nodestate.InService {
			n = last
		}
		n.Silent = f.Silent
		return n
	})
}

// currentRuns are the runs with unfinished work on a node, and the cluster's last upgrade if any node has rolled it back.
func currentRuns(cluster []Facts) (runs []string) {
	var lastBegan int64
	for _, f := range cluster {
		lastBegan = max(lastBegan, f.Upgrade.Began)
	}
	for _, f := range cluster {
		if f.Record != nil {
			runs = append(append(runs, f.Record.Run), f.Record.Runs...)
		}
		if f.Upgrade.RolledBack >= lastBegan {
			runs = append(runs, f.Upgrade.Run)
		}
	}
	return runs
}
