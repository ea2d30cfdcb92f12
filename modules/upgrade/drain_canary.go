package upgrade

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// The canary is the node that is upgraded first. Guests must run on it for some time, the soak, before a second node is
// upgraded, so that a bad update harms only one node. A guest that counts for the soak is a rolling.Witness.
//
//  1. readSoak finds the canary and its guests, as input for the simulation of the drains in package rolling.
//  2. The simulation returns each required soak as a rolling.CanaryTest, which canarySoaksOf hands to the engine.
//  3. The engine calls awaitCanarySoak before it upgrades the second node.

// readSoak returns the duration of the soak, the canary (First), and the guests that already run there (Ran).
func (w *world) readSoak(ctx context.Context, t module.Target, block module.Roll, remaining []rolling.Node) (*rolling.Soak, error) {
	canary, noNodeFinished := w.drainHistoryOf(t, block, remaining).pendingCanary(t.Run())
	soak := &rolling.Soak{Seconds: block.Soak.Seconds(), NoNodeFinished: noNodeFinished}
	if noNodeFinished && block.Soak == 0 {
		return soak, nil // a block without a soak, such as a maintenance, ignores the canary of an earlier run
	}
	soak.First = canary
	secondNodeHasBegun := len(block.Away) > 0 // then it is too late for a soak
	if canary == "" || secondNodeHasBegun {
		return soak, nil
	}
	state, drainRecord := w.Nodes[canary], w.latest[canary] // latest has each node's last drain record
	guestsKnown := state != nil && state.Err == nil
	if guestsKnown && (block.Soak == 0 || len(state.Running) == 0) {
		// The guests' uptimes do not matter here, which saves a round trip.
		soak.Ran = canaryGuestsOf(guest.Uptimes{Running: state.Running}, w.Site, drainRecord)
		return soak, nil
	}
	var err error
	soak.Ran, err = w.readCanaryGuests(ctx, t, canary)
	return soak, err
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
		startedAt := u.Now.Add(-u.Ages[id]).Unix()
		leftOnNode := entry.MayRun() // the drain neither moved nor stopped it
		keptRunning := leftOnNode && startedAt <= drainRecord.Since
		if !keptRunning && !g.Paused() {
			all = append(all, rolling.Witness{Guest: g.String(), Kind: g.Kind, Seconds: u.Ages[id].Seconds()})
		}
	}
	return all
}

// canarySoaksOf converts the canary soaks of the simulation to the engine's type, module.Trial. First is the canary,
// and Second the node that waits for it.
func (w *world) canarySoaksOf(simulation rolling.Proof) (all []module.Trial) {
	for _, test := range simulation.Trials {
		out := module.Trial{
			First: test.First, Second: test.Second, Wait: rolling.Duration(test.Wait), Loads: test.NeedsGuestOfSecond,
		}
		// If the canary gets no VM or no container in the simulation, the HA manager may still move one there.
		lacksGuestType := len(test.Gaps) > 0
		if test.NeedsGuestOfSecond || test.Wait > 0 || lacksGuestType {
			out.Await = func(ctx context.Context, t module.Target, sleep func(string, time.Duration) error) error {
				return w.awaitCanarySoak(ctx, t, test, sleep)
			}
		}
		all = append(all, out)
	}
	return all
}

// awaitCanarySoak waits until the canary's guests have run for the soak time. If a guest is gone afterwards, the check
// for incidents decides whether it crashed or was stopped.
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
			t.Warn(test.First, fmt.Sprintf("the canary was not tested with a %s, because no such guest is running on that node",
				rolling.Noun(kind)))
		}
	}
	return nil
}
