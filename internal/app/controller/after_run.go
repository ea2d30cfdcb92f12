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

// afterRun does two independent chores for the cluster when a session closes:
//
//  1. A failed upgrade of a cluster blocks the later waves of clusters. A successful run clears that failure.
//  2. A site can accept known problems, and set policies for guests. A review tells the user which of these are outdated.
//
// Errors are only warnings, because the run has ended.
func (s *session) afterRun() {
	hasResult := slices.Contains([]event.Status{event.OK, event.Changed, event.Refused, event.Failed, event.Deferred}, s.outcome.status)
	simulated := s.req.Rehearsal || s.c.InTest
	isEmergencyShutdown := s.urgent
	if !hasResult || simulated || isEmergencyShutdown || s.book.Cluster == nil {
		return
	}
	r := s.req
	r.Cluster = s.book.Cluster.Name
	isResumed := s.past != nil
	s.outcome.ranWholeRunbook = s.coversWholeRunbook() && !isResumed // only then can the review conclude that a problem is gone
	if err := s.clearWaveFailure(context.Background()); err != nil {
		s.c.View.Warn("an earlier failure of this cluster may still block its wave (group of clusters): " + transport.Explain(err))
	}
	if !s.needsReview() {
		return
	}
	if err := s.c.reviewAfter(context.Background(), s.net, s.doc, r, s.outcome); err != nil {
		s.c.View.Warn("accepted problems, overrides and guest policies were not checked: " + transport.Explain(err))
	}
}

// clearWaveFailure records a successful run on the board, so that the cluster's earlier failure no longer blocks the
// waves.
func (s *session) clearWaveFailure(ctx context.Context) error {
	cluster := s.book.Cluster.Name
	o := schedule.Outcome{Firing: schedule.Firing{Run: s.run.ID(), StartedBy: s.c.Owner}, Status: s.outcome.status}
	inWaves := slices.ContainsFunc(s.doc.Runbooks, func(info runbooks.RunbookInfo) bool { return info.Name == s.book.Name && info.InWaves })
	if !inWaves || !o.Succeeded() || !s.coversWholeRunbook() {
		return nil
	}
	if s.req.hasClaim() { // the scheduler records the outcome of its own runs
		return nil
	}
	// The failure may be in the board's entry for the runbook, or in that of any schedule that runs it in a wave.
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
			b.Entry(name).Repair(o, now) // records the success only if the entry's last run has failed
		}
		return nil
	})
}

// needsReview reports whether there is a reason for a review. A run that only configures something has none.
func (s *session) needsReview() bool {
	cluster := s.book.Cluster.Name
	hasChecks := slices.ContainsFunc(s.book.Tasks(), func(t *engine.Task) bool {
		purpose := t.Module.Spec().Purpose
		return purpose == module.Check || purpose == module.Procedure // a procedure, such as a drain, includes checks
	})
	// The run may have found problems, and the site has somebody to notify. An override is an argument that disables a check.
	overrideHasHiddenProblems := len(s.outcome.hidden) > 0
	if len(s.doc.Notifies) > 0 && (hasChecks || overrideHasHiddenProblems) {
		return true
	}
	// --accept names a problem of a guest policy, for example that the policy's ID now belongs to another guest.
	if slices.ContainsFunc(s.req.Accept, func(name string) bool { return strings.HasPrefix(name, guestpolicy.Check) }) {
		return true
	}
	// The site has policies or acceptances, and the run may have used them.
	isFromScheduleOrScript := s.req.ArgumentsInFile || s.script != nil
	return (hasChecks || isFromScheduleOrScript) && len(s.doc.GuestPolicies(cluster))+len(ReviewedAcceptances(s.doc, cluster)) > 0
}
