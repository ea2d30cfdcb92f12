// Package incidents stops an update that goes from node to node, once something has happened since it began (ADR 100).
package incidents

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

const (
	// patience is how long a doubt may last, such as the silence of an agent whose guest reboots.
	patience  = 5 * time.Minute
	lookEvery = 15 * time.Second
	// abandonedAfter ends an unfinished update without an open incident. What happens later says little about it.
	abandonedAfter = 14 * 24 * time.Hour
)

// Watch implements module.Watch.
type Watch struct {
	// tested maps nodes to their testedTools. A healthy node returns to service without waiting for busy.
	tested sync.Map

	// busy guards the rest. It is held during waits, so it is a channel.
	busy chan struct{}
	// record is nil before the first look. stored says that the cluster has one, outdated that that one differs.
	record           *record
	stored, outdated bool
	reading          incident.Reading
	doubts           []incident.Incident
	// reads remembers the answers of reading, for the partialPolls that have followed it.
	reads        frame.Poll
	partialPolls int
	// scope selects the functions to try. begun has the hosts that BeforeChange has seen, and unfinished is such a
	// host during a further call.
	scope      incident.Scope
	begun      map[string]bool
	unfinished []string
	// elsewhere are the incidents of other clusters. They go into the record, so that they bind any resume.
	elsewhere          []incident.Incident
	dismissedElsewhere []incident.Dismissed
	// unlogged are lines about dismissed events. loggedMore says that the stored record does not know all logged lines.
	unlogged   []string
	loggedMore bool
	// finish are the nodes that an earlier process has left out of service with the update.
	finish  []string
	refused bool
	// polling is set during Poll. waited is how long the doubts have been waited for, in all calls.
	polling bool
	waited  time.Duration
	// tend may be nil. ends counts the unexplained ends of containers that it knows, and endedAgain has its findings.
	tend       Tend
	ends       int
	endedAgain map[string]time.Time

	// announced are the incidents that the run has been alerted to, and announcedDoubts the doubts.
	announced, announcedDoubts []incident.Incident
}

var _ module.Watch = (*Watch)(nil)

// New returns a watch that has not looked yet.
func New() *Watch {
	return &Watch{busy: make(chan struct{}, 1), scope: incident.DuringUpdate, begun: map[string]bool{}}
}

func (w *Watch) lock() (unlock func()) {
	w.busy <- struct{}{}
	return func() { <-w.busy }
}

// Unfinished implements module.Watch.
func (w *Watch) Unfinished() bool {
	defer w.lock()()
	return w.stored
}

// Plan implements module.Watch. A node that is out of service may still be finished while it is in the cluster, so then it only warns.
func (w *Watch) Plan(ctx context.Context, t module.Target) error {
	defer w.lock()()
	defer w.useScope(incident.OnlyPending)()
	earlier, err := load(ctx, t)
	if _, damaged := errors.AsType[*module.Refusal](err); damaged {
		return err
	}
	if earlier == nil { // a cluster without quorum is for other gates
		return nil
	}
	w.begin(ctx, t, earlier)
	w.judge(t, false)
	open := slices.Concat(w.record.Open, w.doubts)
	isMember := func(node string) bool { return pve.CauseOf(w.reading.Report.Lost, node) == "" }
	if len(w.record.Open) > 0 && !slices.ContainsFunc(w.halfDone(t), isMember) {
		return w.refuse(t, open)
	}
	if readiness.IsCheck(ctx) {
		return w.refuse(t, w.blockingNextNode(t))
	}
	for _, i := range w.record.Open {
		t.Warn("", "no more nodes will be upgraded unless the incident "+i.Problem().Name()+" is accepted: "+i.Event())
	}
	for _, i := range w.doubts {
		t.Warn("", "no more nodes will be upgraded while this fault lasts: "+i.Event())
	}
	return nil
}

// blockingNextNode returns the incidents that would keep a run from starting another node. Finishing a node may clear
// a doubt, and other checks report the nodes that cannot be read.
func (w *Watch) blockingNextNode(t module.Target) []incident.Incident {
	if len(w.halfDone(t)) > 0 {
		return w.record.Open
	}
	return slices.Concat(w.record.Open, lists.Filter(w.doubts, func(i incident.Incident) bool { return i.Kind != incident.Unread }))
}

// BeforeHost implements module.Watch.
func (w *Watch) BeforeHost(ctx context.Context, t module.Target) ([]string, error) {
	defer w.lock()()
	if err := w.look(ctx, t); err != nil {
		return nil, err
	}
	if len(w.halfDone(t)) > 0 { // its own turn waits until it is healthy
		return w.finish, w.conclude(ctx, t, nil)
	}
	return nil, w.settleAndTend(ctx, t)
}

// BeforeChange implements module.Watch. The record is on the cluster before the first change.
func (w *Watch) BeforeChange(ctx context.Context, t module.Target, host string) error {
	defer w.lock()()
	defer w.leaveUntried(host)()
	if t.Block() != nil && slices.Contains(w.finish, host) {
		if !w.stored {
			_ = w.store(ctx, t) // a rollback mends a node also without quorum
		}
		return nil
	}
	w.lookElsewhere(ctx, t)
	if err := w.look(ctx, t); err != nil {
		return err
	}
	if err := w.settleAndTend(ctx, t); err != nil || w.stored {
		w.refused = err != nil
		return err
	}
	return w.store(ctx, t)
}

// End implements module.Watch.
func (w *Watch) End(ctx context.Context, t module.Target, how module.Ending) error {
	defer w.lock()()
	defer w.useScope(scopeAt(how))()
	if how == module.BlockFailed && (w.refused || !w.stored) {
		return nil
	}
	if err := w.look(ctx, t); err != nil {
		return err
	}
	var err error
	if how == module.BlockFailed { // the failure is not delayed by a wait
		err = w.conclude(ctx, t, lists.Filter(w.doubts, func(i incident.Incident) bool { return i.Kind == incident.Redundancy }))
	} else {
		err = w.settleAndTend(ctx, t)
	}
	if err == nil && w.record.Update != nil && how == module.BlockComplete {
		return w.endRollback(ctx, t)
	}
	if err != nil || !w.stored || w.record.Update != nil || !w.over(t, how) {
		w.storeLogged(ctx, t)
		return err
	}
	return remove(ctx, t)
}

// over reports whether no node is left to protect: all have the update, or none has, or the work was only a reboot.
func (w *Watch) over(t module.Target, how module.Ending) bool {
	updated := w.reading.Updated(w.record.Baseline)
	if len(updated) == 0 && w.reading.Complete() && len(w.reading.Report.OutOfService) == 0 {
		return true
	}
	// A node that cannot be read may have got packages from the run that has stored the baseline.
	knowsAll := w.reading.Complete() || w.record.Run == t.Run()
	onlyRebooted := knowsAll && len(slices.Concat(slices.Collect(maps.Values(updated))...)) == 0
	if how == module.BlockComplete && onlyRebooted {
		return true
	}
	return how == module.BlockComplete && !slices.ContainsFunc(t.Cluster().Nodes, func(node string) bool {
		_, has := updated[node]
		return !has && !t.Selected(node) && !offline.Skips(t, node) // a node may stay off for months
	})
}

// begin makes the first reading: against the mark of an unfinished update, or for a new mark.
func (w *Watch) begin(ctx context.Context, t module.Target, earlier *record) {
	rollingBack := earlier != nil && earlier.Update != nil
	inRollback := t.Upgrade().RollsBack()
	if inRollback && !rollingBack {
		w.beginRollback(ctx, t, earlier)
		return
	}
	if rollingBack && !inRollback { // an unfinished rollback has settled nothing
		earlier.Open, earlier.Update = slices.Concat(earlier.Update.Open, earlier.Open), nil
	}
	w.record, w.stored = earlier, earlier != nil
	if earlier != nil {
		w.closeResolvedElsewhere(ctx, t)
		w.read(ctx, t, earlier.Baseline)
		updated := w.reading.Updated(earlier.Baseline)
		w.finish = lists.Filter(w.halfDone(t), func(node string) bool {
			_, has := updated[node]
			return has || (earlier.Update != nil && slices.Contains(earlier.Update.Out, node))
		})
		if len(earlier.Open) > 0 || earlier.Update != nil || earlier.Baseline.Age(w.reading) < abandonedAfter {
			return
		}
		w.find(earlier, incident.Run{Upgrading: true, Abandoned: true})
	}
	w.read(ctx, t, incident.Baseline{})
	w.record, w.outdated = &record{Format: format, Run: t.Run(), Baseline: w.reading.Baseline()}, true
}

func (w *Watch) read(ctx context.Context, t module.Target, since incident.Baseline) {
	w.partialPolls = 0
	w.reads.BeginFull()
	w.reading = w.readNodes(ctx, t, since)
}

func (w *Watch) readNodes(ctx context.Context, t module.Target, since incident.Baseline) incident.Reading {
	nodes, connect := w.readable(ctx, t)
	connect = w.reads.WrapAll(connect)
	return incident.ReadAndTest(ctx, nodes, connect, pve.WantedCluster(t.Cluster(), t.Site()), since, w.trial(t))
}

func (w *Watch) look(ctx context.Context, t module.Target) error {
	if w.record != nil && !w.record.Baseline.IsZero() {
		w.adoptTestedTools(t)
		w.read(ctx, t, w.record.Baseline)
	} else {
		earlier, err := load(ctx, t)
		if err != nil && !rollbacks.Tolerates(t).NoQuorum { // the update may have cost the quorum
			return err
		}
		w.begin(ctx, t, earlier)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if w.record.Baseline.IsZero() {
		return errors.New("cannot check for incidents: no node is reachable")
	}
	w.judge(t, false)
	w.logDismissed(t)
	return nil
}

func (w *Watch) out(t module.Target) []string {
	return slices.Concat(t.Block().Out(), t.Rules().OfflineNodes())
}

// halfDone are the nodes that are out of service, although this process does not work on them.
func (w *Watch) halfDone(t module.Target) []string {
	return lists.Filter(t.Cluster().Nodes, func(node string) bool {
		return w.reading.Report.OutOfService[node] && !slices.Contains(w.out(t), node)
	})
}

// lookElsewhere asks the other clusters of a round. A silent one does not stop a run: no cluster needs another.
func (w *Watch) lookElsewhere(ctx context.Context, t module.Target) {
	if rollbacks.Tolerates(t).DistantTrouble {
		return
	}
	found, dismissed, err := incident.Elsewhere(ctx)
	if err != nil {
		t.Warn("", "cannot check other clusters for incidents: "+err.Error())
	}
	w.elsewhere = found
	w.dismissedElsewhere = dismissed
}

// judge brings the record up to the last reading.
func (w *Watch) judge(t module.Target, lasted bool) {
	own := lists.Filter(w.doubts, func(i incident.Incident) bool { return !slices.ContainsFunc(w.elsewhere, i.Repeats) })
	found := w.find(w.record, incident.Run{Upgrading: true, Out: w.excused(t), Doubts: own, EndedAgain: w.endedAgain, Policy: accept.PolicyOf(t)})
	found = slices.Concat(found, lists.Filter(w.doubts, w.reading.LeavesOpen), w.elsewhere)
	policy := accept.PolicyOf(t)
	w.closeRepaired(t)
	next, doubts := w.record.judge(found, policy, lasted)
	for _, name := range next.Accepted[len(w.record.Accepted):] {
		i := latest(name, found, w.record.Open)
		why, _ := policy.Excuses(i.Problem())
		t.Record(i.Node, accept.Excused(module.Reading{Gate: "incidents", Saw: i.Event(), Want: "no incident"}, i.Problem(), why))
	}
	w.outdated = w.outdated || w.reading.HasBaselines()
	if len(doubts) == 0 {
		next.Baseline = next.Baseline.Follow(w.reading)
	}
	next.Baseline = next.Baseline.WithResults(w.reading, slices.Concat(next.Open, doubts))
	w.outdated = w.outdated || !next.sameIncidents(*w.record)
	if len(newAmong(doubts, w.doubts)) == len(doubts) {
		w.waited = 0
	}
	w.record, w.doubts = &next, doubts
}

// settle waits until the doubts have passed or have lasted, unless there is an incident anyway.
func (w *Watch) settle(ctx context.Context, t module.Target) error {
	began := time.Now()
	for len(w.doubts) > 0 && len(w.record.Open) == 0 {
		limit := w.waitLimit(t)
		if w.waited == 0 {
			t.Warn("", fmt.Sprintf("waiting up to %.0f minutes for this fault to clear: %s", limit.Minutes(), w.doubts[0].Event()))
		}
		if max(w.waited, time.Since(began)) >= announceAfter { // reading a silent node takes time too
			w.announceDoubts(t)
		}
		if w.waited >= limit {
			w.judge(t, true)
			break
		}
		if err := t.Sleep(ctx, lookEvery); err != nil {
			return err
		}
		w.waited += lookEvery
		if w.waited < limit && w.pollDoubts(ctx, t) { // only a full reading turns a doubt into an incident
			continue
		}
		if len(w.elsewhere) > 0 {
			w.lookElsewhere(ctx, t)
		}
		if err := w.look(ctx, t); err != nil {
			return err
		}
	}
	return w.conclude(ctx, t, w.doubts)
}

// conclude stores what has changed, and refuses the open incidents and the given doubts.
func (w *Watch) conclude(ctx context.Context, t module.Target, doubts []incident.Incident) error {
	w.announceIncidents(t)
	var unsaved error
	binds := w.stored || len(w.elsewhere) > 0
	if binds && w.outdated {
		unsaved = w.store(ctx, t)
	}
	return errors.Join(w.refuse(t, slices.Concat(w.record.Open, doubts)), unsaved)
}

func (w *Watch) store(ctx context.Context, t module.Target) error {
	if err := save(ctx, t, *w.record); err != nil {
		return err
	}
	w.stored, w.outdated = true, false
	w.loggedMore = false
	return nil
}

func (w *Watch) refuse(t module.Target, open []incident.Incident) error {
	fix := fixForward
	switch {
	case t.Upgrade().RollsBack():
		fix = fixRollback
	case incident.CanRollBack(open) && len(t.Site().Clusters) > 1:
		fix = fixBack + rollbacks.Command + " --cluster " + t.Cluster().Name
	case incident.CanRollBack(open):
		fix = fixBack + rollbacks.Command
	}
	mark := w.record.Baseline
	return refusal(open, w.reading.LeftDown(mark, open), w.reading.Updated(mark), fix)
}
