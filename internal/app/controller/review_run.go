package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/explain"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/plan/checks"
)

// An override is an older runbook argument that switches a whole check off, such as the check of storages. Unlike an
// acceptance, it also hides problems that appear later. runOutcome collects such hidden problems during a run.
//
// After the run, a review (the check of a cluster for things to notify) turns them into schedule.Conditions. A condition's
// News is sent once, when it starts to hold. A condition that does not hold is cleared, and can be notified again.

// runOutcome is a sink that collects the status and the problems of a run.
type runOutcome struct {
	runbook string
	// hidden are the problems that an override has excused, by name. refused names the problems for which the run was refused.
	hidden  map[string]module.Reading
	refused []string
	// status is empty until the run has ended. ranWholeRunbook says that this process ran all of the runbook.
	status          event.Status
	ranWholeRunbook bool
}

// Handle implements event.Sink.
func (p *runOutcome) Handle(_ context.Context, e event.Event) error {
	switch b := e.Body.(type) {
	case module.Reading:
		hiddenByOverride := b.Legacy && b.Problem != ""
		if _, known := p.hidden[b.Problem]; hiddenByOverride && !known {
			p.hidden[b.Problem] = b
		}
	case event.RunDone:
		p.status = b.Status
		for _, r := range b.Summary.Refused {
			if r.Problem != "" {
				p.refused = append(p.refused, r.Problem)
			}
		}
	}
	return nil
}

// Close implements event.Sink.
func (*runOutcome) Close() error { return nil }

// hiddenProblems returns conditions for the problems that an override has hidden in a run, and clears the conditions
// of problems that are gone.
func (v review) hiddenProblems(ctx context.Context, run runOutcome) (conditions []schedule.Condition) {
	prefix := "problem " + run.runbook + " "
	for _, name := range slices.Sorted(maps.Keys(run.hidden)) {
		c := schedule.Condition{Name: prefix + name, Holds: true}
		// A storage that is down on all nodes gets one message, not another for each node.
		if _, implied := run.hidden[checks.ClusterWide(name)]; !implied {
			c.News = v.hiddenNews(run.runbook, run.hidden[name])
		}
		conditions = append(conditions, c)
	}
	for _, name := range run.refused { // the run has notified these itself, so they are recorded without News
		conditions = append(conditions, schedule.Condition{Name: prefix + name, Holds: true})
	}
	for _, name := range v.activeConditions(prefix) {
		if _, hidden := run.hidden[name]; hidden || slices.Contains(run.refused, name) {
			continue
		}
		// For a problem that `pxrun status` does not look for, only a run can show that it is gone. A partial run, or one
		// with nothing to do, may have skipped the check.
		ranAllChecks := run.ranWholeRunbook && run.status == event.Changed
		seenByStatusCommand := checks.Acceptance{Name: name}.SeenByStatus()
		checkedByRun := ranAllChecks && !seenByStatusCommand
		if checkedByRun || v.isGone(ctx, name, v.req.Cluster) {
			conditions = append(conditions, schedule.Condition{Name: prefix + name, Holds: false})
		}
	}
	return conditions
}

// hiddenNews is the text of the notification about a hidden problem.
func (v review) hiddenNews(runbook string, r module.Reading) string {
	text := fmt.Sprintf("an old override hides the new problem %s\n%s\nRunbook %s did not stop for this problem, because of %s.\n"+
		"To do: fix the problem, and remove the override. Otherwise the override will also hide future problems.", r.Problem, r.Saw, runbook, r.Override)
	if checks.Validate(r.Problem) != nil || checks.RisksOutage(r.Problem) { // suggest no invalid or dangerous acceptance
		return text
	}
	return text + "\nRisk: " + explain.Risk(r.Problem) + " To accept only this problem, write:\n" +
		v.c.AcceptBlocks(v.doc.Site, v.req.Cluster, r.Problem)
}
