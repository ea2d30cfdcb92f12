package scheduler

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/suggest"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/inventory"
)

// This part of `pxrun schedule check` reports each cluster's readiness: whether an upgrade could start now, or would
// be refused, for example because a guest cannot migrate.

// checkReadiness reports obstacles to an upgrade as warnings, never as failures: updates without a reboot may still
// work, and an obstacle may be gone before the next run. explained lists the reported problems by cluster.
func (s *Scheduler) checkReadiness(ctx context.Context, clusters []*inventory.Cluster) (found []Finding, explained map[string][]string) {
	answers := wait.All(clusters, checkAtOnce, func(cluster *inventory.Cluster) []readiness.Readiness {
		r := s.siteRequest
		r.Cluster = cluster.Name
		return s.controller.Readiness(ctx, s.net, s.doc, r)
	})
	status := map[string]string{readiness.Ready: CheckOK, readiness.Blocked: CheckWarning, readiness.Unknown: CheckSkipped}
	explained = map[string][]string{}
	for i, cluster := range clusters {
		for _, a := range answers[i] {
			text := suggest.Complete(a.Text(), controller.ClusterFlag(cluster.Name, len(s.doc.Site.Clusters)))
			found = append(found, Finding{Status: status[a.State], Subject: "readiness of " + cluster.Name, Detail: text})
			for _, w := range a.Warnings {
				found = lists.AppendNew(found, Finding{CheckWarning, "readiness of " + cluster.Name, w.Saw, w.Fix})
			}
			explained[cluster.Name] = append(explained[cluster.Name], a.Names()...)
		}
	}
	return found, explained
}

// describeRefusals lists each refusal of a blocked plan once. It only names the problems in explained, because
// checkReadiness has described them.
func describeRefusals(plan *engine.Plan, explained []string) string {
	var lines []string
	add := func(failure string, refused module.Refusals) {
		if failure != "" && len(refused) == 0 {
			lines = lists.AppendNew(lines, failure)
		}
		for _, r := range refused {
			line := r.Error()
			if slices.Contains(explained, r.Problem) {
				line = r.Problem + " (see readiness)"
			}
			lines = lists.AppendNew(lines, line)
		}
	}
	for _, t := range plan.Tasks {
		for _, h := range t.Hosts {
			failureStopsRun := !t.Continue
			repeatsEarlierTask := h.Follows != ""
			if failureStopsRun && !repeatsEarlierTask {
				add(h.Error, h.Refused)
			}
		}
	}
	for _, b := range plan.Blocks {
		add(b.Error, b.Refused)
	}
	return strings.Join(lines, "\n")
}

// checkUnscheduled checks the clusters' readiness for a site that has no enabled schedule.
func (s *Scheduler) checkUnscheduled(ctx context.Context) (found []Finding) {
	if len(s.doc.Site.Clusters) == 0 {
		return nil
	}
	quiet := *s.controller
	quiet.View = quietView{s.controller.View}
	opened, err := Open(ctx, &quiet, s.siteRequest)
	if err == nil {
		found, _ = opened.checkReadiness(ctx, opened.doc.Site.Clusters)
		err = opened.Close()
	}
	if invalid, ok := errors.AsType[*controller.ProblemsError](err); ok {
		err = invalid.List
	}
	if err != nil {
		found = append(found, Finding{Status: CheckSkipped, Subject: "readiness", Detail: err.Error()})
	}
	return found
}
