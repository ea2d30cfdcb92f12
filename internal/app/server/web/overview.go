package web

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// shortList is the length of a list that is not the subject of its page.
const shortList = 8

// interruptedFor is how long an interrupted or failed run asks for attention. Many are never resumed, because a later run has done their work.
const interruptedFor = 7 * 24 * time.Hour

type overviewData struct {
	// Troubled are the clusters with a guest down, then those with an open incident, and then those with a stopped upgrade.
	Troubled []situation
	// Attention counts Waiting, Interrupted, Failed, Unpatched, Asking, Stalled, Plans and the Rollouts that are held.
	Attention            int
	Waiting, Interrupted fleet.RunPage
	Asking, Upcoming     []fleet.Schedule
	// Failed are the runs that have failed since the last attempt of their runbook, and that Troubled does not lead to.
	Failed    []fleet.Run
	Unpatched []unpatchedRun
	// Stalled are the schedules whose runs do not succeed, unless that is accepted.
	Stalled  []fleet.Schedule
	Plans    []fleet.Plan
	Rollouts []fleet.Rollout
	Sites    []fleet.Site
	Broken   []fleet.Site
	Clusters []fleet.Cluster
	Runs     []fleet.Run
}

func (p *Pages) overview(*http.Request) (view, error) {
	d := overviewData{
		Waiting:     p.fleet.Runs(fleet.RunQuery{Status: fleet.StatusWaiting}),
		Interrupted: p.fleet.Runs(fleet.RunQuery{Status: string(journal.Interrupted), Limit: 3}),
		Plans:       slices.DeleteFunc(p.fleet.Plans(), func(plan fleet.Plan) bool { return plan.State != fleet.PlanReady }),
		Sites:       p.fleet.Sites(), Clusters: worstFirst(p.fleet.Clusters()), Runs: p.recentRuns(fleet.RunQuery{}),
	}
	d.Broken = brokenSites(d.Sites)
	d.Troubled = lists.Filter(lists.Map(d.Clusters, p.situationOf), situation.needsAttention)
	slices.SortStableFunc(d.Troubled, func(a, b situation) int {
		return cmp.Or(cmp.Compare(len(b.Down), len(a.Down)), cmp.Compare(len(b.Incidents()), len(a.Incidents())))
	})
	hasCard := func(r fleet.Run) bool {
		return slices.ContainsFunc(d.Troubled, func(s situation) bool { return s.Stopped().ID == r.ID })
	}
	d.Unpatched = stillUnpatched(p.fleet.PatchRuns(), time.Now())
	d.Failed = slices.DeleteFunc(p.openFailures(), func(r fleet.Run) bool {
		return hasCard(r) || slices.ContainsFunc(d.Unpatched, func(u unpatchedRun) bool { return u.ID == r.ID })
	})
	d.Interrupted.Runs = slices.DeleteFunc(d.Interrupted.Runs, func(r fleet.Run) bool {
		return time.Since(r.Created) > interruptedFor || len(r.Rollbacks) > 0 || r.OldLab || hasCard(r)
	})
	for _, s := range p.fleet.Schedules() {
		if s.State == fleet.StatusWaiting {
			d.Asking = append(d.Asking, s)
		}
		if s.Problem != nil && s.Problem.Accepted == "" {
			d.Stalled = append(d.Stalled, s)
		}
	}
	d.Rollouts = p.fleet.Rollouts()
	d.Upcoming = slices.DeleteFunc(outside(d.Rollouts, p.fleet.Schedules()), func(s fleet.Schedule) bool { return s.Next.IsZero() && s.Pause == nil })
	slices.SortStableFunc(d.Upcoming, func(a, b fleet.Schedule) int { return a.Next.Compare(b.Next) })
	d.Upcoming = d.Upcoming[:min(len(d.Upcoming), shortList)]
	title, questions := "Overview", d.Waiting.Total+len(d.Asking)
	if urgent := questions + len(d.Troubled); urgent > 0 {
		title = fmt.Sprintf("(%d) %s", urgent, title)
	}
	d.Attention = questions + len(d.Interrupted.Runs) + len(d.Failed) + len(d.Unpatched) + len(d.Plans) + len(d.Stalled)
	for _, r := range d.Rollouts {
		if r.Held != "" {
			d.Attention++
		}
	}
	return view{template: "overview", Tab: "overview", Title: title, Data: d}, nil
}

// openFailures are the recent runs that have failed at their work, and whose runbook has not been applied since. A situation
// judges those that have installed or rolled back an update.
func (p *Pages) openFailures() []fleet.Run {
	var failed []fleet.Run
	for _, status := range []event.Status{event.Failed, event.Unreachable} {
		failed = append(failed, p.fleet.Runs(fleet.RunQuery{Status: string(status)}).Runs...)
	}
	return lists.Filter(failed, func(r fleet.Run) bool {
		isUpdate := len(r.Upgraded)+len(r.Rollbacks) > 0 || r.Runbook == rollbacks.RunbookName
		if !hasFailed(r) || !r.Began || r.Command != "apply" || r.Site == "" || r.OldLab || isUpdate || time.Since(r.Created) > interruptedFor {
			return false
		}
		attempts := p.fleet.Runs(fleet.RunQuery{Site: r.Site, Cluster: r.Cluster, Runbook: r.Runbook}).Runs
		return !slices.ContainsFunc(attempts, func(later fleet.Run) bool {
			worked := later.Began || later.State == journal.Running || hasSucceeded(later)
			return later.ID > r.ID && later.Cluster == r.Cluster && later.Command == r.Command && worked
		})
	})
}

func worstFirst(clusters []fleet.Cluster) []fleet.Cluster {
	order := []fleet.Health{fleet.HealthUnreachable, fleet.HealthCritical, fleet.HealthWarning, fleet.HealthUnknown, fleet.HealthOK}
	return slices.SortedStableFunc(slices.Values(clusters), func(a, b fleet.Cluster) int {
		return cmp.Compare(slices.Index(order, a.Health), slices.Index(order, b.Health))
	})
}

// recentRuns are those that are running, however old, and then the newest others.
func (p *Pages) recentRuns(q fleet.RunQuery) []fleet.Run {
	active := q
	active.Status, q.Limit = string(journal.Running), shortList
	runs := p.fleet.Runs(active).Runs
	for _, run := range p.fleet.Runs(q).Runs {
		if !slices.ContainsFunc(runs, func(r fleet.Run) bool { return r.ID == run.ID }) {
			runs = append(runs, run)
		}
	}
	return runs
}
