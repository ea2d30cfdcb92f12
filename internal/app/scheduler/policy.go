package scheduler

import (
	"errors"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// A user can accept a named problem, such as an offline node, so that it does not stop upgrades. A checks.Policy is a
// set of such acceptances. The scheduler checks clusters outside of any run, so it builds the policies here.

// policy returns the acceptances for a cluster from the site's files and the command line.
func (s *Scheduler) policy(cluster string) checks.Policy {
	return s.controller.AcceptedProblems(s.doc, s.requestOn(cluster))
}

func (s *Scheduler) mayBeOffline(cluster, node string) bool {
	return s.policy(cluster).Allows(pve.OfflineProblem(node))
}

// isAcceptedOffline reports whether an error is that of a node that is accepted as offline.
func (s *Scheduler) isAcceptedOffline(h inventory.Host, err error) bool {
	e, unreachable := errors.AsType[*transport.UnreachableError](err)
	return unreachable && e.Phase != "authenticate" && s.mayBeOffline(h.Cluster, h.Name)
}
