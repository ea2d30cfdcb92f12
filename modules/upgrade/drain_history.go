package upgrade

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// The canary is the node that gets an update first. It is "pending" until a second node follows. This file finds the
// pending canary from the drain records on the nodes, so that any run on any controller gets the same result:
//
//   - If this run has finished no node, an earlier run may have left a canary, for example because of --limit.
//   - If it has finished one node, that is the canary.
//   - If it has finished several, no canary is pending.

// drainHistory holds the latest drain record of each node. A record has the run (Run) and the time (Since) of its drain.
type drainHistory struct {
	finished []*ledger // nodes of the rolling block that need no more work
	waiting  []*ledger // nodes of the rolling block that still need work
	outside  []*ledger // nodes that --limit excludes, and that may have the update
}

// pendingCanary returns the pending canary, or "" if there is none. run is the ID of this run.
func (h drainHistory) pendingCanary(run string) (node string, noneFinishedByThisRun bool) {
	switch byThisRun := recordsOfRun(h.finished, run); len(byThisRun) {
	case 0:
		return h.canaryOfEarlierRun(), true
	case 1:
		return byThisRun[0].Node, false
	default:
		return "", false
	}
}

// canaryOfEarlierRun returns the node that was drained last, unless a second node seems to have the update too.
func (h drainHistory) canaryOfEarlierRun() string {
	earlier := slices.Concat(h.finished, h.outside)
	if len(earlier) == 0 {
		return ""
	}
	latest := slices.MaxFunc(earlier, func(a, b *ledger) int { return cmp.Compare(a.Since, b.Since) })
	severalHaveUpdate := len(lists.Filter(h.finished, h.belongsToPresentUpdate)) > 1
	itsRunDrainedSeveral := len(recordsOfRun(earlier, latest.Run)) > 1
	if severalHaveUpdate || itsRunDrainedSeveral {
		return ""
	}
	return latest.Node
}

// belongsToPresentUpdate guesses whether a drain was for the present update. The waiting nodes still lack that update,
// so their last drains were for an older one. Any drain before one of those, or in the same run, counts as old too.
func (h drainHistory) belongsToPresentUpdate(drain *ledger) bool {
	return !slices.ContainsFunc(h.waiting, func(other *ledger) bool { return other.Since > drain.Since || other.Run == drain.Run })
}

func recordsOfRun(records []*ledger, run string) []*ledger {
	return lists.Filter(records, func(record *ledger) bool { return record.Run == run })
}

// drainHistoryOf groups the latest drain records by the state of their nodes in the rolling block. planned has the
// nodes of the simulated run, with the versions that they will get.
func (w *world) drainHistoryOf(t module.Target, block module.Roll, planned []rolling.Node) (history drainHistory) {
	for _, node := range slices.Sorted(maps.Keys(w.latest)) {
		record := w.latest[node]
		host, inBlock := block.Find(node)
		hasNoWork := block.Planning && host.Idle != ""
		inService := w.ledgers[node] == nil // it has no open drain record
		switch {
		case record.InPlace: // a node that was not drained does not count as the canary
		case slices.Contains(block.Done, node), hasNoWork:
			history.finished = append(history.finished, record)
		case inBlock:
			history.waiting = append(history.waiting, record)
		case !t.Selected(node) && inService && !w.lacksPlannedVersions(node, planned):
			history.outside = append(history.outside, record)
		}
	}
	return history
}

// lacksPlannedVersions reports whether a node is known to lack versions that others are about to get.
func (w *world) lacksPlannedVersions(node string, others []rolling.Node) bool {
	installed := w.Nodes[node]
	return installed == nil || slices.ContainsFunc(others, func(n rolling.Node) bool {
		return pve.CompareVersions(installed.QEMU, n.Work.QEMU) < 0 || pve.CompareVersions(installed.Manager, n.Work.Manager) < 0
	})
}
