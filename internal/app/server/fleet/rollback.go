package fleet

import (
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// canRollBack is false while a rollback is unfinished: the way on is to resume that one.
func (f *Fleet) canRollBack(run Run, update rollbacks.History) bool {
	site, _ := f.Site(run.Site) // an unknown site has no runbook
	book, _ := site.Runbook(rollbacks.RunbookName)
	own := update.Last.State
	switch {
	case !book.BuiltIn, run.State == journal.Running, run.Command == "rehearse", run.OldLab:
		return false
	case run.Rollbacks.Unfinished() != "", own.Binds() && !own.Over() && len(run.Rollbacks) == 0:
		return false
	}
	return len(run.Rollbacks.Remaining(update.Ahead())) > 0
}

// PlanRollback starts to plan the rollback of a run's update, with that run's policies and accepted problems.
func (f *Fleet) PlanRollback(person, id string) (Plan, error) {
	run, err := f.Run(id)
	if err != nil {
		return Plan{}, err
	}
	switch {
	case run.CanRollBack:
	case len(run.Rollbacks) > 0:
		return Plan{}, fail(ErrConflict, "no rollback of run %s was planned: %s", id, run.Rollbacks.Text(id))
	default:
		return Plan{}, fail(ErrConflict, "run %s (%s) has no update that this server can roll back now", id, run.Status)
	}
	record, err := f.store.Load(id)
	if err != nil {
		return Plan{}, f.public(err)
	}
	return f.StartPlan(person, PlanRequest{
		Site: run.Site, Cluster: run.Cluster, Runbook: rollbacks.RunbookName,
		Arguments: controller.RollbackArguments(record), Accept: record.Accept,
	})
}
