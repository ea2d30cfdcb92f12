package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/pve/tasklog"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// The canary is the node that is upgraded first. Guests must run on it for some time, the soak, before a second node is
// upgraded, so that a bad update harms only one node. For example, if the soak is ten minutes and a VM has run on the
// canary for four, the second node waits for six more.
//
//  1. readSoak finds the canary and its guests, as input for the simulation of the drains in package rolling.
//  2. The simulation returns each required soak as a rolling.CanaryTest, which canarySoaksOf hands to the engine.
//  3. The engine calls awaitCanarySoak after it has drained the second node, and before it upgrades that node.
//
// In the types of these packages, First is the canary, Second is the node that waits for it, and a Witness is a guest on
// the canary with its uptime.
//
// The canary is "pending" until a second node follows. It is found from the drain records on the nodes, so that any run on any
// controller gets the same result, for example after a run with --limit.

// readSoak describes the soak for the simulation. If an upgraded canary still needs its soak, the result names that node in
// First, and lists its guests in Ran. The canary is the only node that this run has finished. If this run has finished none,
// it may be a node that an earlier run has upgraded.
func (w *world) readSoak(ctx context.Context, t module.Target, block module.Roll, remaining []rolling.Node) (*rolling.Soak, error) {
	canary, noneFinishedByThisRun := w.drainHistoryOf(t, block, remaining).pendingCanary(t.Run())
	soak := &rolling.Soak{Seconds: block.Soak.Seconds(), NoNodeFinished: noneFinishedByThisRun}
	// A block with a soak time of zero ignores the canary of an earlier run.
	if noneFinishedByThisRun && block.Soak == 0 {
		return soak, nil
	}
	soak.First = canary
	// Once the work on a second node has begun, it is too late for a soak, and the canary's guests do not matter.
	secondNodeHasBegun := len(block.Away) > 0
	if canary == "" || secondNodeHasBegun {
		return soak, nil
	}
	var err error
	soak.Ran, err = w.findCanaryGuests(ctx, t, canary, block.Soak)
	return soak, err
}

// findCanaryGuests returns the canary's guests. The cluster state w says which guests run, but not for how long. If no
// uptimes are needed, that is enough and saves a round trip to the node.
func (w *world) findCanaryGuests(ctx context.Context, t module.Target, canary string, soak time.Duration) ([]rolling.Witness, error) {
	state, lastDrainRecord := w.Nodes[canary], w.latest[canary]
	guestsKnown := state != nil && state.Err == nil
	if guestsKnown && (soak == 0 || len(state.Running) == 0) {
		return canaryGuestsOf(guest.Uptimes{Running: state.Running}, w.Site, lastDrainRecord), nil
	}
	return w.readCanaryGuests(ctx, t, canary)
}

func (w *world) readCanaryGuests(ctx context.Context, t module.Target, node string) ([]rolling.Witness, error) {
	u, err := members.Read(ctx, t, node, guest.ReadUptimes)
	if err != nil {
		return nil, err
	}
	for _, source := range lists.Without(w.Names(), node) {
		if w.Online(source) {
			r, _ := members.Try(ctx, t, source, migrationsProbe) // without an answer, the ages of the processes count
			excludeMigrations(u, tasklog.Parse(r.Out()))
		}
	}
	return canaryGuestsOf(u, w.Site, w.latest[node]), nil
}

// migrationsProbe lists the finished migrations of VMs. Only the source of a migration logs its end.
var migrationsProbe = transport.Command{
	Script:  "cat /var/log/pve/tasks/index.1 /var/log/pve/tasks/index 2>/dev/null | grep -a :qmigrate:",
	Timeout: askTimeout,
}

// excludeMigrations counts the age of each VM from the end of its migration. Until then, the new QEMU has run no guest code.
func excludeMigrations(u guest.Uptimes, migrations []tasklog.Task) {
	for _, task := range migrations {
		id, _ := strconv.Atoi(task.ID)
		u.Ages[id] = min(u.Ages[id], u.Now.Sub(task.End))
	}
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
		startedAt := u.Now.Add(-u.Ages[id]).Unix()
		leftOnNode := entry.MayRun() // the drain neither moved nor stopped it
		keptRunning := leftOnNode && startedAt <= drainRecord.Since
		if !keptRunning && !g.Paused() {
			all = append(all, rolling.Witness{Guest: g.String(), Kind: g.Kind, Seconds: u.Ages[id].Seconds()})
		}
	}
	return all
}

// canarySoaksOf converts the soaks of the simulation to the engine's type, module.Trial. Loads means that the canary gets a
// guest for its soak only when the second node is drained.
func (w *world) canarySoaksOf(simulation rolling.Proof) (all []module.Trial) {
	for _, test := range simulation.Trials {
		soak := module.Trial{
			First: test.First, Second: test.Second, Wait: rolling.Duration(test.Wait), Loads: test.NeedsGuestOfSecond,
		}
		if soakMayNeedWait(test) {
			soak.Await = func(ctx context.Context, t module.Target, sleep func(string, time.Duration) error) error {
				return w.awaitCanarySoak(ctx, t, test, sleep)
			}
		}
		all = append(all, soak)
	}
	return all
}

// soakMayNeedWait reports whether the soak may be unfinished after the drain of the second node. That includes a canary
// that gets no VM or no container in the simulation, because the HA manager may still move one there.
func soakMayNeedWait(test rolling.CanaryTest) bool {
	lacksGuestKind := len(test.Gaps) > 0
	return test.NeedsGuestOfSecond || test.Wait > 0 || lacksGuestKind
}

// awaitCanarySoak waits until the canary's guests have run for the soak time. It only warns if no guest of an expected
// kind runs there afterwards: the check for incidents decides whether a guest has crashed or was stopped.
func (w *world) awaitCanarySoak(
	ctx context.Context, t module.Target, test rolling.CanaryTest, sleep func(string, time.Duration) error,
) error {
	guests, err := w.readCanaryGuests(ctx, t, test.First)
	if err != nil {
		return err
	}
	var names []string
	secondsLeft := 0.0
	for _, g := range rolling.Oldest(guests) { // the longest-running VM and container
		names, secondsLeft = append(names, g.Guest), max(secondsLeft, test.Soak-g.Seconds)
	}
	if secondsLeft > 0 {
		soak := humanize.Span(rolling.Duration(test.Soak))
		until := fmt.Sprintf("the canary %s has run %s for %s", test.First, strings.Join(names, " and "), soak)
		if err := sleep(until, rolling.Duration(secondsLeft)); err != nil {
			return err
		}
		if guests, err = w.readCanaryGuests(ctx, t, test.First); err != nil {
			return err
		}
	}
	for _, kind := range test.Kinds {
		if !slices.ContainsFunc(guests, func(g rolling.Witness) bool { return g.Kind == kind }) {
			t.Warn(test.First, fmt.Sprintf("no %s has passed the test on the canary, because none is running there",
				rolling.Noun(kind)))
		}
	}
	return nil
}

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
