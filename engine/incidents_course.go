package engine

import (
	"cmp"
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/sourcegraph/conc"
)

// Suppose that a rolling block has upgraded pve1, and a guest then crashes there. That is an incident, and the block must not
// go on to pve2. The module that drains the hosts supplies two things:
//
//   - the course, which says which hosts come next;
//   - the watch, which checks the cluster for incidents.
//
// This file asks for both together: once for the plan, and in the run before each host. Both read the cluster, so they run
// concurrently.

// planCourseAndWatch stores the order of a block's hosts in its plan, which fails if there is an incident. works says what the block
// has to do on each host.
func (p *planner) planCourseAndWatch(ctx context.Context, block *Rolling, plan *BlockPlan, hosts []string, works map[string]*hostWork) {
	watch := p.e.newBlockWatch(p.b, block, hosts, p.results.view())
	if watch == nil {
		p.course(ctx, block, plan, hosts, works)
		return
	}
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
