package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// The canary is the node that is upgraded first. Guests must run on it for some time, the soak, before a second node is
// upgraded, so that a bad update harms only one node.
//
// readSoak finds the canary and its guests, as input for the simulation of the drains in package rolling. The
// simulation returns each required soak as a rolling.CanaryTest, and canarySoaksOf turns that into a wait that the engine
// performs.

// readSoak returns the duration of the soak, the canary (First), and the guests that already run there (Ran).
func (w *world) readSoak(ctx context.Context, t module.Target, block module.Roll, remaining []rolling.Node) (*rolling.Soak, error) {
	soak := &rolling.Soak{Seconds: block.Soak.Seconds()}
	soak.First, soak.Opening = w.drainHistoryOf(t, block, remaining).pendingCanary(t.Run())
	if soak.Opening && block.Soak == 0 {
		soak.First = "" // a block without a soak, such as a maintenance, need not continue an earlier run
	}
	hasCanary := soak.First != ""
	nodesInProgress := len(block.Away) > 0
	if !hasCanary || nodesInProgress {
		return soak, nil
	}
	canary := w.Nodes[soak.First]
	guestsKnown := canary != nil && canary.Err == nil
	if guestsKnown && (block.Soak == 0 || len(canary.Running) == 0) {
		// The guests' uptimes do not matter here, which saves a round trip.
		soak.Ran = canaryGuestsOf(guest.Uptimes{Running: canary.Running}, w.Site, w.latest[soak.First])
		return soak, nil
	}
	var err error
	soak.Ran, err = w.readCanaryGuests(ctx, t, soak.First)
	return soak, err
}

// drainHistory holds the latest drain record of each node. From these records, any run on any controller can determine
// the canary: the node that was upgraded first.
type drainHistory struct {
	finished []*ledger // nodes of the rolling block that need no more work
	waiting  []*ledger // nodes of the rolling block that still need work
	outside  []*ledger // nodes that --limit excludes, and that may have the update
}

// pendingCanary returns the node that was upgraded first, if no second node has followed it, and otherwise "". opening
// is true if this run has not finished any node.
func (h drainHistory) pendingCanary(run string) (node string, opening bool) {
	if byThisRun := recordsOfRun(h.finished, run); len(byThisRun) == 1 {
		return byThisRun[0].Node, false
	} else if len(byThisRun) > 1 {
		return "", false
	}
	// An earlier run may have upgraded the canary and then ended, for example because of --limit.
	earlier := slices.Concat(h.finished, h.outside)
	if len(earlier) == 0 {
		return "", true
	}
	latest := slices.MaxFunc(earlier, func(a, b *ledger) int { return cmp.Compare(a.Since, b.Since) })
	upgraded := lists.Filter(h.finished, h.isAheadOfWaitingNodes)
	secondNodeFollowed := len(upgraded) > 1 || len(recordsOfRun(earlier, latest.Run)) > 1
	if secondNodeFollowed {
		return "", true
	}
	return latest.Node, true
}

// isAheadOfWaitingNodes reports whether no waiting node was drained after the given drain, or by the same run. Such a
// drain is taken to belong to the present update.
func (h drainHistory) isAheadOfWaitingNodes(drain *ledger) bool {
	return !slices.ContainsFunc(h.waiting, func(other *ledger) bool { return other.Since > drain.Since || other.Run == drain.Run })
}

func recordsOfRun(records []*ledger, run string) []*ledger {
	return lists.Filter(records, func(record *ledger) bool { return record.Run == run })
}

// drainHistoryOf groups the latest drain records by the state of their nodes in the rolling block.
func (w *world) drainHistoryOf(t module.Target, block module.Roll, remaining []rolling.Node) (history drainHistory) {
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
		case !t.Selected(node) && inService && !w.lacksPlannedVersions(node, remaining):
			history.outside = append(history.outside, record)
		}
	}
	return history
}

// lacksPlannedVersions reports whether a node is known to lack versions that others are about to get.
func (w *world) lacksPlannedVersions(node string, others []rolling.Node) bool {
	has := w.Nodes[node]
	return has == nil || slices.ContainsFunc(others, func(n rolling.Node) bool {
		return pve.CompareVersions(has.QEMU, n.Work.QEMU) < 0 || pve.CompareVersions(has.Manager, n.Work.Manager) < 0
	})
}

// readCanaryGuests reads the running guests that show that an upgraded node works.
func (w *world) readCanaryGuests(ctx context.Context, t module.Target, node string) ([]rolling.Witness, error) {
	conn, err := t.Conn(ctx, node)
	if err != nil {
		return nil, err
	}
	u, err := guest.ReadUptimes(ctx, node, conn)
	if err != nil {
		return nil, err
	}
	return canaryGuestsOf(u, w.Site, w.latest[node]), nil
}

// canaryGuestsOf returns the guests that test the new versions. It omits paused guests, and guests that kept running
// during the node's upgrade and so still use the old programs.
func canaryGuestsOf(u guest.Uptimes, site *guest.Site, drainRecord *ledger) (all []rolling.Witness) {
	for _, id := range slices.Sorted(maps.Keys(u.Running)) {
		g, known := site.Guest(id)
		if !known {
			g = guest.Guest{ID: id, Kind: u.Running[id]}
		}
		entry, _ := drainRecord.Find(g.SID())
		keptRunning := entry.MayRun() && u.Now.Add(-u.Ages[id]).Unix() <= drainRecord.Since
		if !keptRunning && !g.Paused() {
			all = append(all, rolling.Witness{Guest: g.String(), Kind: g.Kind, Seconds: u.Ages[id].Seconds()})
		}
	}
	return all
}

// canarySoaksOf converts the canary soaks of the simulated run p to the engine's type, module.Trial.
func (w *world) canarySoaksOf(p rolling.Proof) (all []module.Trial) {
	for _, trial := range p.Trials {
		out := module.Trial{
			First: trial.First, Second: trial.Second, Wait: rolling.Duration(trial.Wait), Loads: trial.Loads,
		}
		// Loads means that the canary gets one of its guests only when the second node is drained.
		// A gap is a guest type that the canary is not expected to run. The HA manager may still move such a guest there.
		if trial.Loads || trial.Wait > 0 || len(trial.Gaps) > 0 {
			out.Await = func(ctx context.Context, t module.Target, sleep func(string, time.Duration) error) error {
				return w.awaitCanarySoak(ctx, t, trial, sleep)
			}
		}
		all = append(all, out)
	}
	return all
}

// awaitCanarySoak waits until the canary's guests have run for the soak time. If a guest is gone afterwards, the check
// for incidents decides whether it crashed or was stopped.
func (w *world) awaitCanarySoak(
	ctx context.Context, t module.Target, trial rolling.CanaryTest, sleep func(string, time.Duration) error,
) error {
	guests, err := w.readCanaryGuests(ctx, t, trial.First)
	if err != nil {
		return err
	}
	var names []string
	secondsLeft := 0.0
	for _, g := range rolling.Oldest(guests) {
		names, secondsLeft = append(names, g.Guest), max(secondsLeft, trial.Soak-g.Seconds)
	}
	if secondsLeft > 0 {
		soak := humanize.Span(rolling.Duration(trial.Soak))
		until := fmt.Sprintf("the canary %s has run %s for %s", trial.First, strings.Join(names, " and "), soak)
		if err := sleep(until, rolling.Duration(secondsLeft)); err != nil {
			return err
		}
		if guests, err = w.readCanaryGuests(ctx, t, trial.First); err != nil {
			return err
		}
	}
	for _, kind := range trial.Kinds {
		if !slices.ContainsFunc(guests, func(g rolling.Witness) bool { return g.Kind == kind }) {
			t.Warn(trial.First, fmt.Sprintf("the canary was not tested with a %s, because no such guest is running on that node", rolling.Noun(kind)))
		}
	}
	return nil
}
