package engine

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/watch"
	"github.com/sourcegraph/conc"
)

// An incident is a failure after an upgrade, such as a crashed guest. It must stop the upgrade of the other hosts. A module
// detects incidents through a watch.Watch, and this file calls that watch at four points of a rolling block: during the
// plan, before each host starts, before the first change on a drained host, and at the end. soak.go adds the checks between
// hosts.

// blockWatch watches a rolling block for incidents: failures after an upgrade, such as a crashed guest. n is the task
// that drains and orders the block's hosts (its module.Roller). Refusals refer to the arguments of that task.
type blockWatch struct {
	watch.Watch
	n     *node
	hosts []string
	// changing has the hosts whose work has begun.
	changing sync.Map
}

// newBlockWatch creates the incident watch for a rolling block. It returns nil if the block is not watched.
func (e *Engine) newBlockWatch(b *book, block *Rolling, hosts []string, results map[string]TaskResult) *blockWatch {
	n, roller := b.roller(block)
	keeper, keeps := roller.(watch.Keeper)
	if _, hasWork := b.partsOf(block); !keeps || !hasWork || len(hosts) == 0 {
		return nil
	}
	var args []any
	for _, host := range hosts {
		c := n.callOf(e.scope(b, n, b.host(host), nil, results))
		if c.runs() { // Engine.course reports evaluation errors
			args = append(args, c.args)
		}
	}
	w := keeper.Watch(&target{e: e, b: b, n: n, hosts: b.inventory(hosts)}, args)
	if w == nil {
		return nil
	}
	return &blockWatch{Watch: w, n: n, hosts: hosts}
}

// runCheck calls a method of the watch on behalf of the Roller's task, and converts a panic to an error.
func (w *blockWatch) runCheck(ctx context.Context, t *target, check func(module.Target) error) error {
	t.n, t.hosts = w.n, t.b.inventory(w.hosts)
	return cause(ctx, w.n.rewriteAdvice(guard(w.n.spec.Name, func() error { return check(t) })))
}

// watchTarget returns the target on which the watch runs for one host. The target may write, so that the watch can
// store its record.
func (r *run) watchTarget(w *blockWatch, host string) *target {
	return &target{e: r.e, b: r.b, run: r, acts: true, block: r.blockOf(w.n.block, host)}
}

// planCourseAndWatch plans the order of a block's hosts (its course), and concurrently checks for incidents.
func (p *planner) planCourseAndWatch(ctx context.Context, block *Rolling, bp *BlockPlan, hosts []string, works map[string]*hostWork) {
	w := p.e.newBlockWatch(p.b, block, hosts, p.results.view())
	if w == nil {
		p.course(ctx, block, bp, hosts, works)
		return
	}
	var err error
	var both conc.WaitGroup
	both.Go(func() { p.course(ctx, block, bp, hosts, works) })
	both.Go(func() {
		err = w.runCheck(ctx, &target{e: p.e, b: p.b}, func(t module.Target) error { return w.Plan(ctx, t) })
	})
	both.Wait()
	p.b.watched.Store(block, w)
	if w.Unfinished() { // An earlier run has missed its final check: see endUnfinishedWatches.
		p.b.unfinished.Store(block, p.e.newBlockWatch(p.b, block, hosts, p.results.view()))
	}
	if err == nil {
		return
	}
	if bp.Error != "" {
		bp.Error += "\n"
	}
	bp.Step = w.n.task.Path
	bp.Error += err.Error()
	bp.Refused = append(bp.Refused, refusals(err)...)
}

// nextCourseWithWatch asks the Roller which hosts may start next, and concurrently checks for incidents. After an
// incident, only hosts with unfinished work remain.
func (g *rolling) nextCourseWithWatch(ctx context.Context, t *target) (*module.Course, error) {
	r := g.r
	var hostsToFinish []string
	var incidents error
	var checking conc.WaitGroup
	if w := g.watch; w != nil {
		checking.Go(func() {
			incidents = w.runCheck(ctx, r.watchTarget(w, ""), func(t module.Target) (err error) {
				hostsToFinish, err = w.BeforeHost(ctx, t)
				return err
			})
		})
	}
	course, err := r.e.course(ctx, r.b, t, asked{block: g.b, hosts: g.hosts, works: g.works, state: g.w}, r.results.view())
	if err == nil && len(course.Refusals) > 0 {
		err = course.Refusals
	}
	checking.Wait() // also after a refusal: a node that is down may be about to boot, which the end of the block reports

	incidents = cmp.Or(incidents, g.monitor.incident()) // an unreachable node may have recovered, but the soak ended early
	if err != nil || incidents == nil {
		return course, err
	}
	course.Next = slices.DeleteFunc(slices.Clone(course.Next), func(host string) bool {
		work := g.works[host]
		cleanUp := work != nil && work.cleanUp
		return !cleanUp && !slices.Contains(hostsToFinish, host)
	})
	if len(course.Next) == 0 {
		g.watch = nil // the incidents are reported here, so endWatch must not repeat them
		return nil, incidents
	}
	return course, nil
}

// checkIncidentsBeforeWork checks for incidents before the first change after a host's drain, and before any package
// installation.
func (r *run) checkIncidentsBeforeWork(ctx context.Context, n *node, host string, changes []module.Change) error {
	// The drain and the other supporting tasks (yields) are not the block's work, and neither is a mere question.
	if n.block == nil || n.yields() || len(acts(changes)) == 0 {
		return nil
	}
	value, _ := r.watches.Load(n.block)
	w, _ := value.(*blockWatch)
	if w == nil {
		return nil
	}
	_, begun := w.changing.Load(host)
	isFirstAfterDrain := !begun && n.index > w.n.index
	installsPackages := n.spec.PinsPackages
	if !isFirstAfterDrain && !installsPackages {
		return nil
	}
	err := r.checkWatchBeforeChange(ctx, w, host)
	if err == nil && isFirstAfterDrain {
		w.changing.Store(host, true)
	}
	return err
}

func (r *run) checkWatchBeforeChange(ctx context.Context, w *blockWatch, host string) error {
	return w.runCheck(ctx, r.watchTarget(w, host), func(t module.Target) error { return w.BeforeChange(ctx, t, host) })
}

// endWatch makes the final check for incidents. An incident fails the block even if the block was complete or
// postponed.
func (g *rolling) endWatch(ctx context.Context) {
	r, blockState := g.r, g.w
	if g.watch == nil || r.stopped() != nil || ctx.Err() != nil {
		return
	}
	ending := watch.Failed
	switch {
	case len(blockState.failed) > 0:
	case blockState.reason == "": // Nothing has kept a host from starting.
		ending = watch.Complete
	case blockState.postponed:
		ending = watch.Postponed
	}
	err := r.endWatch(ctx, g.watch, ending)
	if ending == watch.Complete {
		err = cmp.Or(err, g.monitor.incident())
	}
	if err == nil {
		return
	}
	if hasFailedAlready := blockState.reason != "" && !blockState.postponed; hasFailedAlready { // Keep the first cause.
		r.e.tell(ctx, "", "", event.Warning{Text: err.Error()})
		return
	}
	blockState.reason, blockState.postponed = "", false // The incident replaces a postponement.
	blockState.refuse(err.Error())
}

func (r *run) endWatch(ctx context.Context, w *blockWatch, how watch.Ending) error {
	err := w.runCheck(ctx, r.watchTarget(w, ""), func(t module.Target) error { return w.End(ctx, t, how) })
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refused = append(r.refused, refusals(err)...)
	return err
}

// endUnfinishedWatches makes the final check for incidents when the plan is empty. An earlier run may have stopped
// between its last host and that check.
func (r *run) endUnfinishedWatches(ctx, work context.Context) error {
	for _, block := range RollingBlocks(r.b.rb.Steps) {
		value, _ := r.b.unfinished.Load(block)
		w, _ := value.(*blockWatch)
		if w == nil {
			continue
		}
		release, err := r.hold(ctx, work, true)
		if err != nil {
			return err
		}
		err = r.endWatch(work, w, watch.Complete)
		release()
		if err != nil {
			r.e.tell(ctx, "", "", event.Warning{Text: err.Error()}) // no task reports this error
			return err
		}
	}
	return nil
}

// BlockWatch implements watch.Watched.
func (t *target) BlockWatch() watch.Watch {
	if t.run == nil {
		return nil
	}
	value, _ := t.run.watches.Load(t.n.block)
	if w, _ := value.(*blockWatch); w != nil {
		return w.Watch
	}
	return nil
}
