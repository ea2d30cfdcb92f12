package engine

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// When a rolling upgrade has decided to roll back its failed hosts (rollback.go), this file plans and performs the block's
// rollback steps. They form a runbook and a run of their own, which share the engine, journal and lease of the upgrade.
//
// Every run has a helper of the type rollback. Engine.rollbacks has what both runs share, above all the rollback's latest report.

// performSteps performs the rollback that was started, if any. The upgrade's plan has announced it, so nobody is asked.
func (k *rollback) performSteps(ctx context.Context) {
	r := k.run
	if r.b.isRollback() || r.stopped() != nil {
		return
	}
	runbook := r.e.switchToRollback()
	if runbook == nil {
		return
	}
	rollbackRun, err := k.planSteps(ctx, runbook)
	if err != nil {
		k.recordRefusal(ctx, rollbackRun, err)
		return
	}
	k.secondRun = rollbackRun
	r.e.approvePackages(ctx, rollbackRun.b) // Pin the planned versions.
	rollbackRun.steps(ctx, runbook.Steps, nil)
	rollbackRun.undos.resolveRunbookUndos(ctx)
	failure := rollbackRun.failureOrStop()
	rollbackRun.rollback.recordEnd(ctx, failure)
}

// switchToRollback reconfigures the engine for the rollback that the run has begun, and returns the rollback's
// runbook, which the field rescue marks as such. It returns nil if no rollback is in progress.
func (e *Engine) switchToRollback() *Runbook {
	last, runbook := e.rollbacks.read().Last, e.rollbacks.upgrade
	block, found := lists.Find(RollingBlocks(runbook.Steps), func(b *Rolling) bool { return b.Name == last.Block })
	startedAndNotRefused := last.State.ReplacesUpgrade()
	if !startedAndNotRefused || !found || len(block.Rollback) == 0 {
		return nil
	}
	if e.rollbacks.limit == nil { // Keep the upgrade's own --limit, which is replaced below.
		e.rollbacks.limit = new(e.cfg.Limit)
	}
	// The upgrade's selection, saved plan and window do not apply to its rollback.
	e.cfg.Limit = last.Hosts
	e.cfg.Tags = nil
	e.cfg.SkipTags = nil
	e.saved = nil
	e.cfg.BeginBy = time.Time{}
	return &Runbook{
		Name: runbook.Name, Cluster: runbook.Cluster, Site: runbook.Site, Range: runbook.Range, Steps: block.Rollback, rescue: true,
	}
}

// planSteps plans the rollback, and returns the run that will perform it. If the plan is blocked, it returns that run with
// the error.
func (k *rollback) planSteps(ctx context.Context, runbook *Runbook) (*run, error) {
	r := k.run
	e, history := r.e, r.e.rollbacks.read()
	cannotRollBack := func(host string) bool { return !history.Installs[host].WayBack }
	if host, found := lists.Find(history.Last.Hosts, cannotRollBack); found {
		return nil, errors.New("no update on " + host + " can be rolled back")
	}
	b, problems := e.readBook(runbook)
	if problems.HasErrors() {
		return nil, problems
	}
	b.excludeOfflineNodes(r.b.offline)

	// Connect again, also to hosts that were unreachable, and plan on fresh reads. crew is the pool of workers.
	e.links.anew()
	e.reach(ctx, b)
	p := &planner{e: e, b: b, told: causes{}, crew: r.crew, quiet: true} // told collects the reported problems.
	p.plan = &Plan{Format: PlanFormat, Created: e.cfg.Clock.Now(), Runbook: runbook.Name, Cluster: r.plan.Cluster}
	p.steps(ctx, runbook.Steps, nil, nil)
	if p.problems.HasErrors() {
		return nil, p.problems
	}

	// Config.Review prints the plan. Its result is not needed, because nobody is asked.
	if e.cfg.Review != nil && r.interruption(ctx) == nil && p.plan.Blocked() == nil {
		_, _ = e.cfg.Review(p.plan) // a terminal that is gone must not keep a node out of service
	}

	rollbackRun := e.newRun(b, r.stopper, r.state)
	rollbackRun.plan = p.plan
	rollbackRun.approved = approve(p.plan)
	rollbackRun.crew = r.crew
	rollbackRun.lease = r.lease
	rollbackRun.courses = p.plan.Blocks // the approved order of the hosts
	return rollbackRun, cmp.Or(r.interruption(ctx), p.plan.Blocked())
}

// recordRefusal records that the rollback could not be planned, with the first override that its refusals suggest.
// rollbackRun is nil if there is no plan.
func (k *rollback) recordRefusal(ctx context.Context, rollbackRun *run, err error) {
	report := k.run.e.rollbacks.read().Last
	if k.run.interruption(ctx) != nil {
		return // The rollback stays started, so that a resume performs it.
	}
	report.State = rollbacks.Refused
	report.Problem = endReason(err)
	if rollbackRun != nil {
		refused := rollbackRun.summary(rollbackRun.plan, nil).Refused
		report.Override = cmp.Or(lists.Map(refused, func(one *module.Refusal) string { return one.Override })...)
	}
	k.run.e.reportRollback(ctx, report)
}
