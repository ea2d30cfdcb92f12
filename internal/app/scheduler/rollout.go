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

// A schedule block with waves expands to one schedule per cluster, called a family. The progress of its upgrade has no
// central store: each cluster has its own board. This file reads these boards into a schedule.Rollout, which has one
// Member per cluster, in the order of the waves.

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

// readBoards calls readMember for all clusters in parallel.
func (s *Scheduler) readBoards(ctx context.Context, members []schedule.Schedule) schedule.Rollout {
	return wait.All(members, maxConnections, func(sch schedule.Schedule) schedule.Member {
		w := s.newWorker(sch, nil)
		defer w.board.Close()
		w.members = members
		return w.readMember(ctx)
	})
}

// readMember reads the state of the worker's schedule from its board, and corrects it if a person has resumed the last
// run. If the board cannot be read, Member.ReadError has the reason.
func (w *worker) readMember(ctx context.Context) schedule.Member {
	m := schedule.Member{Schedule: w.sch, Now: w.controller.Now()}
	b, now, err := w.board.Read(ctx)
	if err != nil {
		m.ReadError = oneLine(w.controller.Secrets.Redact(transport.Explain(err)))
		return m
	}
	e := b.Entry(w.sch.Name) // the corrections below change only this copy, not the stored board
	record := w.readUnfinishedRun(ctx, w.sch, e, now)
	if o, ok := w.resumedOutcomeWithVersions(ctx, record); ok {
		e.Amend(o)
	} else if record != nil && record.State == journal.Running { // show it as claimed, although a manual resume has no claim
		e.Take(schedule.Claim{Firing: schedule.Firing{Run: record.ID}}, now, schedule.Holder{Controller: record.LastBy()})
	}
	m.Entry, m.Round, m.Now = *e, b.Round(w.sch.Name), now
	m.Approved = b.Approved(w.sch.Name)
	return m
}

// readBegunRounds finds out which round an unreachable cluster has begun (Member.BegunRound), because the update may be why
// it is down. Each cluster records that number in the first wave's soak records before it starts.
func (s *Scheduler) readBegunRounds(ctx context.Context, r schedule.Rollout) {
	anyUnreachable := slices.ContainsFunc(r, func(m schedule.Member) bool { return m.ReadError != "" })
	first, found := lists.Find(r, func(m schedule.Member) bool { return r.InFirstWave(m) && m.ReadError == "" })
	if !anyUnreachable || !found {
		return
	}
	w := s.newWorker(first.Schedule, nil)
	defer w.board.Close()
	record, err := w.soakStore().Read(ctx)
	if err != nil || record.Began[first.Cluster] < first.Round.Number { // older releases do not record this
		return
	}
	for i, m := range r {
		r[i].BegunRound = new(record.Began[m.Cluster])
	}
}
