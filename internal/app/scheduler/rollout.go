package scheduler

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Suppose that a schedule block upgrades the cluster "test" first, and "prod" in a second wave. The block is called a family,
// and has one member for each cluster. Each update passes through all waves in one numbered round.
//
// No central store says how far a round has come. This file reads each cluster's own board, and lists the members in a Rollout.

// Families lists the schedule blocks that upgrade in waves.
func (s *Scheduler) Families() (names []string) {
	for _, d := range s.doc.Schedules {
		if d.Wave != nil {
			names = append(names, d.Family)
		}
	}
	return slices.Compact(names)
}

// ExamineRollout is readRollout for a status view. It also checks the upgraded clusters for incidents and health problems.
func (s *Scheduler) ExamineRollout(ctx context.Context, family string) (schedule.Rollout, error) {
	members, err := s.Schedules(family)
	if err != nil {
		return nil, err
	}
	reading := ctx
	if deadline, ok := ctx.Deadline(); ok { // a silent cluster must leave time to examine the others
		var cancel context.CancelFunc
		reading, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	r := s.readBoards(reading, members)
	s.readBegunRounds(ctx, r)
	s.examineClusters(ctx, r, readOnly)
	return r, nil
}

// readRollout reads the progress of all clusters, including what is known about the unreachable ones.
func (s *Scheduler) readRollout(ctx context.Context, members []schedule.Schedule) schedule.Rollout {
	r := s.readBoards(ctx, members)
	s.readBegunRounds(ctx, r)
	return r
}

func (s *Scheduler) readBoards(ctx context.Context, members []schedule.Schedule) schedule.Rollout {
	return wait.All(members, maxConnections, func(sch schedule.Schedule) schedule.Member {
		w := s.newWorker(sch, nil)
		defer w.board.Close()
		w.members = members
		return w.readMember(ctx)
	})
}

// readMember reads the progress of the worker's cluster. If that fails, Member.ReadError has the reason.
func (w *worker) readMember(ctx context.Context) schedule.Member {
	m := schedule.Member{Schedule: w.sch, Now: w.controller.Now()}
	b, now, err := w.board.Read(ctx)
	if err != nil {
		m.ReadError = oneLine(w.controller.Secrets.Redact(transport.Explain(err)))
		return m
	}
	// The board does not know of a manual `pxrun resume`, so correct this copy of its entry from the run's own record.
	entry := b.Entry(w.sch.Name)
	run := w.readUnfinishedRun(ctx, w.sch, entry, now)
	if outcome, resumeHasEnded := w.resumedOutcomeWithVersions(ctx, run); resumeHasEnded {
		entry.Amend(outcome)
	} else if run != nil && run.State == journal.Running { // An entry shows a running upgrade as a claim.
		entry.Take(schedule.Claim{Firing: schedule.Firing{Run: run.ID}}, now, schedule.Holder{Controller: run.LastBy()})
	}
	m.Entry, m.Round, m.Now = *entry, b.Round(w.sch.Name), now
	m.Approved = b.Approved(w.sch.Name)
	return m
}

// readBegunRounds finds out whether an unreachable cluster has begun the update, which may be why it is down. Before "prod"
// starts, it writes the round's number to a record on "test". That record can still be read when "prod" is down.
func (s *Scheduler) readBegunRounds(ctx context.Context, r schedule.Rollout) {
	anyUnreachable := slices.ContainsFunc(r, func(m schedule.Member) bool { return m.ReadError != "" })
	first, found := lists.Find(r, func(m schedule.Member) bool { return r.InFirstWave(m) && m.ReadError == "" })
	if !anyUnreachable || !found {
		return
	}
	w := s.newWorker(first.Schedule, nil)
	defer w.board.Close()
	record, err := w.soakStore().Read(ctx)
	if err != nil || record.Began[first.Cluster] < first.Round.Number {
		return // A record that lacks even its own cluster's round is incomplete. Older releases of pxrun did not write the numbers.
	}
	for i, m := range r {
		r[i].BegunRound = new(record.Began[m.Cluster])
	}
}
