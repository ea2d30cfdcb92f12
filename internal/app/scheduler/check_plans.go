package scheduler

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc/iter"
)

// This file has the part of `pxrun schedule check` that connects to hosts. For each schedule, it logs in to the hosts
// and plans the runbook, as a scheduled run would. A Finding has a status, a subject, a detail and a fix.

// checker holds what the checks of all schedules share.
type checker struct {
	*Scheduler
	// logins has a function for each host that logs in on its first call, and then repeats that result. sshd would lock
	// this address out after a few refusals.
	logins map[string]func() Finding
	// explained lists by cluster the problems that already have a readiness finding, and need no second description.
	explained map[string][]string
}

// appendClusterChecks checks each enabled schedule, and whether the clusters are ready for an upgrade. It appends the
// findings, in that order, to the given ones.
func (s *Scheduler) appendClusterChecks(ctx context.Context, all []Finding, enabled []schedule.Schedule) []Finding {
	k := checker{Scheduler: s, logins: map[string]func() Finding{}}
	for _, h := range s.doc.Site.Hosts {
		k.logins[h.Name] = sync.OnceValue(func() Finding { return s.checkLogin(ctx, h) })
	}
	readiness, explained := s.checkReadiness(ctx, lists.Filter(s.doc.Site.Clusters, k.canLogInTo))
	k.explained = explained
	parallel := iter.Mapper[schedule.Schedule, []Finding]{MaxGoroutines: checkAtOnce}
	found := parallel.Map(enabled, func(sch *schedule.Schedule) []Finding { return k.checkSchedule(ctx, *sch) })
	for _, f := range slices.Concat(found...) {
		if !slices.Contains(all, f) { // schedules share hosts and boards
			all = append(all, f)
		}
	}
	return append(all, readiness...)
}

// canLogInTo tries the cluster's nodes until one accepts the login.
func (k checker) canLogInTo(cluster *inventory.Cluster) bool {
	return slices.ContainsFunc(cluster.Nodes, func(node string) bool { return k.logins[node]().Status != CheckFailed })
}

// checkSchedule checks the hosts that a schedule needs, and plans its runbook.
func (k checker) checkSchedule(ctx context.Context, sch schedule.Schedule) []Finding {
	subject := "schedule " + sch.Name
	all := k.checkCluster(ctx, sch.Cluster)
	if sch.After != nil { // the schedule waits for another one, so it must also reach that one's cluster
		if other, err := k.findSchedule(sch.After.Schedule); err == nil {
			all = append(all, k.checkCluster(ctx, other.Cluster)...)
		}
	}
	if Failed(all) {
		return append(all, Finding{Status: CheckWarning, Subject: subject, Detail: "not planned, because of the failures above"})
	}
	quiet := *k.controller
	quiet.View = quietView{k.controller.View}
	plan, err := quiet.Plan(ctx, k.Request(sch), "", controller.NewInterrupts())
	see := "see " + k.command("schedule plan", sch.Name)
	if err != nil {
		return append(all, Finding{CheckFailed, subject, transport.Explain(err), see})
	}
	for _, task := range plan.Tasks {
		all = append(all, k.checkHosts(task.On)...)
	}
	all = append(all, k.checkGates(ctx, &quiet, sch)...)
	next := sch.Next(k.controller.Now())
	switch blocked := plan.Blocked(); {
	case blocked != nil && plan.ExitCode(false) == engine.ExitRefused: // only a warning: the safety checks may pass when the run is due
		return append(all, Finding{CheckWarning, subject,
			"a run would be refused now: " + describeRefusals(plan, k.explained[sch.Cluster]), see})
	case blocked != nil:
		return append(all, Finding{CheckFailed, subject, blocked.Error(), see})
	case next.IsZero():
		return append(all, Finding{CheckWarning, subject, "the schedule never runs", "correct the cron expression"})
	}
	return append(all, passed(subject, fmt.Sprintf("%s can be planned; next run %s", sch.Runbook, sch.Stamp(next))))
}

// quietView shows nothing of a plan.
type quietView struct{ controller.View }

func (v quietView) Report(*journal.Run) event.Sink { return v }

func (quietView) Plan(*engine.Plan) error { return nil }

func (quietView) Problems(diag.List) error { return nil }

func (quietView) Handle(context.Context, event.Event) error { return nil }

func (quietView) Close() error { return nil }
