package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/sourcegraph/conc"
)

// Suppose that a guest crashes on the freshly upgraded pve1. That is an incident, and pve2 must not be upgraded. So the drain
// module gives a rolling block a watch, which detects incidents. The block asks it before each host, before the first change
// after a drain, before every installation of packages, and after the last host. If a run stops just before that final check, the
// next run makes up for it.
//
// In the plan and before each host, the block also asks for the course, which says which hosts come next. Both read the cluster,
// so they run concurrently.

// blockWatch is the watch of one rolling block. The module of the block's drain task provides it, and an incident is reported as a
// refusal of that task.
type blockWatch struct {
	module.Watch
	drainTask *node
	hosts     []string
	// checkedAfterDrain is the set of the hosts that have passed the check before their first change.
	checkedAfterDrain sync.Map
}

// newBlockWatch gives the drain task's arguments for each host to its module, which creates the watch. It returns nil if the module
// offers no watch, or if the block has no work to watch.
func (e *Engine) newBlockWatch(b *book, block *Rolling, hosts []string, results map[string]TaskResult) *blockWatch {
	drainTask, drainModule := b.roller(block)
	watcher, canWatch := drainModule.(module.Watcher)
	if _, hasWorkBesidesDrain := b.partsOf(block); !canWatch || !hasWorkBesidesDrain || len(hosts) == 0 {
		return nil
	}
	var args []any
	for _, host := range hosts {
		// Invalid arguments are left out. They are reported when the order of the hosts is planned.
		if drain := drainTask.callOf(e.scope(b, drainTask, b.host(host), nil, results)); drain.runs() {
			args = append(args, drain.args)
		}
	}
	w := watcher.Watch(&target{e: e, b: b, n: drainTask, hosts: b.inventory(hosts)}, args)
	if w == nil {
		return nil
	}
	return &blockWatch{Watch: w, drainTask: drainTask, hosts: hosts}
}

func (r *run) checkWatchBeforeChange(ctx context.Context, w *blockWatch, host string) error {
	// After a takeover, the watch would mistake the other controller's work for incidents. If the lease merely cannot be
	// confirmed, the watch still runs: it reports a silent host, and the lease is confirmed again before the change.
	if lost, ok := errors.AsType[*LostLeaseError](r.confirm(ctx, host)); ok {
		return lost
	}
	return w.runCheck(ctx, r.watchTarget(w, host), func(t module.Target) error { return w.BeforeChange(ctx, t, host) })
}

// endangersGuests reports whether a revert must keep guests away from a host of a rollback.
func (r *run) endangersGuests(ctx context.Context, block *Rolling, host string) (endangers bool) {
	w := r.watchOf(block)
	if w == nil {
		return false
	}
	err := w.runCheck(ctx, r.watchTarget(w, host), func(t module.Target) error {
		endangers = w.EndangersGuests(ctx, t, host)
		return nil
	})
	if endangers {
		r.e.tell(ctx, noStep, host, event.Warning{Text: "the guests stay where they run, because " + host + " has a fault that endangers guests"})
	}
	return endangers || err != nil
}

// watchTarget returns the target on which the watch runs for one host. It may write (acts), so that the watch can
// store its record.
func (r *run) watchTarget(w *blockWatch, host string) *target {
	return &target{e: r.e, b: r.b, run: r, acts: true, block: r.blockOf(w.drainTask.block, host)}
}

// runCheck calls a method of the watch on behalf of the drain task.
func (w *blockWatch) runCheck(ctx context.Context, t *target, check func(module.Target) error) error {
	t.n, t.hosts = w.drainTask, t.b.inventory(w.hosts)
	t.watchesIncidents = true
	err := guard(w.drainTask.spec.Name, func() error { return check(t) }) // A panic becomes an error.
	err = w.drainTask.rewriteAdvice(err)                                  // The advice names the runbook's arguments, instead of the task's.
	return cause(ctx, err)                                                // A cancellation gets its reason.
}

// isAlertWithoutLease reports whether a record is an alert of a run that has lost its lease. Such an alert may describe the
// work of the controller that has taken over, for example a reboot.
func (t *target) isAlertWithoutLease(r module.Record) bool {
	_, isAlert := r.(module.Alert)
	return isAlert && t.hasLostLease()
}

// BlockWatch implements module.Upgrade, through which a module gets the watch of its task's block.
func (t *target) BlockWatch() module.Watch {
	if t.isPlanning() {
		return nil
	}
	if w := t.run.watchOf(t.n.block); w != nil {
		return w.Watch
	}
	return nil
}

// watchOf returns nil if the block is not watched.
func (r *run) watchOf(block *Rolling) *blockWatch {
	value, _ := r.watches.Load(block)
	w, _ := value.(*blockWatch)
	return w
}

// planCourseAndWatch stores the order of a block's hosts in its plan, which fails if there is an incident. works says what the block
// has to do on each host.
func (p *planner) planCourseAndWatch(ctx context.Context, block *Rolling, plan *BlockPlan, hosts []string, works map[string]*hostWork) {
	watch := p.e.newBlockWatch(p.b, block, hosts, p.results.view())
	if watch == nil {
		p.course(ctx, block, plan, hosts, works)
		return
	}
	plan.LastSoak = p.b.lastSoak(block, watch)
	var incidents error
	var both conc.WaitGroup
	both.Go(func() { p.course(ctx, block, plan, hosts, works) })
	both.Go(func() {
		incidents = watch.runCheck(ctx, &target{e: p.e, b: p.b}, func(t module.Target) error { return watch.Plan(ctx, t) })
	})
	both.Wait()

	p.keepWatchForRun(block, watch)
	if incidents != nil {
		watch.failBlockPlan(plan, incidents)
	}
}

// keepWatchForRun saves the plan's watch, because an automatic rollback needs the incidents that it has found.
//
// A watch is Unfinished if an earlier run has upgraded hosts, but has stopped before its final check for incidents. This run
// must make that check even if it has no other work. endUnfinishedWatches does so, with the new watch that is stored here.
func (p *planner) keepWatchForRun(block *Rolling, watch *blockWatch) {
	p.b.watched.Store(block, watch)
	if watch.Unfinished() {
		p.b.unfinished.Store(block, p.e.newBlockWatch(p.b, block, watch.hosts, p.results.view()))
	}
}

// failBlockPlan adds incidents to the errors of a block's plan, in the name of the task that drains the hosts.
func (w *blockWatch) failBlockPlan(plan *BlockPlan, incidents error) {
	if plan.Error != "" {
		plan.Error += "\n"
	}
	plan.Step = w.drainTask.task.Path
	plan.Error += incidents.Error()
	plan.Refused = append(plan.Refused, refusals(incidents)...)
}

// nextCourseWithWatch returns the hosts that the running block g may start next. After an incident, it returns only hosts that
// have work to finish. If there are none, the incidents are the error.
func (g *rolling) nextCourseWithWatch(ctx context.Context, t *target) (*module.Course, error) {
	var hostsToFinish []string
	var incidents error
	var checking conc.WaitGroup
	if watch := g.watch; watch != nil {
		checking.Go(func() { hostsToFinish, incidents = g.r.checkIncidentsBeforeHost(ctx, watch) })
	}
	course, err := g.askForCourse(ctx, t)
	// Wait even if err is set. The cause of err may be a node that is down and about to boot, and the watch must note that for its
	// report at the end of the block.
	checking.Wait()

	// g.monitor checks the hosts during their soak. An incident that has ended a soak counts even if the host has recovered since.
	incidentDuringSoak := g.monitor.incident()
	incidents = cmp.Or(incidents, incidentDuringSoak)
	if err != nil || incidents == nil {
		return course, err
	}
	course.Next = g.allowedDespiteIncident(course.Next, hostsToFinish)
	if len(course.Next) == 0 {
		g.watch = nil // The incidents are reported here, so the end of the block must not report them again.
		return nil, incidents
	}
	return course, nil
}

// checkIncidentsBeforeHost returns the incidents so far, and the hosts that may still finish the work that they have begun.
func (r *run) checkIncidentsBeforeHost(ctx context.Context, watch *blockWatch) (hostsToFinish []string, incidents error) {
	incidents = watch.runCheck(ctx, r.watchTarget(watch, noHost), func(t module.Target) (err error) {
		hostsToFinish, err = watch.BeforeHost(ctx, t)
		return err
	})
	return hostsToFinish, incidents
}

// askForCourse asks the module that drains the hosts which of them come next. Its refusals become the error.
func (g *rolling) askForCourse(ctx context.Context, t *target) (*module.Course, error) {
	r := g.r
	progressSoFar := asked{block: g.b, hosts: g.hosts, works: g.works, state: g.w}
	course, err := r.e.course(ctx, r.b, t, progressSoFar, r.results.view())
	if err == nil && len(course.Refusals) > 0 {
		return course, course.Refusals
	}
	return course, err
}

// allowedDespiteIncident keeps the candidates that start no new work: those in hostsToFinish, and those that only need a
// cleanup, such as their return to service.
func (g *rolling) allowedDespiteIncident(candidates, hostsToFinish []string) []string {
	return slices.DeleteFunc(slices.Clone(candidates), func(host string) bool {
		work := g.works[host]
		onlyNeedsCleanUp := work != nil && work.cleanUp
		return !onlyNeedsCleanUp && !slices.Contains(hostsToFinish, host)
	})
}

// endWatch makes the final check for incidents. An incident fails the block even if the block was complete or
// postponed.
func (g *rolling) endWatch(ctx context.Context) {
	r, blockState := g.r, g.w
	if g.watch == nil || r.stopped() != nil || ctx.Err() != nil {
		return
	}
	ending := g.endingForWatch()
	err := r.runFinalIncidentCheck(ctx, g.watch, ending)
	if ending == module.BlockComplete { // The monitor, which watches during a soak, may have seen an incident that has passed since.
		err = cmp.Or(err, g.monitor.incident())
	}
	if err == nil {
		return
	}
	if hasFailedAlready := blockState.reason != "" && !blockState.postponed; hasFailedAlready { // Keep the first cause.
		r.e.tell(ctx, noStep, noHost, event.Warning{Text: err.Error()})
		return
	}
	blockState.reason, blockState.postponed = "", false // The incident replaces a postponement.
	blockState.refuse(err.Error())
}

func (g *rolling) endingForWatch() module.Ending {
	blockState := g.w
	hasStoppedEarly := blockState.reason != ""
	switch {
	case len(blockState.failed) > 0:
		return module.BlockFailed
	case !hasStoppedEarly:
		return module.BlockComplete
	case blockState.postponed:
		return module.BlockPostponed
	default:
		return module.BlockFailed
	}
}

// runFinalIncidentCheck ends a watch, and keeps its refusals for the summary of the run.
func (r *run) runFinalIncidentCheck(ctx context.Context, w *blockWatch, how module.Ending) error {
	err := w.runCheck(ctx, r.watchTarget(w, ""), func(t module.Target) error { return w.End(ctx, t, how) })
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refused = append(r.refused, refusals(err)...)
	return err
}

// endUnfinishedWatches makes the final check for incidents when the plan is empty. An earlier run may have stopped
// between its last host and that check. The planner has put such watches into book.unfinished.
func (r *run) endUnfinishedWatches(ctx, work context.Context) error {
	for _, block := range RollingBlocks(r.b.rb.Steps) {
		value, _ := r.b.unfinished.Load(block)
		w, _ := value.(*blockWatch)
		if w == nil {
			continue
		}
		release, err := r.hold(ctx, work, true) // The check writes, so take the lease. true: wait if another lease is about to expire.
		if err != nil {
			return err
		}
		duringSoak := r.finishSoaks(work, block, w)
		if err = r.stopped(); err == nil {
			err = cmp.Or(r.runFinalIncidentCheck(work, w, module.BlockComplete), duringSoak)
		}
		release()
		if err != nil {
			r.e.tell(ctx, noStep, noHost, event.Warning{Text: err.Error()}) // no task reports this error
			return err
		}
	}
	return nil
}
