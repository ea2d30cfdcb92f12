package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
)

type planList struct {
	Plans []fleet.Plan `json:"plans"`
}

func (h handlers) planOperations() []operation {
	return []operation{
		typed(get("/plans", "listPlans", "The plans stored on the server, newest first. The list omits the changes in each plan."),
			func(*http.Request, none) (planList, error) { return planList{h.Fleet.Plans()}, nil }),
		typed(post("/plans", "createPlan", "plan.create",
			"Start planning a runbook or a schedule. To pass arguments (NAME=VALUE) or accept problems, you need the role 'administer'.").async(),
			h.createPlan),
		typed(post("/runs/{run}/rollback", "planRollback", "plan.create",
			"Start planning a rollback of a run's package updates. The rollback uses that run's guest policies.").async(),
			func(r *http.Request, _ none) (fleet.Plan, error) {
				plan, err := h.Fleet.PlanRollback(caller(r), r.PathValue("run"))
				notePlan(r.Context(), plan)
				return plan, err
			}),
		typed(get("/plans/{plan}", "getPlan", "A plan with its changes and guest migrations."), h.readPlan),
		typed(post("/plans/{plan}/changelogs", "readPlanChangelogs", "plan.changelogs",
			"Start reading the changelogs of a plan's package updates.").async(), h.readChangelogs),
		typed(get("/plans/{plan}/changelogs", "getPlanChangelogs", "The changelogs that were fetched for a plan."), h.changelogs),
		typed(post("/runs/{run}/changelogs", "readRunChangelogs", "run.changelogs",
			"Start reading the changelogs of a run's package updates.").async(), h.readChangelogs),
		typed(get("/runs/{run}/changelogs", "getRunChangelogs", "The changelogs that were fetched for a run."), h.changelogs),
		typed(post("/plans/{plan}/apply", "applyPlan", "plan.apply", "Apply a plan that is ready. A plan can be applied only once.").needs(access.Administer).async(),
			func(r *http.Request, _ none) (fleet.Plan, error) {
				plan, err := h.Fleet.Apply(caller(r), r.PathValue("plan"))
				notePlan(r.Context(), plan)
				return plan, err
			}),
		typed(post("/plans/{plan}/discard", "discardPlan", "plan.discard", "Discard a plan that is ready, so that nobody applies it."),
			func(r *http.Request, _ none) (fleet.Plan, error) {
				plan, err := h.Fleet.DiscardPlan(r.PathValue("plan"))
				notePlan(r.Context(), plan)
				return plan, err
			}),
	}
}

func (h handlers) createPlan(r *http.Request, in fleet.PlanRequest) (fleet.Plan, error) {
	if err := admitOverrides(r, fleet.Overrides{Arguments: in.Arguments, Accept: in.Accept}); err != nil {
		return fleet.Plan{}, err
	}
	plan, err := h.Fleet.StartPlan(caller(r), in)
	notePlan(r.Context(), plan)
	return plan, err
}

// admitOverrides checks the caller's role, and notes the overrides in the audit log.
func admitOverrides(r *http.Request, o fleet.Overrides) error {
	for field, text := range o.Notes() {
		if err := needAdminister(r, field); err != nil {
			return err
		}
		access.Note(r.Context(), field, text)
	}
	return nil
}

func (h handlers) readChangelogs(r *http.Request, _ none) (fleet.Changelogs, error) {
	return h.Fleet.ReadChangelogs(cmp.Or(r.PathValue("plan"), r.PathValue("run")))
}

func (h handlers) changelogs(r *http.Request, _ none) (fleet.Changelogs, error) {
	return h.Fleet.Changelogs(cmp.Or(r.PathValue("plan"), r.PathValue("run")))
}

func notePlan(ctx context.Context, p fleet.Plan) {
	for key, value := range map[string]string{"plan": p.ID, "site": p.Site, "runbook": p.Runbook, "cluster": p.Cluster} {
		if value != "" {
			access.Note(ctx, key, value)
		}
	}
}

type planQuery struct {
	Wait int `json:"wait,omitempty" min:"0" max:"25" doc:"The maximum number of seconds to wait while the plan's state is queued, planning or starting."`
}

func (h handlers) readPlan(r *http.Request, q planQuery) (fleet.Plan, error) {
	ctx, cancel := context.WithTimeout(r.Context(), time.Duration(q.Wait)*time.Second)
	defer cancel()
	plan, err := h.Fleet.AwaitPlan(ctx, r.PathValue("plan"))
	if errors.Is(err, context.DeadlineExceeded) {
		return plan, nil
	}
	return plan, err
}
