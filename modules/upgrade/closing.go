package upgrade

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/verdict"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// closing is the one step that compares the cluster with the record of its guests, and starts those that should run.
// Package verdict has the rule. The modules release and guests_running, the watch for incidents and the engine use the step.
type closing struct {
	t module.Target
	// selects chooses the guests of the record that are judged; nil chooses all. mayStart narrows those that are started.
	selects  func(id int, g asfound.Guest) bool
	mayStart func(verdict.Verdict) bool
	mayStop  []string

	// returning is a drained node that gets its guests back, so that they must run, and others may move there.
	returning string
	// reverts says that the drain of that node is being reverted, so that its guests belong there.
	reverts bool
	// failed says that the run gives up its drains. Until then, the guests that they have stopped are down on purpose.
	failed bool
	// hurried says that other work is waiting. The step then waits neither for a cause, nor for a lock, nor for HA.
	hurried bool
	// mayBeCancelled says that the end of the context is routine, and no interrupt.
	mayBeCancelled bool
	// readOnly says that the step may change nothing. allTraces also reads the past of the guests that run.
	readOnly, allTraces bool
	// avoidsUpdate selects guests that are started only on a node without the update; it may be nil.
	avoidsUpdate func(verdict.Verdict) bool
	// leaves names a node on which no guest is started, because a start has just failed there.
	leaves string

	start, move, awaitHA time.Duration
}

func newClosing(t module.Target) closing {
	return closing{t: t, start: startLimit, move: 2 * time.Hour, awaitHA: startLimit}
}

// guestStates is the state of the selected guests at one time.
type guestStates struct {
	*world
	cluster verdict.Cluster
	// verdicts omits the guests that run, unless the step reads all traces.
	verdicts []verdict.Verdict
	// attempts are by guest ID.
	attempts map[int]attempt
	// unlocked says that the step has unlocked a guest that runs.
	unlocked bool
}

func (f guestStates) of(id int) verdict.Verdict {
	return lists.First(f.verdicts, func(v verdict.Verdict) bool { return v.Guest.ID == id })
}

func (f guestStates) down() []verdict.Verdict {
	return lists.Filter(f.verdicts, func(v verdict.Verdict) bool { return v.Cause != "" && !v.Forgotten })
}

// standsStill is how long the step waits for the cause of a stop to show.
const standsStill = time.Minute

// startGrace lets a start finish when the end of a soak cancels the step. Without its connection, the task would fail.
const startGrace = time.Minute

// run judges the guests, notifies those that are down, starts them, and judges again.
func (c closing) run(ctx context.Context) (guestStates, error) {
	f := c.read(ctx)
	if c.reverts && !c.readOnly && c.rejoinTargets(ctx, f) {
		f = c.read(ctx)
	}
	isSettling := func(v verdict.Verdict) bool { return v.Settling }
	if !c.hurried && !c.readOnly && slices.ContainsFunc(f.verdicts, isSettling) {
		limit := standsStill
		if slices.ContainsFunc(f.verdicts, func(v verdict.Verdict) bool { return v.Settling && v.Difference && v.Cause == asfound.Busy }) {
			limit = max(limit, c.start) // The task may be a slow start.
		}
		settle := module.Condition{Name: "the guests have settled", Timeout: limit, Every: 5 * time.Second, Check: func(waiting context.Context) error {
			if now := c.read(waiting); waiting.Err() == nil {
				f = now
			}
			if v, settling := lists.Find(f.verdicts, isSettling); settling {
				return errors.New(v.Saw())
			}
			return nil
		}}
		_ = c.t.WaitFor(ctx, settle) // A guest that has not settled is judged as it is.
	}
	if ctx.Err() != nil {
		return f, context.Cause(ctx)
	}
	c.remember(ctx, f)
	if c.readOnly {
		return f, nil
	}
	if c.mayBeCancelled {
		var stop func()
		ctx, stop = wait.WithGrace(ctx, startGrace)
		defer stop()
	}
	c.notify(f, false)
	unlocked := c.unlockRunning(ctx, f)
	if starting := lists.Filter(f.verdicts, c.starts); len(starting) > 0 {
		attempts := c.startAll(ctx, f, starting)
		if f = c.read(ctx); ctx.Err() != nil {
			return f, context.Cause(ctx)
		}
		f.addAttempts(attempts)
		c.remember(ctx, f)
		for _, v := range starting {
			if now, _ := f.Guest(v.Guest.ID); f.of(now.ID).Cause == "" {
				c.recordRecovery(v, now, f.Now)
			}
		}
	}
	c.notify(f, !c.hurried)
	f.unlocked = unlocked
	return f, nil
}

func (c closing) starts(v verdict.Verdict) bool {
	return v.Starts && (c.mayStart == nil || c.mayStart(v))
}

// read judges the selected guests on fresh reads. It changes nothing.
func (c closing) read(ctx context.Context) guestStates {
	record := readFound(ctx, c.t)
	ids := c.selected(record)
	if len(ids) == 0 {
		return guestStates{world: &world{Site: &guest.Site{}}, cluster: verdict.Cluster{Record: record}}
	}
	// A stored answer may be older than the end that has prompted this read.
	return c.judge(ctx, readGuests(transport.Afresh(ctx), c.t, ids, c.selects == nil), record, ids)
}

func (c closing) selected(record *asfound.Record) []int {
	return lists.Filter(record.IDs(), func(id int) bool { return c.selects == nil || c.selects(id, record.Guests[id]) })
}

// judge applies the rule to a cluster that has been read. It reads traces only if a guest needs them.
func (c closing) judge(ctx context.Context, w *world, record *asfound.Record, ids []int) guestStates {
	for _, id := range ids {
		if g := record.Guests[id]; c.mayStop != nil {
			g.MayStop = slices.Contains(c.mayStop, strconv.Itoa(id))
			record.Guests[id] = g
		}
	}
	f := guestStates{world: w, cluster: verdict.Cluster{Record: record, Site: w.Site, Policy: accept.PolicyOf(c.t), CountsCrashes: c.failed}}
	if !c.allTraces {
		ids = slices.DeleteFunc(slices.Clone(ids), f.cluster.IsUp)
	}
	if len(ids) == 0 {
		return f
	}
	nodes := presentNodes(c.t)
	if w.Members != nil && w.Quorate { // A node that is being worked on has the traces of the guests that have left it.
		nodes = lists.Filter(c.t.Cluster().Nodes, w.Online)
	}
	f.cluster.ReadTraces(ctx, nodes, c.t.Conn, ids)
	f.verdicts = f.cluster.Judge(ids)
	drains := map[string]*ledger{}
	for i, v := range f.verdicts {
		home := v.Found.Home
		if !v.AwaitsReturn() || home == c.returning {
			continue
		}
		if _, read := drains[home]; !read {
			drains[home], _ = readLedger(ctx, c.t, home) // If its node does not answer, the guest is not down on purpose.
		}
		if l := drains[home]; l != nil && !(c.failed && l.DrainedBy(c.t.Run())) {
			f.verdicts[i] = v.Held()
		}
	}
	return f
}

// remember stores the causes, and that other guests run again.
func (c closing) remember(ctx context.Context, f guestStates) {
	if c.readOnly || f.cluster.Site == nil {
		return
	}
	editFound(ctx, c.t, f.Now, func(r *asfound.Record) {
		for _, id := range c.selected(r) {
			judged, known := f.cluster.Record.Guests[id]
			if !known {
				continue
			}
			entry := r.Guests[id]
			entry.MayStop = judged.MayStop
			r.Guests[id] = entry
			switch v := f.of(id); {
			case v.Forgotten:
				delete(r.Guests, id)
			case v.Cause != "":
				entry.Awaited = entry.Awaited || !c.hurried && v.Settling
				r.Guests[id] = v.Remembered(entry)
			case f.Members != nil:
				g, _ := f.Guest(id)
				r.Running(id, verdict.Entry(g, f.Now))
			}
		}
	})
}

// notify reports the differences at once, so that nobody learns of them only after a long wait. Until the step has tried
// to start the guests, it omits those whose outage is part of the work.
func (c closing) notify(f guestStates, tried bool) {
	for _, v := range f.down() {
		isPlanned := v.Cause == asfound.Pxrun || v.Cause == asfound.NodeDown && v.Found.Stops
		mayPass := isPlanned || slices.Contains([]asfound.Cause{asfound.Restart, asfound.EarlyEnd, asfound.Busy}, v.Cause)
		if v.Difference && (tried || !mayPass || v.Failure != "" || v.HAGaveUp()) {
			moves.RecordFailedStart(c.t, v.Guest.Node, v.Guest, errors.New(v.Why()))
		}
	}
}

// recordRecovery reports that the step has started a guest. The end of the run lists the outages that nobody had planned.
func (c closing) recordRecovery(was verdict.Verdict, now guest.Guest, at time.Time) {
	moves.RecordRecovery(c.t, now.Node, now)
	if (was.Cause == asfound.Pxrun || was.Cause == asfound.Migration) && !was.Since.IsZero() {
		c.t.Record(now.Node, module.Downtime{Guest: now.String(), How: "stopped", Took: at.Sub(was.Since)})
	}
}

// readGuests reads the configurations, and asks the nodes of some guests what runs there. With everyNode, it also takes a census.
// Without quorum, it returns what the nodes still know.
func readGuests(ctx context.Context, t module.Target, ids []int, everyNode bool) *world {
	nodes := presentNodes(t)
	w := &world{}
	if everyNode {
		w = readCensus(ctx, t, nodes)
	} else if site, err := members.Ask(ctx, nodes, func(ctx context.Context, node string) (*guest.Site, error) {
		return moves.ReadFrom(ctx, t, node)
	}); err == nil {
		w.Site, w.actor = site, site.From
		w.Nodes = readRunningOn(ctx, t, lists.Filter(nodes, func(node string) bool {
			return site.Online(node) && slices.ContainsFunc(site.Guests, func(g guest.Guest) bool {
				_, wanted := slices.BinarySearch(ids, g.ID)
				return wanted && g.Node == node
			})
		}))
		w.discountBackups(ctx, t)
	}
	if w.Site == nil {
		w.Site = &guest.Site{Nodes: readRunningOn(ctx, t, nodes), Now: t.WallTime()}
	}
	for i, g := range w.Guests { // The cluster's status is seconds old, and a migration pauses a VM.
		if runs, _ := w.Runs(g); runs && g.Kind == guest.VM && g.Lock == "migrate" && slices.Contains(ids, g.ID) {
			state, _ := moves.QEMUState(ctx, t, g.Node, g.ID) // The rule reports a state that cannot be read.
			w.Guests[i].Status = cmp.Or(state, "unknown")
		}
	}
	return w
}

// judgeSince applies the rule to one guest that ran on a node at a Unix time. site has asked the guest's present node.
func judgeSince(ctx context.Context, t module.Target, site *guest.Site, g guest.Guest, ranOn string, since int64) verdict.Verdict {
	entry := verdict.Entry(g, time.Unix(since, 0))
	entry.Node = ranOn
	cluster := verdict.Cluster{Record: asfound.New(), Site: site}
	cluster.Record.Guests[g.ID] = entry
	cluster.ReadTraces(ctx, lists.AppendNew([]string{ranOn}, g.Node), t.Conn, []int{g.ID})
	return cluster.Judge([]int{g.ID})[0]
}
