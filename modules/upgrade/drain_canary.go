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

// drainHistory holds the latest drain record of each node. From these records, any run on any controller can determine
// the canary: the node that was upgraded first.
type drainHistory struct {
	finished []*ledger // nodes of the rolling block that need no more work
	waiting  []*ledger // nodes of the rolling block that still need work
	outside  []*ledger // nodes that --limit excludes, and that may have the update
}

// pendingCanary returns the node that was upgraded first, if no second node has followed it, and otherwise "". opening
// is true if this run has not finished any node.
func (t drainHistory) pendingCanary(run string) (node string, opening bool) {
	ofRun := func(run string) func(*ledger) bool { return func(l *ledger) bool { return l.Run == run } }
	switch own := lists.Filter(t.finished, ofRun(run)); {
	case len(own) == 1:
		return own[0].Node, false
	case len(own) > 1:
		return "", false
	}
	earlier := slices.Concat(t.finished, t.outside)
	if len(earlier) == 0 {
		return "", true
	}
	latest := slices.MaxFunc(earlier, func(a, b *ledger) int { return cmp.Compare(a.Since, b.Since) })
	ahead := lists.Filter(t.finished, func(l *ledger) bool {
		return !slices.ContainsFunc(t.waiting, func(w *ledger) bool { return w.Since > l.Since || w.Run == l.Run })
	})
	if len(ahead) > 1 || len(lists.Filter(earlier, ofRun(latest.Run))) > 1 {
		return "", true
	}
	return latest.Node, true
}

// drainHistoryOf groups the latest drain records by the state of their nodes in the rolling block.
func (w *world) drainHistoryOf(t module.Target, r module.Roll, left []rolling.Node) (all drainHistory) {
	for _, node := range slices.Sorted(maps.Keys(w.latest)) {
		l := w.latest[node]
		switch h, inBlock := r.Find(node); {
		case l.InPlace: // a node that was not drained does not count as the canary
		case slices.Contains(r.Done, node), r.Planning && h.Idle != "":
			all.finished = append(all.finished, l)
		case inBlock:
			all.waiting = append(all.waiting, l)
		case !t.Selected(node) && w.ledgers[node] == nil && !w.lacksPlannedVersions(node, left):
			all.outside = append(all.outside, l)
		}
	}
	return all
}

// lacksPlannedVersions reports whether a node is known to lack versions that others are about to get.
func (w *world) lacksPlannedVersions(node string, others []rolling.Node) bool {
	has := w.Nodes[node]
	return has == nil || slices.ContainsFunc(others, func(n rolling.Node) bool {
		return pve.CompareVersions(has.QEMU, n.Work.QEMU) < 0 || pve.CompareVersions(has.Manager, n.Work.Manager) < 0
	})
}

// readSoak returns the simulation's input for the soak: its duration, the canary, and the guests that already run
// there.
func (w *world) readSoak(ctx context.Context, t module.Target, r module.Roll, left []rolling.Node) (*rolling.Soak, error) {
	s := &rolling.Soak{Seconds: r.Soak.Seconds()}
	s.First, s.Opening = w.drainHistoryOf(t, r, left).pendingCanary(t.Run())
	if s.Opening && r.Soak == 0 {
		s.First = "" // a block without a soak, such as a maintenance, need not continue an earlier run
	}
	if s.First == "" || len(r.Away) > 0 {
		return s, nil
	}
	if n := w.Nodes[s.First]; n != nil && n.Err == nil && (r.Soak == 0 || len(n.Running) == 0) {
		// The guests' uptimes do not matter here, which saves a round trip.
		s.Ran = canaryGuestsOf(guest.Uptimes{Running: n.Running}, w.Site, w.latest[s.First])
		return s, nil
	}
	var err error
	s.Ran, err = w.readCanaryGuests(ctx, t, s.First)
	return s, err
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
func canaryGuestsOf(u guest.Uptimes, site *guest.Site, turn *ledger) (all []rolling.Witness) {
	for _, id := range slices.Sorted(maps.Keys(u.Running)) {
		g, known := site.Guest(id)
		if !known {
			g = guest.Guest{ID: id, Kind: u.Running[id]}
		}
		d, _ := turn.Find(g.SID())
		ranOn := d.MayRun() && u.Now.Add(-u.Ages[id]).Unix() <= turn.Since
		if !ranOn && !g.Paused() {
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
	ctx context.Context, t module.Target, trial rolling.Trial, sleep func(string, time.Duration) error,
) error {
	ran, err := w.readCanaryGuests(ctx, t, trial.First)
	if err != nil {
		return err
	}
	var names []string
	left := 0.0
	for _, g := range rolling.Oldest(ran) {
		names, left = append(names, g.Guest), max(left, trial.Soak-g.Seconds)
	}
	if left > 0 {
		soak := humanize.Span(rolling.Duration(trial.Soak))
		until := fmt.Sprintf("the canary %s has run %s for %s", trial.First, strings.Join(names, " and "), soak)
		if err := sleep(until, rolling.Duration(left)); err != nil {
			return err
		}
		if ran, err = w.readCanaryGuests(ctx, t, trial.First); err != nil {
			return err
		}
	}
	for _, kind := range trial.Kinds {
		if !slices.ContainsFunc(ran, func(g rolling.Witness) bool { return g.Kind == kind }) {
			t.Warn(trial.First, fmt.Sprintf("the canary was not tested with a %s, because no such guest is running on that node", rolling.Noun(kind)))
		}
	}
	return nil
}
