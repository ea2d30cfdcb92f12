package engine

import (
	"cmp"
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/sourcegraph/conc"
)

// Before a rolling block starts a host, it asks two questions. Which hosts may go next? The module that drains them (the
// Roller) answers that with a course. And has there been an incident, such as a guest that crashed on an upgraded host?
// The blockWatch answers that. Both read the cluster, so they run concurrently, in the plan as well as in the run.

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
	p.b.watched.Store(block, w) // An automatic rollback asks this watch what it has found.
	if w.Unfinished() {         // An earlier run has missed its final check. endUnfinishedWatches makes it, with an unused watch.
		p.b.unfinished.Store(block, p.e.newBlockWatch(p.b, block, hosts, p.results.view()))
	}
	if err == nil {
		return
	}
	if bp.Error != "" {
		bp.Error += "\n"
	}
	bp.Step = w.drainTask.task.Path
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
			incidents = w.runCheck(ctx, r.watchTarget(w, noHost), func(t module.Target) (err error) {
				hostsToFinish, err = w.BeforeHost(ctx, t)
				return err
			})
		})
	}
	block, hostProgress := g.b, g.w
	request := asked{block: block, hosts: g.hosts, works: g.works, state: hostProgress}
	course, err := r.e.course(ctx, r.b, t, request, r.results.view())
	if err == nil && len(course.Refusals) > 0 {
		err = course.Refusals
	}
	// Let the check finish even after a refusal. The refused node may be down and about to boot, which the watch must
	// note for its report at the end of the block.
	checking.Wait()

	// g.monitor polls the same watch during soaks. Its incident counts even if the node has recovered, because it cut a soak short.
	incidents = cmp.Or(incidents, g.monitor.incident())
	if err != nil || incidents == nil {
		return course, err
	}
	// Despite the incident, a host may still be returned to service, or finish work that it has begun.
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
