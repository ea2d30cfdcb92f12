package engine

import (
	"context"
	"sync"

	"github.com/pxrun/pxrun/engine/event"
)

// lateChecks wait until all tasks are planned, so that one question to a host can serve them all.
type lateChecks struct {
	mu  sync.Mutex
	all []lateCheck
}

type lateCheck struct {
	t     *target
	check func(context.Context) error
}

// AfterPlan has a check run when the whole plan is made. Its error counts as that of the task's plan. The result is
// false if the check will not run: while a plan is carried out, or if it only shows differences.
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
	plans := map[approvedKey]*HostPlan{}
	for _, tp := range p.plan.Tasks {
		for i, h := range tp.Hosts {
			plans[approvedKey{tp.Step, h.Host, h.Item}] = &tp.Hosts[i]
		}
	}
	for _, late := range p.late.all {
		h, n := plans[late.t.key], late.t.n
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
