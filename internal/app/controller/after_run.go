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

// runOutcome is a sink that keeps the status of a run. It is empty until the run has ended.
type runOutcome struct{ status event.Status }

// Handle implements event.Sink.
func (o *runOutcome) Handle(_ context.Context, e event.Event) error {
	if done, ok := e.Body.(event.RunDone); ok {
		o.status = done.Status
	}
	return nil
}

// Close implements event.Sink.
func (*runOutcome) Close() error { return nil }

// afterRun does two independent chores for the run's cluster when a session closes. Their errors are only warnings, because the
// run has ended.
func (s *session) afterRun() {
	hasResult := slices.Contains([]event.Status{event.OK, event.Changed, event.Refused, event.Failed, event.Deferred}, s.outcome.status)
	simulated := s.req.Rehearsal || s.c.InTest
	isEmergencyShutdown := s.urgent
	if !hasResult || simulated || isEmergencyShutdown || s.book.Cluster == nil {
		return
	}
	if err := s.clearWaveFailure(context.Background()); err != nil {
		s.c.View.Warn("an earlier failure of this cluster may still block its wave (group of clusters): " + transport.Explain(err))
	}
	if err := s.reviewSiteExceptions(context.Background()); err != nil {
		s.c.View.Warn("accepted problems, overrides and guest policies were not checked: " + transport.Explain(err))
	}
}

// clearWaveFailure handles this situation: the upgrade of a cluster has failed, which blocks the later waves of clusters, and a
// person has now run the same runbook successfully. It records that success on the board, so that the waves can continue.
func (s *session) clearWaveFailure(ctx context.Context) error {
	outcome := schedule.Outcome{Firing: schedule.Firing{Run: s.run.ID(), StartedBy: s.c.Owner}, Status: s.outcome.status}
	inWaves := slices.ContainsFunc(s.doc.Runbooks, func(info runbooks.RunbookInfo) bool { return info.Name == s.book.Name && info.InWaves })
	if !inWaves || !outcome.Succeeded() || !s.coversWholeRunbook() {
		return nil
	}
	if s.req.hasClaim() { // The scheduler records the outcome of its own runs.
		return nil
	}
	names := s.waveEntryNames()
	store := s.c.Board(s.doc, s.net, s.book.Cluster.Name)
	defer store.Close()
	return store.Update(ctx, func(b *schedule.Board, now time.Time) error {
		for _, name := range names {
			b.Entry(name).Repair(outcome, now) // This does nothing unless the entry's last run has failed.
		}
		return nil
	})
}

// waveEntryNames lists the entries of the board that may have the failure: that of the runbook itself, and those of the
// schedules that run it in a wave.
func (s *session) waveEntryNames() []string {
	cluster := s.book.Cluster.Name
	names := []string{s.book.Name + "." + cluster}
	for _, sch := range s.doc.Schedules {
		if sch.Wave != nil && sch.Cluster == cluster && sch.Runbook == s.book.Name {
			names = append(names, sch.Name)
		}
	}
	return names
}

// reviewSiteExceptions notifies the user of exceptions that need attention. A site can make two kinds of exceptions:
//
//   - An acceptance tolerates a known problem. That problem may be gone by now.
//   - A guest policy gives a guest special treatment. Its ID may now belong to another guest.
func (s *session) reviewSiteExceptions(ctx context.Context) error {
	if !s.needsReview() {
		return nil
	}
	r := s.req
	r.Cluster = s.book.Cluster.Name
	const periodic = false
	return s.c.reviewAfter(ctx, s.net, s.doc, r, periodic)
}

// needsReview reports whether there may be a guest to record, or a policy or acceptance to check.
func (s *session) needsReview() bool {
	if slices.ContainsFunc(s.req.Accept, func(name string) bool { return strings.HasPrefix(name, guestpolicy.Check) }) {
		return true // The review records that the user has accepted another guest for a policy.
	}
	isFromScheduleOrScript := s.req.ArgumentsInFile || s.script != nil
	if !s.runbookHasChecks() && !isFromScheduleOrScript {
		return false // A person has merely configured something.
	}
	cluster := s.book.Cluster.Name
	return len(s.doc.GuestPolicies(cluster))+len(ReviewedAcceptances(s.doc, cluster)) > 0
}

func (s *session) runbookHasChecks() bool {
	return slices.ContainsFunc(s.book.Tasks(), func(t *engine.Task) bool {
		purpose := t.Module.Spec().Purpose
		return purpose == module.Check || purpose == module.Procedure // A procedure, such as a drain, includes checks.
	})
}
