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

// Suppose that a rolling upgrade has failed on pve2, and rollback.go has decided to reinstall the old packages there. This file
// carries that decision out, in a second run that shares the engine, journal and lease of the upgrade's run:
//
//  1. It makes a runbook of the rolling block's rollback steps, and limits the engine to pve2.
//  2. It plans that runbook. Nobody is asked for approval, because the upgrade's plan has announced the rollback.
//  3. It runs the steps, and records how they have ended.
//
// The decision and its outcome are kept in a report, which Engine.rollbacks.read returns as Last.

// performSteps performs the rollback that was decided, if any.
func (k *rollback) performSteps(ctx context.Context) {
	upgrade := k.run
	if upgrade.b.isRollback() || upgrade.stopped() != nil { // A rollback is not itself rolled back.
		return
	}
	runbook := upgrade.e.switchToRollback()
	if runbook == nil {
		return
	}
	second, err := k.planSecondRun(ctx, runbook)
	if err != nil {
		k.recordRefusal(ctx, second, err)
		return
	}
	k.secondRun = second                     // The upgrade's summary will include its steps.
	upgrade.e.approvePackages(ctx, second.b) // Pin the planned versions.
	second.steps(ctx, runbook.Steps, nil)
	second.undos.resolveRunbookUndos(ctx)
	second.rollback.recordEnd(ctx, second.failureOrStop())
}

// switchToRollback is step 1. It returns nil if no rollback is in progress. The field rescue marks the runbook as a rollback.
func (e *Engine) switchToRollback() *Runbook {
	last, runbook := e.rollbacks.read().Last, e.rollbacks.upgrade
	block, found := lists.Find(RollingBlocks(runbook.Steps), func(b *Rolling) bool { return b.Name == last.Block })
	startedAndNotRefused := last.State.Binds()
	if !startedAndNotRefused || !found || len(block.Rollback) == 0 {
		return nil
	}
	if e.rollbacks.userLimit == nil { // Keep the upgrade's own --limit, which is replaced below.
		e.rollbacks.userLimit = new(e.cfg.Limit)
	}
	// The upgrade's selection, saved plan and window do not apply to its rollback.
	e.cfg.Limit = last.Hosts
	e.cfg.Tags, e.cfg.SkipTags = nil, nil
	e.saved = nil
	e.cfg.BeginBy = time.Time{}
	return &Runbook{
		Name: runbook.Name, Cluster: runbook.Cluster, Site: runbook.Site, Range: runbook.Range, Steps: block.Rollback, rescue: true,
	}
}

// planSecondRun is step 2. If the plan is blocked, it returns both the run and an error, so that the refusals can be read.
func (k *rollback) planSecondRun(ctx context.Context, runbook *Runbook) (*run, error) {
	upgrade, e := k.run, k.run.e
	history := e.rollbacks.read()
	for _, host := range history.Last.Hosts {
		if canRollBack := history.Installs[host].WayBack; !canRollBack {
			return nil, errors.New("no update on " + host + " can be rolled back")
		}
	}
	b, problems := e.readBook(runbook)
	if problems.HasErrors() {
		return nil, problems
	}
	b.excludeOfflineNodes(upgrade.b.offline)

	e.links.anew() // Forget the cached reads, and which hosts were unreachable.
	e.reach(ctx, b)
	p := &planner{e: e, b: b, told: causes{}, crew: upgrade.crew, quiet: true}
	p.plan = &Plan{Format: PlanFormat, Created: e.cfg.Clock.Now(), Runbook: runbook.Name, Cluster: upgrade.plan.Cluster}
	p.steps(ctx, runbook.Steps, nil, nil)
	if p.problems.HasErrors() {
		return nil, p.problems
	}
	if printPlan := e.cfg.Review; printPlan != nil && upgrade.interruption(ctx) == nil && p.plan.Blocked() == nil {
		_, _ = printPlan(p.plan) // A terminal that is gone must not keep a node out of service.
	}

	// The second run starts with an approved plan, and with the upgrade's pool of workers (crew) and lease.
	second := e.newRun(b, upgrade.stopper, upgrade.state)
	second.plan, second.approved = p.plan, approve(p.plan)
	second.crew, second.lease = upgrade.crew, upgrade.lease
	second.courses = p.plan.Blocks // the approved order of the hosts
	return second, cmp.Or(upgrade.interruption(ctx), p.plan.Blocked())
}

// recordRefusal writes to the report why step 2 has failed, and how the user can override that. second is nil if there is no plan.
func (k *rollback) recordRefusal(ctx context.Context, second *run, err error) {
	report := k.run.e.rollbacks.read().Last
	if k.run.interruption(ctx) != nil {
		return // The rollback stays started, so that a resume performs it.
	}
	report.State, report.Problem = rollbacks.Refused, endReason(err)
	if second != nil {
		refusals := second.summary(second.plan, nil).Refused
		report.Override = cmp.Or(lists.Map(refusals, func(r *module.Refusal) string { return r.Override })...)
	}
	k.run.e.reportRollback(ctx, report)
}
