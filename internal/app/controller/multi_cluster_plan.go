package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/pve/changelog"
)

// A command for several clusters has one Part per cluster, with that cluster's request, plan and result. The user sees
// all plans together (PlanMany) and approves them with one answer (AskToApproveMany).

// PlanMany plans the clusters in parallel and shows a combined plan. The problem of a single cluster is stored in its
// part, not returned.
func (c *Controller) PlanMany(ctx context.Context, parts []*Part, signals *Interrupts) error {
	signals.SetWorking(false) // plans change nothing, so an interrupt simply ends ctx
	changelogs := changelog.NewReader(changelogTimeout)
	err := c.ReadMany(ctx, parts, func(one *Controller, p *Part) error { return one.planPart(ctx, p, changelogs) })
	if err != nil {
		return err
	}
	holdLaterWaves(parts)
	if v, ok := c.View.(ManyView); ok {
		err = v.Plans(parts)
	}
	if err == nil && slices.ContainsFunc(parts, func(p *Part) bool { return p.Request.Changelogs }) {
		return c.showChangelogs(changelogs)
	}
	return err
}

// planPart plans one cluster, and stores the plan in p.
func (c *Controller) planPart(ctx context.Context, p *Part, changelogs *changelog.Reader) (err error) {
	whileConnected := func(s *session, plan *engine.Plan) (err error) {
		if s.book.Cluster != nil {
			p.Nodes = s.book.Cluster.Nodes
		}
		if p.Request.Changelogs {
			changelogs.Read(ctx, UpdatesOf(plan), s.net.Conn)
		}
		p.saved, err = s.saveInMemory(plan) // a saved plan without a file, which binds the cluster's run
		return err
	}
	p.Request.inCombinedPlan = true
	p.Plan, err = c.planAndSave(ctx, p.Request, NewInterrupts(), whileConnected)
	return err
}

// holdLaterWaves holds back each cluster that follows a wave with a failed or refused plan.
func holdLaterWaves(parts []*Part) {
	for _, p := range parts {
		if p.Plan != nil && p.Plan.Empty() { // nothing to hold
			continue
		}
		failedEarlier := func(q *Part) bool { return q.Wave < p.Wave && q.Code() != engine.ExitDone }
		if i := slices.IndexFunc(parts, failedEarlier); i >= 0 {
			p.WhyNotRun = cmp.Or(p.WhyNotRun, fmt.Sprintf("held by %s, which is in an earlier wave", parts[i].Request.Cluster))
		}
	}
}

// AskToApproveMany asks for one approval of all plans from PlanMany, unless there is nothing to do. Apply then follows each
// part's plan without asking again.
func (c *Controller) AskToApproveMany(ctx context.Context, parts []*Part) error {
	if slices.ContainsFunc(parts, (*Part).needsApproval) {
		if c.Prompter == nil {
			return errNoApproval
		}
		if err := c.View.Suspend(func() error { return c.Prompter.ApprovePlan(ctx) }); err != nil {
			return err
		}
	}
	for _, p := range parts {
		if p.PlansAtStart || p.hasApplicablePlan() {
			p.Request.combinedPlanApproved, p.Request.Saved = true, p.saved
		}
	}
	return nil
}

// needsApproval reports whether a person must approve the part: it has changes now (Ready), or it will be planned and
// run later by the same command (PlansAtStart).
func (p *Part) needsApproval() bool { return (p.Ready() || p.PlansAtStart) && !p.Request.AutoApprove }

var errNoApproval = Invalid("no terminal to ask for approval.\nUse --auto-approve")
