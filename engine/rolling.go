package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/sourcegraph/conc"
)

// rolling takes the hosts of a block through its steps, a window of them at a time.
func (r *run) rolling(ctx context.Context, b *Rolling, only []string) bool {
	order, err := r.over(b, only)
	if err != nil {
		r.fail(event.Failed, fmt.Sprintf("rolling %q: %v", b.Name, err))
		r.explain(b, err.Error())
		return false
	}
	roll := &rolling{
		r: r, b: b, hosts: order, w: newWindow(order, b), began: r.e.cfg.Clock.Now(), total: len(order),
		works: map[string]*hostWork{}, seen: map[string]time.Time{},
	}
	roll.w.max = cmp.Or(limitOf(r.courses, b.Name), roll.w.max)
	concerned := order
	if cl := r.b.rb.Cluster; cl != nil { // a rejection also binds a run that is limited to other nodes
		concerned = slices.Concat(order, cl.Nodes)
	}
	roll.terms = blockProgress(r.e.earlierTerms(), b.Name, concerned, r.e.cfg.FinishBegun)
	roll.watch = r.e.newBlockWatch(r.b, b, order, r.results.view())
	watched := roll.watch
	roll.monitor = newSoakMonitor(r, b, watched)
	r.watches.Store(b, watched)
	r.putPastResults(b, order)
	roll.through(ctx)
	r.passed.Store(b, roll.began)
	roll.endWatch(ctx)
	for _, rec := range r.recordsOf(b) {
		r.completeResults(rec.n, order)
		if len(order) == 0 {
			rec.begin(r.e.cfg.Clock.Now())
			rec.skip(noHosts)
		}
		if rec.begun && len(order) > 0 {
			r.stepDone(ctx, rec)
		}
	}
	w := roll.w
	if r.b.rb.rescue {
		r.rollback.allHostsDone = len(w.done) == len(order)
	}
	if w.reason == "" {
		return true
	}
	r.e.owe(roll.currentTerms().Owed()) // a script may try the block again
	status := event.Failed
	if w.refused {
		status = event.Refused
	}
	for _, rec := range r.recordsOf(b) {
		for _, o := range rec.outcomes {
			if isFailure(o.status) && !rec.n.repaired && o.handled == "" {
				status = o.status
			}
		}
	}
	r.explain(b, w.reason)
	if w.postponed && len(w.failed) == 0 {
		r.failWith(&RunError{Status: status, postponed: true, Reason: fmt.Sprintf("%d of %s done, %d left for the next run. %s",
			len(w.done), humanize.Count(len(order), "node"), len(w.left), w.reason)})
		return false
	}
	if w.warning != "" {
		r.e.tell(ctx, "", "", event.Warning{Text: w.warning})
	}
	if w.refused {
		r.e.tell(ctx, "", "", event.Warning{Text: w.reason})
	}
	r.rollback.startForFailedHosts(ctx, b, watched, w.out(), w.reason)
	r.fail(status, fmt.Sprintf("rolling %q ended early: %s", b.Name, w.reason))
	return false
}

// rolling is a block under way. Its fields, but for terms, are the property of the goroutine that runs through.
type rolling struct {
	r     *run
	b     *Rolling
	hosts []string
	w     *window
	works map[string]*hostWork
	seen  map[string]time.Time // when the work of a host was last found out
	began time.Time
	count int // hosts begun
	total int // of those that are to be
	// unclosed are idle hosts whose turn an earlier process has left open.
	unclosed []string
	ends     chan turn     // how turns have ended
	retry    time.Duration // Course.Retry of the last course
	watch    *blockWatch   // nil if it has none
	monitor  *soakMonitor
	// trials and favor are those of the last course. trial is the one that is open.
	trials []module.Trial
	favor  map[string]string
	trial  *activeCanaryTest
	// remaining estimates the rest of the run from the last course.
	remaining time.Duration

	mu    sync.Mutex
	terms event.Terms
}

// turn is how a host's turn ended.
type turn struct {
	host string
	ok   bool
	// asItWas says that a host that failed was put back as it was before its turn.
	asItWas bool
}

func (g *rolling) through(ctx context.Context) {
	r, w := g.r, g.w
	for _, h := range g.hosts {
		if _, out := r.droppedAt(h); out {
			w.leaveOut(h)
			g.total--
		}
	}
	r.e.links.forget(everyHost)
	g.look(ctx, w.left)
	g.refuseStale()
	g.ends = make(chan turn, len(g.hosts)) // so that nobody waits for us while we wait for an approval
	var hosts conc.WaitGroup
	defer hosts.Wait()
	for {
		if err := r.blocked(); err != nil {
			w.halt(err.Error())
		}
		for {
			host, ok := g.next(ctx)
			if !ok {
				break
			}
			w.begin(host)
			g.publish()
			steps, trial := g.stepsFor(host), canaryTestOf(g.trials, host)
			hosts.Go(func() { g.ends <- g.turn(ctx, host, steps, trial) })
		}
		g.publish()
		if len(w.away) == 0 {
			for w.reason == "" && len(w.left) == 0 && len(g.unclosed) > 0 { // nothing follows them, so only their end is due
				g.obey(ctx, g.decide("", 0))
			}
			return
		}
		g.awaitTurn(ctx)
	}
}

// awaitTurn waits until a turn ends, or until the Roller wants to be asked again.
func (g *rolling) awaitTurn(ctx context.Context) {
	var timer conc.WaitGroup
	defer timer.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	due := make(chan struct{})
	if retry := g.retry; retry > 0 {
		timer.Go(func() {
			if g.r.e.cfg.Clock.Sleep(ctx, retry) == nil {
				close(due)
			}
		})
	}
	g.retry = 0
	select {
	case end := <-g.ends:
		g.ended(end)
	case <-g.canaryPassed():
		g.trial = nil
		g.collect()
	case <-due:
		g.collect()
	}
}

func (g *rolling) ended(end turn) {
	if err := g.r.stopped(); err != nil {
		g.w.halt(err.Error()) // before the turn that it cut off counts as a failure
	}
	g.w.ended(end.host, end.ok)
	if g.trial != nil && g.trial.Second == end.host {
		g.trial.stopChecks()
		g.trial = nil
	}
	if end.asItWas {
		g.w.restored = append(g.w.restored, end.host)
	}
	g.publish()
}

// collect takes note of the turns that ended while something was waited for: what became of them decides whether another host may begin.
func (g *rolling) collect() {
	for {
		select {
		case end := <-g.ends:
			g.ended(end)
		default:
			if err := g.r.blocked(); err != nil {
				g.w.halt(err.Error())
			}
			return
		}
	}
}

// stepsFor are the steps for a host: all, or on an idle one those that an earlier run has left undone and those that clear up.
func (g *rolling) stepsFor(host string) []Step {
	w := g.works[host]
	if w == nil || !w.cleanUp {
		return g.b.Steps
	}
	p, _ := g.r.b.partsOf(g.b)
	var steps []Step
	var tasks []*node
	for i, step := range g.b.Steps {
		under := g.r.b.under(step)
		clearsUp := i >= p.tail && !w.inService
		if clearsUp || slices.ContainsFunc(under, func(n *node) bool { return slices.Contains(w.unfinished, n) }) {
			steps = append(steps, step)
			tasks = append(tasks, under...)
		}
	}
	g.r.skipped(g.b, host, func(n *node) bool { return !slices.Contains(tasks, n) })
	g.r.putResults(g.b, host, w.results)
	return steps
}

// turn takes a host through the steps, lets it soak, and does what is between hosts. trial is to prove the host.
func (g *rolling) turn(ctx context.Context, host string, steps []Step, trial module.Trial) turn {
	r, start := g.r, g.r.e.cfg.Clock.Now()
	orphans := r.e.orphanedUndos(r.b, g.b, host, r.undos.listPending())
	endWork := r.beginActivity(host, module.Working)
	ok := r.steps(ctx, steps, []string{host})
	endWork()
	if _, out := r.droppedAt(host); out || r.cutShort(g.b, host) {
		ok = false
	}
	if ok {
		r.undos.resolveHostUndos(ctx, g.b, host, workSucceeded) // before the soak, which must see the host as it will stay
		r.undos.runOrphanedUndos(ctx, orphans)
	}
	unfinished := false
	if ok && len(r.blockOf(g.b, host).Later) > 0 {
		ok, unfinished = g.soakHost(ctx, host, trial)
	} else if ok && g.soakLastHost(ctx, host) {
		unfinished = true
	} else if ok {
		between := r.b.under(&Parallel{Steps: g.b.Between})
		checks := r.b.checksAfterLastHost(g.b, host)
		checking := r.b.under(&Parallel{Steps: checks})
		r.skipped(g.b, host, func(n *node) bool { return slices.Contains(between, n) && !slices.Contains(checking, n) })
		ok = r.steps(ctx, checks, []string{host}) && !r.cutShort(g.b, host)
	}
	if ok && !unfinished {
		r.undos.resolveHostUndos(ctx, g.b, host, workSucceeded)
	}
	asItWas := !ok && r.undos.revertHost(ctx, g.b, host)
	done := event.NodeDone{Block: g.b.Name, Status: event.OK, Duration: r.e.cfg.Clock.Now().Sub(start), Unfinished: unfinished}
	if unfinished && g.monitor.incident() != nil {
		done.Reason = "an incident ended its soak"
	}
	if !ok {
		done.Status = event.Failed
		if r.stopped() != nil {
			done.Status = event.Cancelled
		}
		if step, out := r.droppedAt(host); out {
			done.Reason = "in " + step
			if n := r.b.findTaskAfterWork(g.b, func(n *node) bool { return n.task.Path == step }); n != nil {
				done.FailedTask = n.task.Name
			}
		}
	}
	if ok && !unfinished || !r.e.isHandingOver() { // else the turn goes on in the next process
		g.record(ctx, host, done)
	}
	return turn{host, ok, asItWas}
}

// publish makes the state of the block known to its tasks.
func (g *rolling) publish() {
	g.r.mu.Lock()
	defer g.r.mu.Unlock()
	if g.r.blocks == nil {
		g.r.blocks = map[*Rolling]module.Block{}
	}
	g.r.blocks[g.b] = module.Block{
		Name: g.b.Name, Away: slices.Clone(g.w.away), Later: slices.Clone(g.w.left), Done: slices.Clone(g.w.done),
		Failed: g.w.out(), Favor: g.favor,
	}
}

// blockOf is the state of a block as a host in it sees it.
func (r *run) blockOf(b *Rolling, host string) *module.Block {
	if b == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	state := r.blocks[b]
	state.Name, state.Away, state.Failed = b.Name, lists.Without(state.Away, host), lists.Without(state.Failed, host)
	return &state
}

// next is the host that is to be begun now; false if none may, be it for now or for good.
func (g *rolling) next(ctx context.Context) (string, bool) {
	w := g.w
	for w.ready() && g.trial == nil && ctx.Err() == nil {
		if g.skipIdle(ctx) {
			continue
		}
		if v := g.decide("", 0); v.action != proceed {
			g.obey(ctx, v)
			continue
		}
		host, takes, ok := g.choose(ctx)
		if !ok {
			return "", false
		}
		if len(g.ends) > 0 {
			g.collect() // a turn ended while the Roller looked, and may have failed
			continue
		}
		if !g.fresh(ctx, host) {
			continue
		}
		v := g.decide(host, takes)
		if v.action != proceed {
			g.obey(ctx, v)
			continue
		}
		g.count++
		g.startCanaryTest(ctx, host, v.canaryLimit)
		takes += cmp.Or(v.canaryLimit, canaryTestBefore(g.trials, host).Wait)
		g.r.latestStarts.Store(host, g.snapshot(host, takes).earliestLimit().Add(-takes))
		g.record(ctx, host, event.NodeStarted{
			Block: g.b.Name, Index: g.count, Of: g.total, Takes: takes, First: v.first, Limit: limitOf(g.r.courses, g.b.Name),
			Remaining: g.remaining, Phases: g.phases(),
		})
		return host, true
	}
	return "", false
}

// skipIdle leaves the idle hosts alone and reports whether there were any.
func (g *rolling) skipIdle(ctx context.Context) bool {
	any := false
	for _, host := range slices.Clone(g.w.left) {
		work := g.works[host]
		if work == nil || work.idle == "" {
			continue
		}
		// Also where only the last tasks are left: the others are skipped, and prove nothing.
		for _, wish := range work.wishes {
			_ = g.r.undos.dropRevertedEarlier(ctx, wish.n, []string{host}, wish.changes) // the list stays longer than it must be
		}
		if !work.cleanUp {
			any = true
			g.w.skip(host)
			g.total--
			g.r.skipped(g.b, host, func(*node) bool { return true })
			g.r.putResults(g.b, host, work.results)
			g.r.undos.resolveHostUndos(ctx, g.b, host, workSucceeded)
			if g.r.b.rb.rescue {
				g.r.undos.runOrphanedUndos(ctx, g.r.e.orphanedUndos(g.r.b, g.b, host, g.r.undos.listPending()))
			}
			if err := g.r.blocked(); err != nil {
				g.w.halt(err.Error())
			}
			if g.currentTerms().Of(g.b.Name, host).Open {
				g.unclosed = append(g.unclosed, host)
				continue
			}
			g.record(ctx, host, event.NodeDone{Block: g.b.Name, Status: event.Skipped, Reason: work.idle})
		}
	}
	return any
}

// choose asks the Roller which host is next, or takes the first.
func (g *rolling) choose(ctx context.Context) (host string, takes time.Duration, ok bool) {
	r, w := g.r, g.w
	n, _ := r.b.roller(g.b)
	if n == nil {
		return preferredHost(g.currentTerms(), g.b.Name, w.left), 0, true
	}
	r.e.links.forget(everyHost)
	t := &target{e: r.e, b: r.b, run: r, block: r.blockOf(g.b, "")}
	course, err := g.nextCourseWithWatch(ctx, t)
	if err == nil && course.Restarts != "" {
		err = r.e.expectRestart(ctx, course.Restarts)
	}
	if err != nil {
		w.refuse(err.Error())
		r.mu.Lock()
		defer r.mu.Unlock()
		r.refused = refusals(err)
		return "", 0, false
	}
	if course.Retry > 0 && len(course.Next) == 0 && len(w.away) > 0 {
		g.retry = course.Retry
		return "", 0, false
	}
	g.trials, g.favor = course.Trials, course.Favor
	g.remaining = r.estimateFromCourse(n, course)
	r.e.tellCourse(ctx, n.task.Path, g.b.Name, course)
	next := lists.Common(course.Next, w.left)
	switch {
	case len(next) > 0:
		host = preferredHost(g.currentTerms(), g.b.Name, next)
		return host, course.Takes[host], true
	case len(w.away) == 0:
		w.refuse(course.Why)
	}
	return "", 0, false
}

// workStays is how long it may be believed that a host has something to do. What its tasks do is planned anew anyway: this only
// saves a host from being drained for nothing.
const workStays = 5 * time.Minute

// look finds out what hosts have to do.
func (g *rolling) look(ctx context.Context, hosts []string) {
	for host, work := range g.r.works(ctx, g.b, hosts) {
		g.works[host], g.seen[host] = work, g.r.e.cfg.Clock.Now()
	}
}

// refuseStale ends the block before its first host if one has work that was not approved: its task would refuse that only after the drain.
func (g *rolling) refuseStale() {
	for _, host := range g.w.left {
		if err := g.works[host].stale; err != nil {
			g.w.refuse(host + ": " + err.Error())
			return
		}
	}
}

// fresh reports whether the host still has something to do, right before its turn.
func (g *rolling) fresh(ctx context.Context, host string) bool {
	if g.r.e.cfg.Clock.Now().Sub(g.seen[host]) > workStays {
		g.look(ctx, []string{host})
	}
	return g.works[host].idle == "" || g.works[host].cleanUp
}

// over gives the hosts of a block in their order, within the selection.
func (r *run) over(b *Rolling, only []string) ([]string, error) {
	hosts, unknown, problems := r.b.rollingHosts(b, Scope{Results: r.results.view()})
	if problems.HasErrors() {
		return nil, problems
	}
	if unknown != nil {
		return nil, errors.New("cannot determine the block's hosts: " + unknown.Reason)
	}
	return r.e.among(r.b, hosts, only), nil
}

// recordsOf are the records of a block's tasks.
func (r *run) recordsOf(b *Rolling) []*record {
	return lists.Filter(r.records, func(rec *record) bool { return rec.n.block == b })
}

// cutShort reports whether a task of a block was begun on a host and not finished: that stops no further one, and its turn was not done all the same.
func (r *run) cutShort(b *Rolling, host string) bool {
	return slices.ContainsFunc(r.recordsOf(b), func(rec *record) bool {
		rec.mu.Lock()
		defer rec.mu.Unlock()
		o := rec.outcomes[host]
		return o != nil && o.status == event.Cancelled
	})
}

func (r *run) explain(b *Rolling, reason string) {
	for _, rec := range r.recordsOf(b) {
		rec.because(reason)
	}
}
