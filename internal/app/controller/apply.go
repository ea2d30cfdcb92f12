package controller

import (
	"context"
	"errors"
	"io"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/plan/checkout"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// This file is the sequence of `pxrun apply`. Apply loads the site, connects and creates the run's journal. planAndApply,
// which a resume uses too, then plans, gets the approval, records the plan and applies it. If one of these steps fails before
// the work begins, Engine.Abandon ends the run in the journal with the reason.

// Apply plans a runbook, shows the plan, asks, and applies it. id is that of the run, also if it failed; "" if none was recorded.
func (c *Controller) Apply(ctx context.Context, r Request, signals *Interrupts) (id string, err error) {
	began := c.Now()
	if r.Saved.hasManifest() { // The saved plan may come from another checkout, so note which files this one reads.
		ctx = checkout.Collect(ctx)
	}
	s, err := c.prepare(ctx, r)
	if err != nil {
		return "", err
	}
	defer func() { err = closeSession(s, err) }()
	s.markUrgent(began) // An urgent run, such as a shutdown after a power failure, must not be delayed by anything.
	c.warnOfOmittedFiles(r)
	isApproved := s.req.AutoApprove || r.combinedPlanApproved // A plan for several clusters is approved as a whole.
	if !isApproved && !r.Script.Stepwise && c.Prompter == nil {
		return "", Invalid("no terminal to ask for approval.\nUse --auto-approve, or apply a plan saved with: pxrun plan --out FILE")
	}
	if r.Saved != nil {
		if err := s.checkInputs(*r.Saved); err != nil {
			return "", err
		}
	}
	if err := s.connect(ctx); err != nil {
		return "", err
	}
	// The next two steps concern only a rollback. It waits for the failed upgrade's lease, and takes its guest policies.
	if err := s.awaitStrandedLease(ctx); err != nil {
		return "", err
	}
	if err := s.inheritPolicies(ctx); err != nil {
		return "", err
	}
	if s.urgent {
		c.ensureState() // Use a temporary state folder if the usual one cannot be written.
	}
	meta, err := s.newRunMeta()
	if err != nil {
		return "", err
	}
	run, err := s.begin(ctx, meta, signals)
	if err != nil {
		return "", err
	}
	return run.ID(), s.planAndApply(ctx, run)
}

// newRunMeta returns the journal metadata of a new run.
func (s *session) newRunMeta() (journal.Meta, error) {
	switch {
	case s.req.Script.File != "":
		return s.scriptFileMeta()
	case s.req.Rehearsal:
		return s.meta("rehearse")
	}
	return s.meta("apply")
}

// planAndApply creates the plan, shows it, asks for approval and applies it.
func (s *session) planAndApply(ctx context.Context, run *journal.Run) error {
	defer s.noteHandover()     // If the run restarts this machine, the server must find the run afterwards.
	if s.req.Script.Stepwise { // There is no overall plan. Each change is approved when the script reaches it.
		s.warnOfUnfinishedRun()
		return s.runScript(ctx, nil)
	}
	if err := s.rejectChangedGuests(ctx, run); err != nil { // A resume must not act on a guest that was replaced.
		run.DiscardAttempt()
		return err
	}
	if err := s.inheritBlockedVersions(ctx); err != nil {
		s.engine.Abandon(ctx, "the blocked versions of other clusters could not be copied")
		return err
	}
	plan, err := s.planWithObligations(ctx) // Obligations are what earlier runs have left open, such as a soak.
	if err == nil {
		err = resume.RejectDoubts(plan.Resume)
	}
	if QuestionOf(err) != nil {
		return err // Do not abandon the run: the resume discards this attempt, asks the user, and plans again.
	}
	if s.req.Place.From != "" && (err != nil || plan.Blocked() != nil) {
		run.DiscardAttempt()
	}
	if err != nil {
		s.engine.Abandon(ctx, "it could not be planned")
		return err
	}
	if err := s.showAndApprovePlan(ctx, plan); err != nil {
		run.DiscardAttempt() // A failed run stays failed if its resume is declined.
		return err
	}
	if err := s.recordApprovedPlan(ctx, run, plan); err != nil {
		return err
	}
	if s.req.Starting != nil { // The caller is told of the start, and can still prevent it.
		if err := s.req.Starting(ctx, run.ID()); err != nil {
			s.engine.Abandon(ctx, err.Error())
			return err
		}
	}
	s.reportApproval(plan)
	// Take over what other runs have left unfinished.
	s.inheritPendingUndos(ctx, run)
	s.adoptRollback(ctx, plan)
	if plan.Script {
		return s.runScript(ctx, plan.Blocked())
	}
	return s.applyTasks(ctx, run, plan)
}

// showAndApprovePlan shows the plan and asks for approval. It abandons the run if the plan is stale or not approved.
func (s *session) showAndApprovePlan(ctx context.Context, plan *engine.Plan) error {
	stale := s.checkSavedPlanIsCurrent(plan)
	// The error of a stale plan lists the differences, so such a plan is shown only if it has refusals too.
	if stale == nil || plan.Blocked() != nil {
		if err := s.showPlanWithAdvice(plan); err != nil {
			return err
		}
	}
	if stale != nil {
		s.engine.Abandon(ctx, "the saved plan is stale")
		return Fail(engine.ExitRefused, stale)
	}
	if err := s.showPlanChangelogs(ctx, plan); err != nil {
		s.engine.Abandon(ctx, "it was stopped before the approval")
		return err
	}
	if err := s.askForApproval(ctx, plan); err != nil {
		s.engine.Abandon(ctx, "the plan was not approved")
		return err
	}
	return nil
}

// checkSavedPlanIsCurrent fails if the request has a saved plan whose input files or changes differ from the new plan's.
func (s *session) checkSavedPlanIsCurrent(plan *engine.Plan) error {
	const afterPlanning = true
	if err := s.checkCheckout(afterPlanning); err != nil {
		return err
	}
	isScriptApprovedInAdvance := plan.Script && s.req.approvesAnyPlan()
	if s.req.Saved == nil || isScriptApprovedInAdvance {
		return nil
	}
	return s.req.Saved.plan.Same(plan)
}

// recordApprovedPlan stores the plan and the run's arguments in the journal, or abandons the run.
func (s *session) recordApprovedPlan(ctx context.Context, run *journal.Run, plan *engine.Plan) error {
	if err := run.SavePlan(func(w io.Writer) error { return plan.Save(w, s.c.redaction()) }); err != nil {
		s.engine.Abandon(ctx, "the plan could not be recorded")
		return stateError(err)
	}
	if err := run.Update(func(m *journal.Meta) {
		m.Accept = s.req.Accept
		s.req.guests.recordIn(m)
		s.guestIdentities.recordIn(m)
		if s.req.Script.File == "" {
			m.Arguments, m.Withheld = s.publicArguments(), s.withheld()
			m.Sources = s.doc.SourcesToStore(s.book, m.ID, s.c.Secrets.Redact)
		}
	}); err != nil {
		s.engine.Abandon(ctx, "the arguments could not be recorded")
		return stateError(err)
	}
	return nil
}

// applyTasks applies the plan of a runbook that is not a script. Its error carries the exit code.
func (s *session) applyTasks(ctx context.Context, run *journal.Run, plan *engine.Plan) error {
	if !plan.Empty() {
		s.detachAtStart()
	}
	s.signals.SetWorking(true)
	summary, err := s.engine.Apply(ctx, s.book, plan)
	if err != nil {
		s.recordGuestsAtStop(ctx, run)
	}
	s.saveFindings(plan, summary.Findings)
	s.skipped = summary.Offline
	if err == nil && s.coversWholeRunbook() {
		s.clearOutdatedJobs(ctx)
	}
	code := engine.ExitCode(summary, err)
	if err != nil && needsErrorMessage(err) {
		return Fail(code, err)
	}
	return exitAfterReport(code, err)
}

// needsErrorMessage reports whether an error says more than the plan and the summary have shown.
func needsErrorMessage(err error) bool {
	var blocked *engine.BlockedError
	var run *engine.RunError
	return !errors.As(err, &blocked) && !errors.As(err, &run) && !errors.Is(err, engine.ErrInterrupted)
}

// askForApproval asks for approval of the plan, unless the plan is empty, blocked or already approved.
func (s *session) askForApproval(ctx context.Context, plan *engine.Plan) error {
	if s.req.AutoApprove || s.req.combinedPlanApproved || plan.Empty() || plan.Blocked() != nil {
		return nil //nolint:nilerr // the engine refuses a blocked plan
	}
	return s.c.View.Suspend(func() error { return s.c.Prompter.ApprovePlan(ctx) })
}

// reviewLatePlan shows a plan that is created during the run. It is approved only if a person typed --auto-approve.
// The approval of a saved plan, a schedule or the web page does not cover a plan that did not exist yet.
func (s *session) reviewLatePlan(plan *engine.Plan) (approved bool, err error) {
	// HandsOver also covers the web server's runs, whose requests are not unattended because a person has started them.
	approved = s.req.approvesAnyPlan() && !s.req.unattended() && !s.signals.HandsOver.Load()
	s.reportApproval(plan)
	return approved, s.showPlan(plan)
}

func (s *session) reportApproval(plan *engine.Plan) {
	if s.c.OnApproval != nil {
		s.c.OnApproval(plan)
	}
}
