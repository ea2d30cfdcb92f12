package upgrade

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/sourcegraph/conc/pool"
)

//go:embed guests_running.md
var guestsRunningDoc string

type guestsRunningArgs struct {
	Start   time.Duration `hcl:"start_timeout,optional" default:"5m" min:"1s" doc:"Time limit for a guest's start."`
	MayStop []string      `hcl:"may_stop,optional" doc:"IDs of guests that may stay stopped." example:"[\"104\"]"`
}

// Traits implements traits.Declarer.
func (guestsRunningArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Rank: 7}
}

type guestsRunningOut struct {
	Stopped []string `hcl:"stopped" doc:"Guests that ran before and are now stopped."`
}

func guestsRunning() module.Module {
	return lossReporter{module.Define(module.Spec{
		Name: "guests_running", Summary: "Check that all guests still run, and start guests that the run stopped", Doc: guestsRunningDoc,
		Scope: module.PerCluster, Risk: module.RiskDisruptive,
		Purpose: module.Check,
	}, module.Funcs[guestsRunningArgs, guestsRunningOut]{
		Plan: func(ctx context.Context, t module.Target, args guestsRunningArgs) ([]module.Change, error) {
			if forecast.Of(t).Will(forecast.Drains) {
				return []module.Change{guestsLater()}, nil
			}
			if t.Run() == "" {
				return nil, nil // no run has drained anything yet
			}
			c, err := args.compareAfterHA(ctx, t)
			if err != nil {
				return nil, err
			}
			changes := args.changes(t, c.lost)
			if len(changes) == 0 && t.Performing() {
				c.report(t)
				warnOfCrashed(ctx, t, c.guests)
			}
			if len(c.lost) == 0 && t.Performing() {
				module.Note(t, args.noneLostFact())
			}
			if len(changes) == 0 && len(c.lost) > 0 && t.Upgrade().RollsItselfBack() { // the cluster is not whole
				if !t.Performing() {
					return []module.Change{guestsLater()}, nil
				}
				return nil, errors.New(c.lost[0].saw + ", but was running before")
			}
			return changes, nil
		},
		Read: func(ctx context.Context, t module.Target, args guestsRunningArgs) (guestsRunningOut, error) {
			out := guestsRunningOut{Stopped: []string{}}
			if t.Run() == "" || module.Noted(t, args.noneLostFact()) {
				return out, nil
			}
			c, err := args.compare(ctx, t)
			for _, l := range c.lost {
				out.Stopped = append(out.Stopped, l.guest.SID())
			}
			return out, err
		},
	})}
}

// noneLostFact names the finding that all guests run. The check always reads the cluster, and notes this fact so that
// the task's outputs need no second reading.
func (a guestsRunningArgs) noneLostFact() string {
	return "all guests run, except for: " + strings.Join(a.MayStop, " ")
}

// guestsLater stands for the look that is due when all nodes are through.
func guestsLater() module.Change {
	return module.Change{
		ID: "guests", Action: module.Run, Summary: "check that all previously running guests still run", Imperative: true, Predicted: "nodes are drained first",
		Apply: func(context.Context, module.Target) error { return nil },
	}
}

// lostGuest is a guest that ran earlier in the run, and does not run now.
type lostGuest struct {
	deadGuest
	// cause is why it is to be started; "" if it may have been shut down from within.
	cause string
}

// baseline is what ran before: by the guests' ids in the HA manager, since when a stop counts as wanted.
type baseline struct {
	ledger
	since map[string]int64
	ours  map[string]bool
}

// comparison is what runs now against what ran before.
type comparison struct {
	actor     string // the node that has listed the guests
	guests    []guest.Guest
	ran       baseline
	histories map[int]*guestHistory
	lost      []lostGuest
}

// compare reads the cluster, and compares it with the run's censuses and with what the nodes have written down when they were drained.
func (a guestsRunningArgs) compare(ctx context.Context, t module.Target) (comparison, error) {
	if t.Cluster() == nil {
		return comparison{}, errNoCluster
	}
	c := comparison{ran: readBaseline(ctx, t), histories: buildGuestHistories(t.Upgrade().Censuses())}
	// A run that is planned for the first time has only just taken its census.
	changed := slices.ContainsFunc(slices.Collect(maps.Values(c.histories)), func(h *guestHistory) bool { return h.lostWithNode })
	if len(c.ran.Guests) == 0 && !changed && (len(c.histories) == 0 || !t.Performing()) {
		return c, nil
	}
	w, err := readCensus(ctx, t)
	if err != nil {
		return c, err
	}
	c.actor = w.actor
	c.guests, c.histories = w.Guests, buildGuestHistories(t.Upgrade().Censuses())
	c.ran.include(c.guests, c.histories)
	for _, d := range findDeadGuests(ctx, t, c.ran.ledger, w.Site) {
		g, h := d.guest, c.histories[d.guest.ID]
		if slices.Contains(a.MayStop, strconv.Itoa(g.ID)) {
			continue
		}
		lost := lostGuest{deadGuest: d}
		switch byHand, err := stoppedOnPurpose(ctx, t, g, c.ran.since[g.SID()], h.lastNode()); {
		case err != nil:
			lost.saw += " (cannot read the node's task list)"
		case byHand:
			t.Log(g.Node, d.saw+": stopped outside this run")
			continue
		case mayStayDown(t, c.ran.ledger, g): // the release has tried to start it
		case c.ran.ours[g.SID()]:
			lost.cause = "the run had stopped or migrated it"
		case h != nil && h.lostWithNode && h.node == g.Node && t.Selected(g.Node):
			lost.cause = "went down with its node"
		case h != nil && t.Upgrade().RollsItselfBack() && t.Selected(g.Node) && hasCrashedSince(ctx, t, g, h.since):
			lost.cause = "crashed after the update"
		}
		c.lost = append(c.lost, lost)
	}
	return c, nil
}

// compareAfterHA gives the HA manager the time of a start for guests that it has just moved.
func (a guestsRunningArgs) compareAfterHA(ctx context.Context, t module.Target) (comparison, error) {
	c, err := a.compare(ctx, t)
	if err != nil || !t.Performing() || c.awaitsHA() == nil {
		return c, err
	}
	partialPolls := 0
	look := func(ctx context.Context) error {
		if partialPolls < maxPartialPolls && c.pollHAGuests(ctx, t) {
			partialPolls++
			return c.awaitsHA()
		}
		partialPolls = 0
		now, err := a.compare(ctx, t)
		if err != nil {
			return err
		}
		c = now
		return c.awaitsHA()
	}
	// One that stays down is among the lost ones.
	_ = t.WaitFor(ctx, module.Condition{Name: "the HA guests are running", Timeout: a.Start, Every: 5 * time.Second, Check: look})
	if partialPolls > 0 && ctx.Err() == nil { // the time is over, and other guests may have stopped meanwhile
		return a.compare(ctx, t)
	}
	return c, ctx.Err()
}

// pollHAGuests reads only the guests that the HA manager has yet to start, and reports whether it still has to start all.
func (c comparison) pollHAGuests(ctx context.Context, t module.Target) (stillDown bool) {
	var awaited ledger
	for _, l := range c.lost {
		if l.awaitsHAStart() {
			awaited.Guests = append(awaited.Guests, ledgerGuest{SID: l.guest.SID()})
		}
	}
	site, err := readGuestsOf(ctx, t, c.actor, awaited)
	if err != nil {
		return false
	}
	return len(lists.Filter(deadGuests(awaited, site), deadGuest.awaitsHAStart)) == len(awaited.Guests)
}

// awaitsHA names a guest that the HA manager has yet to start.
func (c comparison) awaitsHA() error {
	for _, l := range c.lost {
		if l.awaitsHAStart() {
			return errors.New(l.saw)
		}
	}
	return nil
}

// include adds the guests that ran when the run began. A ledger knows only those that still ran when it was last written.
func (b *baseline) include(guests []guest.Guest, histories map[int]*guestHistory) {
	for _, g := range guests {
		h := histories[g.ID]
		if h == nil || !h.initial || b.ours[g.SID()] {
			continue
		}
		if _, listed := b.since[g.SID()]; !listed {
			b.Guests = append(b.Guests, ledgerGuest{SID: g.SID()})
		}
		b.since[g.SID()] = h.since
	}
}

// report records what happened to guests that no step of the run has reported.
func (c comparison) report(t module.Target) {
	for _, g := range c.guests {
		h := c.histories[g.ID]
		if h == nil {
			continue
		}
		if h.afterBoot && h.running && g.Autostarts() {
			t.Warn(g.Node, g.String()+" was stopped when the run started, but is running now. The guest has onboot enabled, so it started when its node rebooted")
		}
		if d, _ := c.ran.Find(g.SID()); d.StaysOnDrainedNode() {
			continue // it went down with its node as planned
		}
		for _, o := range h.outages {
			t.Warn(o.node, o.describe(g))
			t.Record(o.node, module.Downtime{Guest: g.String(), How: "stopped", Took: o.maxDuration})
		}
	}
	for _, l := range c.lost {
		t.Record(l.guest.Node, module.Downtime{Guest: l.guest.String(), How: "stopped", Least: true})
	}
}

// readBaseline puts together what this run has written down of guests on all nodes.
func readBaseline(ctx context.Context, t module.Target) baseline {
	nodes := offline.Without(t, t.Cluster().Nodes)
	notes := make([]ledger, len(nodes))
	work := pool.New().WithMaxGoroutines(64)
	for i, node := range nodes {
		work.Go(func() {
			read := transport.Command{Script: `[ ! -e "$1" ] || cat "$1"`, Argv: []string{ranFile}, Timeout: 20 * time.Second}
			r, err := members.Try(ctx, t, node, read)
			if (err != nil || r.Exit != 0) && ctx.Err() == nil {
				t.Warn(node, "cannot read which guests were running on "+node+", so these guests may be missing from this check")
			}
			var l ledger
			if err == nil && json.Unmarshal(r.Stdout, &l) == nil && l.Run == t.Run() {
				notes[i] = l
			}
		})
	}
	work.Wait()
	all := baseline{since: map[string]int64{}, ours: map[string]bool{}}
	for _, l := range notes {
		for _, g := range l.Guests {
			if !all.ours[g.SID] {
				all.Guests = append(all.Guests, g)
			}
			all.ours[g.SID], all.since[g.SID] = true, max(all.since[g.SID], l.Since)
		}
	}
	for _, l := range notes {
		for _, sid := range l.Elsewhere {
			since, known := all.since[sid]
			if !known {
				all.Guests = append(all.Guests, ledgerGuest{SID: sid})
			}
			if !all.ours[sid] && (!known || l.Since < since) {
				all.since[sid] = l.Since
			}
		}
	}
	return all
}

// changes start the guests that are known to have stopped unintentionally, and warn of the others.
func (a guestsRunningArgs) changes(t module.Target, lost []lostGuest) []module.Change {
	var out []module.Change
	queue := &moves.StartQueue{}
	for _, l := range lost {
		g := l.guest
		if l.cause == "" || !l.startable() {
			t.Warn(g.Node, fmt.Sprintf("%s, but was running before (check: %s status %d)", l.saw, g.Kind.Tool(), g.ID))
			continue
		}
		out = append(out, module.Change{
			ID: "guests/" + g.SID(), Host: g.Node, Action: module.Update, Group: "guests", Slots: map[string]int{"start on " + g.Node: 2},
			Summary: fmt.Sprintf("start %s on %s again: it ran before, and %s", g, g.Node, l.cause), Before: "stopped", After: "running",
			Apply: queue.Add(g, func(ctx context.Context, t module.Target, onLocked func()) error {
				return startAgain(ctx, t, g, a.Start, onLocked)
			}).Run,
		})
	}
	return out
}

// startAgain starts a guest where it is, and proves that it runs.
func startAgain(ctx context.Context, t module.Target, g guest.Guest, within time.Duration, onLocked func()) error {
	since := nodeTime(ctx, t, g.Node) / 1000
	err := moves.Start{Guest: g, Command: g.StartCommand(within), OnLocked: onLocked}.Run(ctx, t)
	if err != nil {
		within = min(within, standsStill/2) // long enough for a start that somebody else has begun
	}
	// What a program says of a start counts less than whether the process is there.
	return t.WaitFor(ctx, module.Condition{Name: g.String() + " runs", Timeout: within, Every: 2 * time.Second, Check: func(ctx context.Context) error {
		conn, failed := t.Conn(ctx, g.Node)
		if failed != nil {
			return failed
		}
		running, failed := guest.ReadRunning(ctx, g.Node, conn)
		if err != nil && running[g.ID] == guest.VM {
			if state, _ := moves.QEMUState(ctx, t, g.Node, g.ID); state == "prelaunch" {
				delete(running, g.ID) // the QEMU of a backup does not run the guest
			}
		}
		if failed == nil && (running[g.ID] != "" || wasChangedExternally(ctx, t, g, since)) {
			moves.RecordRecovery(t, g.Node, g)
			return nil
		}
		down := errors.Join(err, failed, fmt.Errorf("%s is not running (check: %s status %d)", g, g.Kind.Tool(), g.ID))
		if err != nil || failed == nil {
			moves.RecordFailedStart(t, g.Node, g, down)
		}
		return down
	}})
}
