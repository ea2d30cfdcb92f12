package webhook

import (
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
)

// NeedsPerson says why a plan must not be applied unseen; "" if it may be. Approving a deferred task or a prediction approves whatever
// it turns into, which may be destructive. So does approving one of the steps with unknownArguments. Any other conditional task
// only reaches the arguments of the commit: the run refuses a deletion or an irreversible change that the plan did not show.
func NeedsPerson(p *engine.Plan, unknownArguments []string) string {
	if len(p.Incomplete) > 0 {
		return "the plan is incomplete from " + p.Incomplete[0].Place()
	}
	for _, t := range p.Tasks {
		deferred := t.Deferred != "" || slices.ContainsFunc(t.Hosts, func(h engine.HostPlan) bool { return h.Deferred != "" })
		if deferred || slices.Contains(unknownArguments, t.Step) {
			return fmt.Sprintf("the changes of task %s are not known before the run", t.Step)
		}
		for _, h := range t.Hosts {
			for _, c := range h.Changes {
				switch {
				case c.Loss() != "":
					return fmt.Sprintf("task %s has a change that cannot be undone: %s", t.Step, c.Summary)
				case c.Action == module.Delete && h.Condition != "": // it also deletes what earlier tasks add
					return fmt.Sprintf("task %s has a conditional deletion: %s", t.Step, c.Summary)
				case c.Predicted != "" && !c.Asks:
					return fmt.Sprintf("task %s has a change that depends on earlier tasks: %s", t.Step, c.Summary)
				}
			}
		}
	}
	return ""
}

// filesInUse says why the checkout must not change now; "" if it may. It covers all sites with files there, with a webhook or not.
func (w *worker) filesInUse() string {
	for _, site := range w.cfg.Fleet.Sites() {
		if !slices.ContainsFunc(site.Paths, w.checkout.holds) {
			continue
		}
		if reason := w.siteInUse(site.Name); reason != "" {
			return reason
		}
	}
	return ""
}

// siteInUse names a run that needs the site's files as they are. That includes an interrupted one, until a later run on its cluster:
// a takeover would resume it with the new files, which nobody has approved.
func (w *worker) siteInUse(site string) string {
	f := w.cfg.Fleet
	if slices.ContainsFunc(f.Plans(), func(p fleet.Plan) bool { return p.Site == site && p.State == fleet.PlanStarting }) {
		return fmt.Sprintf("a run of site %s is starting", site)
	}
	if runs := f.Runs(fleet.RunQuery{Site: site, Status: string(journal.Running), Limit: 1}).Runs; len(runs) > 0 {
		return fmt.Sprintf("run %s of site %s is in progress", runs[0].ID, site)
	}
	for _, run := range f.Runs(fleet.RunQuery{Site: site, Status: string(journal.Interrupted)}).Runs {
		later := func(other fleet.Run) bool { return other.ID > run.ID && other.Command == run.Command }
		if slices.ContainsFunc(f.Runs(fleet.RunQuery{Site: site, Cluster: run.Cluster}).Runs, later) {
			continue
		}
		if detail, err := f.Run(run.ID); err != nil || detail.CanResume {
			return fmt.Sprintf("run %s of site %s was interrupted; resume it, or apply a new plan", run.ID, site)
		}
	}
	return ""
}

// leftInPlace notices a cluster that somebody works on, such as one with a node in maintenance.
func (w *worker) leftInPlace(cluster string) string {
	if c, err := w.cfg.Fleet.Cluster(w.hook.Site, cluster); err == nil && len(c.Left) > 0 {
		return fmt.Sprintf("cluster %s has temporary changes in place; see pxrun status", cluster)
	}
	return ""
}
