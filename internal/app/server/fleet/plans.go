package fleet

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/lists"
)

const (
	// At most maxPlanning plans are made at once, maxBusyPlans are under way, and maxPlans are kept.
	maxPlanning, maxBusyPlans, maxPlans = 2, 16, 32
	maxWarnings                         = 100
	planWithin                          = 10 * time.Minute
	planLifetime                        = time.Hour
)

type planList struct {
	slots chan struct{}

	mu  sync.Mutex
	all []*heldPlan // the oldest first
}

type heldPlan struct {
	Plan
	// request applies the plan while that is ready. It may hold secrets.
	request controller.Request
}

func (l *planList) find(id string) (*heldPlan, error) {
	for _, p := range l.all {
		if p.ID == id {
			return p, nil
		}
	}
	return nil, fail(ErrNotFound, "there is no plan %q: it has expired, or the server has restarted. Plan again", id)
}

// StartPlan queues a plan, and does not wait for it.
func (f *Fleet) StartPlan(person string, wanted PlanRequest) (Plan, error) {
	c, err := f.controllerFor(person)
	if err != nil {
		return Plan{}, err
	}
	r, err := f.planRequest(wanted)
	if err != nil {
		return Plan{}, err
	}
	p := &heldPlan{Plan: Plan{ID: rand.Text(), PlanRequest: wanted, By: person, Created: f.now(), Expires: f.now().Add(planLifetime), State: PlanQueued}}
	p.Runbook, p.Cluster, p.Arguments = r.Runbook, r.Cluster, shownArguments(r.Arguments, nil)
	p.Values = f.publicArguments(wanted)
	if wanted.Schedule != "" {
		p.Warnings = []string{"Applying this plan ignores the schedule's time window, blackouts and pause. To keep these restrictions, start the schedule instead."}
		if s, _ := f.Schedule(wanted.Site, wanted.Schedule); s.Rollout != "" { // planRequest has found it
			p.Warnings = append(p.Warnings, "The plan also ignores the waves, and installs the newest versions even if they are untested.")
		}
	}
	f.plans.mu.Lock()
	defer f.plans.mu.Unlock()
	idle := slices.DeleteFunc(slices.Clone(f.plans.all), func(p *heldPlan) bool { return p.State.Busy() })
	if len(f.plans.all)-len(idle) >= maxBusyPlans {
		return Plan{}, fail(ErrBusy, "%d plans are being created; try again when one of them has finished", maxBusyPlans)
	}
	if !f.spawn(func() { f.makePlan(c, p, r) }) {
		return Plan{}, errClosed
	}
	if old, err := f.plans.find(wanted.Replaces); err == nil && old.givesWayTo(p.Plan) {
		old.State, old.ReplacedBy, old.request = PlanReplaced, p.ID, controller.Request{}
	}
	if len(f.plans.all) >= maxPlans {
		f.plans.all = slices.DeleteFunc(f.plans.all, func(p *heldPlan) bool { return p == idle[0] })
	}
	f.plans.all = append(f.plans.all, p)
	f.changes.notify()
	return p.Plan, nil
}

// givesWayTo reports whether p waits to be applied, and next is for the same work. The Cluster of next is "" for the runbook's own.
func (p *heldPlan) givesWayTo(next Plan) bool {
	return p.State == PlanReady && p.Site == next.Site && p.Runbook == next.Runbook && (next.Cluster == "" || p.Cluster == next.Cluster)
}

// DiscardPlan withdraws a plan that waits to be applied.
func (f *Fleet) DiscardPlan(id string) (Plan, error) {
	f.plans.mu.Lock()
	defer f.plans.mu.Unlock()
	p, err := f.plans.find(id)
	if err != nil {
		return Plan{}, err
	}
	if p.State != PlanReady {
		return Plan{}, fail(ErrConflict, "only a plan that is ready can be discarded; the state of this plan is %s", p.State)
	}
	p.State, p.request = PlanDiscarded, controller.Request{}
	f.changes.notify()
	return p.Plan, nil
}

func (f *Fleet) planRequest(wanted PlanRequest) (r controller.Request, err error) {
	s, err := f.sites.find(wanted.Site)
	if err != nil {
		return r, err
	}
	if s.info.Error != "" {
		return r, fail(ErrConflict, "site %s does not load: %s", wanted.Site, s.info.Error)
	}
	if err := (Overrides{wanted.Arguments, wanted.Accept}).validate(); err != nil {
		return r, err
	}
	r = s.request
	r.Accept = wanted.Accept
	r.Runbook, r.Cluster, r.Arguments = wanted.Runbook, wanted.Cluster, slices.Clone(wanted.Arguments)
	book, _ := s.info.Runbook(r.Runbook) // an unknown one is refused below
	switch {
	case wanted.Schedule != "" && (r.Runbook != "" || r.Cluster != ""):
		return r, fail(ErrInvalid, "cannot specify a runbook or cluster together with a schedule")
	case wanted.Schedule != "":
		_, state, err := f.findSchedule(wanted.Site, wanted.Schedule)
		r.Runbook, r.Cluster, r.Arguments, r.ArgumentsInFile = state.Runbook, state.Cluster, slices.Concat(state.Arguments, r.Arguments), true
		r.ArgumentsSchedule = wanted.Schedule
		r.Limit = state.Limit
		return r, err
	case r.Runbook == "" && r.Cluster != "":
		return r, fail(ErrInvalid, "specify the runbook to plan on cluster %q", r.Cluster)
	case r.Runbook != "" && book.Name == "":
		return r, fail(ErrInvalid, "site %s has no runbook %q", wanted.Site, r.Runbook)
	case r.Cluster != "" && !slices.Contains(s.info.Clusters, r.Cluster):
		return r, fail(ErrInvalid, "site %s has no cluster %q", wanted.Site, r.Cluster)
	case book.Clusters != nil && !slices.Contains(book.Clusters, r.Cluster):
		return r, fail(ErrInvalid, "choose a cluster for runbook %s: %s", r.Runbook, strings.Join(book.Clusters, ", "))
	}
	return r, nil
}

// shownArguments leaves out all values but the public ones.
func shownArguments(arguments, public []string) (shown []string) {
	for _, a := range arguments {
		if name, _, _ := strings.Cut(a, "="); !slices.Contains(public, a) {
			a = name + "=..."
		}
		shown = append(shown, a)
	}
	return shown
}

func (f *Fleet) changePlans(change func()) {
	f.plans.mu.Lock()
	defer f.plans.mu.Unlock()
	change()
	f.changes.notify()
}

func (f *Fleet) makePlan(c *controller.Controller, p *heldPlan, r controller.Request) {
	select {
	case f.plans.slots <- struct{}{}:
		defer func() { <-f.plans.slots }()
	case <-f.ctx.Done():
		return
	}
	f.changePlans(func() { p.State = PlanPlanning })
	c.View = controller.WarningView(func(text string) {
		f.changePlans(func() {
			if len(p.Warnings) < maxWarnings {
				p.Warnings = append(p.Warnings, f.redact(text))
			}
		})
	})
	var plan *engine.Plan
	err := within(f.ctx, planWithin, func(ctx context.Context) (err error) {
		plan, r.Saved, err = c.PlanInMemory(ctx, r)
		return err
	})
	if err == nil { // a rollback has inherited arguments, which its run needs too
		r.Arguments = lists.AppendNew(r.Arguments, r.Saved.Args...)
	}
	f.changePlans(func() {
		p.Expires = f.now().Add(planLifetime)
		switch {
		case err != nil:
			p.State, p.Error = PlanFailed, f.explain(err)
			return
		case plan.Blocked() != nil:
			p.State, p.Error = PlanBlocked, f.explain(plan.Blocked())
		case plan.Empty() && !plan.Script: // a script is also run for what it prints
			p.State = PlanEmpty
		default:
			p.State, p.request = PlanReady, r
		}
		p.Plan.Plan, p.Runbook, p.Cluster = r.Saved.Redacted(), plan.Runbook, plan.Cluster
		p.Outlook = redacted(f, report.NewPlanOutlook(plan))
		p.Updates = controller.UpdatesOf(plan)
		p.Warnings = append(p.Warnings, p.Outlook.Warnings...)
		p.Arguments = redacted(f, shownArguments(r.Arguments, r.Saved.Args))
	})
}

// Plan finds a plan.
func (f *Fleet) Plan(id string) (Plan, error) {
	f.plans.mu.Lock()
	defer f.plans.mu.Unlock()
	p, err := f.plans.find(id)
	if err != nil {
		return Plan{}, err
	}
	return p.Plan, nil
}

// Origin is what a new plan takes over from a plan or a run: its PlanRequest and Values.
func (f *Fleet) Origin(id string) (Plan, error) {
	p, err := f.Plan(id)
	info, noRun := f.store.Info(id)
	if err == nil || noRun != nil {
		return p, err
	}
	p.PlanRequest = PlanRequest{Site: f.runOf(info).Site, Runbook: info.Runbook, Cluster: info.Cluster, Arguments: info.Arguments}
	p.Accept = info.Accept
	p.Values = f.publicArguments(p.PlanRequest)
	for _, flag := range slices.Concat(info.Withheld, info.Unconfirmed) {
		if argument, ok := strings.CutPrefix(flag, "--arg "); ok {
			p.Arguments = append(slices.Clip(p.Arguments), shownArguments([]string{argument}, nil)...)
		}
	}
	return p, nil
}

// Plans lists the plans without their contents, the newest first.
func (f *Fleet) Plans() []Plan {
	f.plans.mu.Lock()
	defer f.plans.mu.Unlock()
	all := []Plan{}
	for _, held := range slices.Backward(f.plans.all) {
		p := held.Plan
		p.Plan = nil
		all = append(all, p)
	}
	return all
}

// AwaitPlan waits until a plan is no longer busy. If ctx ends first, it also returns the plan as it is.
func (f *Fleet) AwaitPlan(ctx context.Context, id string) (Plan, error) {
	for {
		changed := f.Changed()
		p, err := f.Plan(id)
		if err != nil || !p.State.Busy() {
			return p, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return p, context.Cause(ctx)
		case <-f.ctx.Done():
			return p, errClosed
		}
	}
}

// Apply starts the run of a plan, once, and does not wait for it. The run plans again, and is refused if anything differs.
func (f *Fleet) Apply(person, id string) (Plan, error) {
	f.plans.mu.Lock()
	defer f.plans.mu.Unlock()
	p, err := f.plans.find(id)
	if err != nil {
		return Plan{}, err
	}
	if p.State != PlanReady {
		return Plan{}, fail(ErrConflict, "only a plan that is ready can be applied; the state of this plan is %s", p.State)
	}
	err = f.launch(person, "plan "+id, background.Order{Request: p.request}, func(run string, err error) {
		f.changePlans(func() {
			if p.State, p.Run, p.Expires = PlanApplied, run, f.now().Add(planLifetime); err != nil {
				p.State, p.Error = PlanFailed, err.Error()
			}
		})
	})
	if err != nil {
		return Plan{}, err
	}
	p.State, p.request = PlanStarting, controller.Request{}
	f.changes.notify()
	return p.Plan, nil
}

func (f *Fleet) expirePlans() {
	f.plans.mu.Lock()
	defer f.plans.mu.Unlock()
	before := len(f.plans.all)
	f.plans.all = slices.DeleteFunc(f.plans.all, func(p *heldPlan) bool { return !p.State.Busy() && !f.now().Before(p.Expires) })
	if len(f.plans.all) < before {
		f.changes.notify()
	}
}
