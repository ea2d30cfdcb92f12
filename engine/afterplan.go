package engine

import (
	"context"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
)

// lateChecks collects the checks that modules postpone until all tasks are planned, so that one request to a host can
// serve all of them.
type lateChecks struct {
	mu  sync.Mutex
	all []lateCheck
}

type lateCheck struct {
	target *target
	check  func(context.Context) error
}

// AfterPlan registers a check that runs when all tasks are planned. If the check fails, the task's plan fails.
// AfterPlan returns false if the check will not run: during an apply, or in a drift comparison (Config.Compare).
func (t *target) AfterPlan(check func(context.Context) error) bool {
	if t.late == nil || t.e.cfg.Compare {
		return false
	}
	t.late.mu.Lock()
	defer t.late.mu.Unlock()
	t.late.all = append(t.late.all, lateCheck{t, check})
	return true
}

// runLateChecks runs the late checks of the tasks that have changes, and fails the plans of those that do not pass.
func (p *planner) runLateChecks(ctx context.Context) {
	if len(p.late.all) == 0 {
		return
	}
	plans := map[taskHostItem]*HostPlan{}
	for _, tp := range p.plan.Tasks {
		for i, h := range tp.Hosts {
			plans[taskHostItem{tp.Step, h.Host, h.Item}] = &tp.Hosts[i]
		}
	}
	for _, late := range p.late.all {
		h, n := plans[late.target.key], late.target.n
		if h == nil || len(h.Changes) == 0 || ctx.Err() != nil {
			continue
		}
		if err := guard(n.spec.Name, func() error { return n.conceal(late.check(ctx)) }); err != nil {
			h.Changes = nil
			setFailure(h, err)
			p.tell(ctx, n.task.Path, h.Host, event.HostDone{Status: h.status(), Error: h.Error})
		}
	}
}

// changeCount is the number of a plan's changes.
func (p *Plan) changeCount() (n int) {
	for _, tp := range p.Tasks {
		for _, h := range tp.Hosts {
			n += len(h.Changes)
		}
	}
	return n
}
