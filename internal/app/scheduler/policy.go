package scheduler

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/soak"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// policy is what the site and the command accept for a cluster.
func (s *Scheduler) policy(cluster string) checks.Policy {
	r := s.site
	r.Cluster = cluster
	return s.controller.Accepts(s.doc, r)
}

// incidentPolicy adds the accept_incidents of the command and of a schedule.
func (s *Scheduler) incidentPolicy(cluster string, sch schedule.Schedule) checks.Policy {
	typed, _ := soak.Accepted(s.site.Arguments) // Open has checked them
	own, _ := soak.Accepted(sch.Arguments)      // a wrong name accepts nothing, and the runbook reports it
	return s.policy(cluster).WithIncidents(append(typed, own...))
}

// healthOverrides are the arguments of a task that judges a cluster as pxrun status does.
type healthOverrides interface{ HealthOverrides() checks.Overrides }

// healthPolicy adds the old overrides of the last health check in the schedule's runbook.
func (s *Scheduler) healthPolicy(ctx context.Context, sch schedule.Schedule) checks.Policy {
	policy := s.policy(sch.Cluster)
	doc, problems, err := s.controller.Read(ctx, s.Request(sch), false)
	if err != nil || problems.HasErrors() {
		return policy
	}
	rb, problems := doc.Runbook(sch.Runbook)
	if problems.HasErrors() {
		return policy
	}
	var last checks.Overrides
	for _, t := range rb.Tasks() {
		if _, judges := t.Module.NewArgs().(healthOverrides); !judges {
			continue
		}
		if args, known := doc.KnownArguments(t, engine.Scope{}).(healthOverrides); known {
			last = args.HealthOverrides()
		}
	}
	return policy.With(last)
}

func (s *Scheduler) mayBeOffline(cluster, node string) bool {
	return s.policy(cluster).Allows(pve.OfflineProblem(node))
}

// isAcceptedOffline reports whether an error is that of a node that is accepted as offline.
func (s *Scheduler) isAcceptedOffline(h inventory.Host, err error) bool {
	e, unreachable := errors.AsType[*transport.UnreachableError](err)
	return unreachable && e.Phase != "authenticate" && s.mayBeOffline(h.Cluster, h.Name)
}
