package controller

import (
	"cmp"
	"context"
	"slices"

	"github.com/hashicorp/hcl/v2"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/checkout"
	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/inventory"
)

// Plan shows what a runbook would change. If out is not "", the plan is saved to that file.
func (c *Controller) Plan(ctx context.Context, r Request, out string, signals *Interrupts) (*engine.Plan, error) {
	if out == "" {
		return c.planAndSave(ctx, r, signals, nil)
	}
	save := func(s *session, plan *engine.Plan) error { return s.savePlan(ctx, plan, out) }
	trackingInputs := checkout.Collect(ctx) // notes each file and variable that is read, for the saved plan's manifest
	return c.planAndSave(trackingInputs, r, signals, save)
}

// PlanInMemory is Plan for a caller that keeps the saved plan itself. saved is set even if the plan cannot be applied.
func (c *Controller) PlanInMemory(ctx context.Context, r Request) (plan *engine.Plan, saved *SavedPlan, err error) {
	plan, err = c.planAndSave(ctx, r, NewInterrupts(), func(s *session, plan *engine.Plan) (err error) {
		saved, err = s.saveInMemory(plan)
		return err
	})
	return plan, saved, err
}

// saveInMemory converts a plan to a SavedPlan without writing a file.
func (s *session) saveInMemory(plan *engine.Plan) (*SavedPlan, error) {
	saved, err := s.newSavedPlan(plan)
	if err != nil {
		return nil, err
	}
	return saved, saved.Parse() // saved has the plan only as JSON, and Apply needs it decoded
}

// planAndSave loads the site, creates the plan and shows it. save may be nil.
func (c *Controller) planAndSave(ctx context.Context, r Request, signals *Interrupts, save func(*session, *engine.Plan) error) (_ *engine.Plan, err error) {
	s, err := c.prepare(ctx, r)
	if err != nil {
		return nil, err
	}
	defer func() { err = closeSession(s, err) }()
	c.warnOfOmittedFiles(r)
	if err := s.connect(ctx); err != nil {
		return nil, err
	}
	if err := s.inheritPolicies(ctx); err != nil {
		return nil, err
	}
	if save != nil {
		if err := s.digestSources(); err != nil { // a saved plan needs a digest of the site's files and values
			return nil, stateError(err)
		}
	}
	if err := s.inheritBlockedVersions(ctx); err != nil {
		return nil, err
	}
	s.startPlanEngine(signals)
	plan, err := s.plan(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.showPlanWithAdvice(plan); err != nil {
		return plan, err
	}
	if save != nil {
		err = save(s, plan)
	}
	return plan, cmp.Or(err, s.showPlanChangelogs(ctx, plan))
}

// plan creates the plan and reports problems in the runbook's expressions.
func (s *session) plan(ctx context.Context) (*engine.Plan, error) {
	if s.script != nil {
		plan, err := s.previewScript(ctx)
		if err != nil {
			return nil, err
		}
		return plan, s.checkLimit(plan)
	}
	cluster := cmp.Or(s.book.Cluster, &inventory.Cluster{}).Name
	// apt's simulations are slow, so their results are cached between plans.
	earlier, save := aptCache[packages.Solutions](s.c, s.req, "simulations", cluster)
	memo := &packages.Memo{Version: s.c.Version, Earlier: earlier, Applying: s.hasJournal, Refresher: s.listRefresher()}
	s.signals.SetWorking(true)
	plan, problems := s.engine.Plan(memo.In(ctx), s.book)
	s.signals.SetWorking(false)
	save(memo.Used())
	isInterruption := func(p *hcl.Diagnostic) bool { return p.Summary == diag.Interrupted }
	if ctx.Err() != nil || (plan == nil && slices.ContainsFunc(problems, isInterruption)) {
		return nil, Exit(engine.ExitInterrupted) // the report has said so
	}
	if err := s.c.View.Suspend(func() error { return s.c.showProblems(problems) }); err != nil {
		return nil, err
	}
	if err := s.checkLimit(plan); err != nil {
		return nil, err
	}
	if err := s.refuseOlderUpgrade(plan); err != nil { // a rollback that would reverse the wrong upgrade
		return nil, err
	}
	if err := s.refuseOmittedAccess(ctx, plan); err != nil { // a plan that would revoke keys or users because -i omits their file
		return nil, err
	}
	if filesTrusted := !sitecode.Forbidden(ctx); filesTrusted { // status must not show findings of a plan with --no-site-code
		s.saveFindings(plan, plan.Findings)
	}
	plan.Undeclared = s.undeclaredAccess(ctx, plan) // keys, users and the like that exist on the hosts but not in the site
	return plan, nil
}

func (s *session) showPlan(plan *engine.Plan) error {
	if s.hasJournal && plan.Empty() {
		return s.showResume(plan.Resume) // the summary of a run that has nothing to do says so
	}
	plan.Resume = s.maskItems(plan.Resume)
	return s.c.View.Plan(plan)
}
