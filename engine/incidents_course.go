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

	// An incident that the monitor saw during a soak counts even if the node has recovered, because it cut the soak short.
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
