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

// In an upgrade in waves, an upgraded cluster that is unhealthy puts the later waves on hold, until the user fixes its
// problems or accepts them by name.

// checkHealth returns the reason why pxrun status finds a cluster unhealthy, or "". The reason omits measured values,
// so it stays the same while the problem lasts. accept lists the problems to accept, if that would end the hold.
func (s *Scheduler) checkHealth(ctx context.Context, sch schedule.Schedule) (reason string, accept []string) {
	status := s.controller.ReadStatusVia(ctx, s.net, s.doc, s.Request(sch))
	if status.Code() == engine.ExitDone {
		return "", nil
	}
	status.Report = status.Report.WithPolicy(s.healthPolicy(ctx, sch))
	names, acceptable := holdingProblems(status.Report.Findings)
	code := status.Code()
	hasTemporaryChanges := len(status.Left) > 0
	if acceptable && !hasTemporaryChanges && code != engine.ExitUnreachable {
		accept = names
	}
	switch {
	case code == engine.ExitDone:
		return "", nil
	case code == engine.ExitLeft && len(accept) == 0:
		return "cluster " + sch.Cluster + " has a node out of service, or temporary changes that were not reverted", nil
	}
	return fmt.Sprintf("cluster %s is not healthy (%s)", sch.Cluster, cmp.Or(strings.Join(names, ", "), "no connection")), accept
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
