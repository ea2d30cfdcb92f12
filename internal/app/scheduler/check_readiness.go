package scheduler

import (
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/inventory"
)

// checkReadiness never fails the check: updates without a reboot may still work, and an obstacle may be gone by the night.
func (s *Scheduler) checkReadiness(ctx context.Context, clusters []*inventory.Cluster) []Finding {
	return slices.Concat(wait.All(clusters, checkAtOnce, func(cluster *inventory.Cluster) []Finding {
		r := s.site
		r.Cluster = cluster.Name
		return lists.Map(s.c.Readiness(ctx, s.net, s.doc, r), func(a readiness.Readiness) Finding {
			status := map[string]string{readiness.Ready: CheckOK, readiness.Blocked: CheckWarning, readiness.Unknown: CheckSkipped}
			return Finding{Status: status[a.State], Subject: "readiness of " + cluster.Name, Detail: a.Text()}
		})
	})...)
}

// checkUnscheduled is the readiness of a site that has no enabled schedule.
func (s *Scheduler) checkUnscheduled(ctx context.Context) (found []Finding) {
	if len(s.doc.Site.Clusters) == 0 {
		return nil
	}
	quiet := *s.c
	quiet.View = quietView{s.c.View}
	opened, err := Open(ctx, &quiet, s.site)
	if err == nil {
		found = opened.checkReadiness(ctx, opened.doc.Site.Clusters)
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
