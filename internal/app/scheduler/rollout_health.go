package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
)

// Suppose that the test cluster has been upgraded, and now has a critical problem. The later waves are then on hold, until
// the user fixes the problem or accepts it by name. This file judges a cluster by the exit code that `pxrun status` would give.

// checkHealth returns the reason why a cluster is unhealthy, or "". The reason omits measured values, so it stays the same
// while the problem lasts. accept lists the problems to accept, if that would end the hold.
func (s *Scheduler) checkHealth(ctx context.Context, sch schedule.Schedule) (reason string, accept []string) {
	status := s.controller.ReadStatusVia(ctx, s.net, s.doc, s.Request(sch))
	if status.Code() == engine.ExitDone {
		return "", nil
	}
	// The schedule's runbook may tolerate more problems than the site does, so judge the report again with its policy.
	status.Report = status.Report.WithPolicy(s.healthPolicy(ctx, sch))
	status.Report.Findings = slices.DeleteFunc(status.Report.Findings, func(f pve.Finding) bool { return f.UpgradeSafe })
	code := status.Code()
	if code == engine.ExitDone {
		return "", nil
	}

	names, acceptable := holdingProblems(status.Report.Findings)
	reason = fmt.Sprintf("cluster %s is not healthy (%s)", sch.Cluster, cmp.Or(strings.Join(names, ", "), "no connection"))
	hasTemporaryChanges := len(status.Left) > 0
	acceptingEndsHold := len(names) > 0 && acceptable && !hasTemporaryChanges && code != engine.ExitUnreachable
	if acceptingEndsHold {
		return reason, names
	}
	if hasOnlyUnfinishedWork := code == engine.ExitLeft; hasOnlyUnfinishedWork {
		return "cluster " + sch.Cluster + " has a node out of service, or temporary changes that were not reverted", nil
	}
	return reason, nil
}

// holdingProblems names the unaccepted problems that put later waves on hold. It omits a problem whose cause is also
// listed. acceptable is true if the user may accept all of them.
func holdingProblems(findings []pve.Finding) (names []string, acceptable bool) {
	blocking := lists.Filter(findings, func(f pve.Finding) bool {
		outOfService := f.Check == "service" || f.Check == "maintenance"
		return f.Accepted == "" && (f.Severity == pve.Critical || outOfService)
	})
	all := lists.Map(blocking, func(f pve.Finding) string { return f.Name })
	acceptable = true
	for _, f := range blocking {
		explains := func(cause checks.Problem) bool { return cause.Name() != f.Name && slices.Contains(all, cause.Name()) }
		if !slices.ContainsFunc(f.Problem().Causes, explains) {
			names = lists.AppendNew(names, f.Name)
			acceptable = acceptable && f.Problem().Acceptable()
		}
	}
	slices.Sort(names)
	return names, acceptable
}
