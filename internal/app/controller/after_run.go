package controller

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/pve/guestpolicy"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/runbooks"
)

// afterRun updates the cluster's board when a session closes. A successful run clears an earlier failure that blocks
// later waves of clusters. A review then notifies the user of outdated acceptances and guest policies. Errors are only
// warnings, because the run has ended.
func (s *session) afterRun() {
	hasResult := slices.Contains([]event.Status{event.OK, event.Changed, event.Refused, event.Failed, event.Deferred}, s.problems.status)
	simulated := s.req.Rehearsal || s.c.Sandboxed
	if !hasResult || simulated || s.urgent || s.book.Cluster == nil {
		return
	}
	r := s.req
	r.Cluster = s.book.Cluster.Name
	s.problems.ranWholeRunbook = s.coversWholeRunbook() && s.past == nil
	if err := s.clearWaveFailure(context.Background()); err != nil {
		s.c.View.Warn("an earlier failure of this cluster may still block its wave (group of clusters): " + transport.Explain(err))
	}
	if !s.needsReview() {
		return
	}
	if err := s.c.reviewAfter(context.Background(), s.net, s.doc, r, s.problems); err != nil {
		s.c.View.Warn("accepted problems, overrides and guest policies were not checked: " + transport.Explain(err))
	}
}

// needsReview is false for runs that only configure something, and for sites with nothing to review.
func (s *session) needsReview() bool {
	cluster := s.book.Cluster.Name
	hasChecks := slices.ContainsFunc(s.book.Tasks(), func(t *engine.Task) bool {
		return t.Module.Spec().Purpose == module.Check || t.Module.Spec().Purpose == module.Procedure
	})
	if len(s.doc.Notifies) > 0 && (hasChecks || len(s.problems.hidden) > 0) {
		return true
	}
	acceptsPolicyProblem := slices.ContainsFunc(s.req.Accept, func(name string) bool { return strings.HasPrefix(name, guestpolicy.Check) })
	mayUsePolicies := hasChecks || s.req.ArgumentsInFile || s.script != nil
	return acceptsPolicyProblem || (mayUsePolicies && len(s.doc.GuestPolicies(cluster))+len(ReviewedAcceptances(s.doc, cluster)) > 0)
}

// clearWaveFailure records a successful run on the board, so that the cluster's earlier failure no longer blocks the
// waves.
func (s *session) clearWaveFailure(ctx context.Context) error {
	cluster := s.book.Cluster.Name
	o := schedule.Outcome{Firing: schedule.Firing{Run: s.run.ID(), StartedBy: s.c.Owner}, Status: s.problems.status}
	inWaves := slices.ContainsFunc(s.doc.Runbooks, func(info runbooks.RunbookInfo) bool { return info.Name == s.book.Name && info.InWaves })
	isScheduled := s.req.Superseded != nil // The scheduler records the outcome of its own runs.
	if !inWaves || !o.Succeeded() || !s.coversWholeRunbook() || isScheduled {
		return nil
	}
	names := []string{s.book.Name + "." + cluster}
	for _, sch := range s.doc.Schedules {
		if sch.Wave != nil && sch.Cluster == cluster && sch.Runbook == s.book.Name {
			names = append(names, sch.Name)
		}
	}
	store := s.c.Board(s.doc, s.net, cluster)
	defer store.Close()
	return store.Update(ctx, func(b *schedule.Board, now time.Time) error {
		for _, name := range names {
			b.Entry(name).Repair(o, now)
		}
		return nil
	})
}
