package scheduler

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/internal/app/drift"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/sourcegraph/conc/pool"
)

// Status is a schedule with its state on the cluster.
type Status struct {
	schedule.Schedule
	schedule.Entry
	Now time.Time
	// Undelivered are the messages about the schedule's cluster that wait in the outbox.
	Undelivered []outbox.Item
	// Resuming names the person who works on its last run now.
	Resuming string
	// Asks is the open question of the schedule's run, or "".
	Asks string
	// Held explains why the cluster must wait in an upgrade in waves, and how to continue. Only AddHolds sets it.
	Held string
	// Found is what a drift schedule has found; nil before its first scheduled run.
	Found *drift.State
	// Success says how many scheduled runs have not succeeded since the last one that did. Problem is set if there are too
	// many. Only List sets these two fields. If the board cannot be read (Err), they come from the local state folder.
	Success schedule.Success
	Problem *pve.Finding
	// Err is why the state is not known.
	Err error
}

// List reads the state of the named schedules, or of all. Each cluster is asked once, and again for the record of a
// run that is in progress or had not succeeded.
func (s *Scheduler) List(ctx context.Context, names ...string) ([]Status, error) {
	schedules, err := s.Schedules(names...)
	all, byCluster := make([]Status, len(schedules)), map[string][]*Status{}
	for i, sch := range schedules {
		all[i] = Status{Schedule: sch, Now: s.controller.Now()}
		byCluster[sch.Cluster] = append(byCluster[sch.Cluster], &all[i])
	}
	p := pool.New().WithMaxGoroutines(maxConnections)
	for cluster, statuses := range byCluster {
		p.Go(func() { s.readStatuses(ctx, cluster, statuses) })
	}
	p.Wait()
	return all, err
}

// readStatuses fills in the statuses of one cluster's schedules from its board. If the board cannot be read, it uses
// what this machine remembers.
func (s *Scheduler) readStatuses(ctx context.Context, cluster string, statuses []*Status) {
	store := s.openBoard(cluster)
	defer store.Close()
	b, now, err := store.Read(ctx)
	if err != nil {
		b = &schedule.Board{}
	}
	undelivered := s.controller.Outbox(s.doc, s.siteRequest, cluster, nil).Waiting(b.Outbox)
	for _, status := range statuses {
		status.Err, status.Undelivered = err, undelivered
		if err != nil {
			s.fillStatusFromMemory(status)
		} else {
			s.fillStatusFromBoard(ctx, status, b, now)
		}
	}
}

// fillStatusFromMemory counts the runs since the last success (the "lost" runs) from this machine's state folder.
func (s *Scheduler) fillStatusFromMemory(status *Status) {
	memory := s.controller.ScheduleMemory(s.siteRequest, status.Name)
	status.Success = status.CountLost(memory.Board(status.Name), memory, status.Now, schedule.SkipPlanned)
	status.Problem = s.stalledFinding(status.Schedule, status.Success, nil)
}

func (s *Scheduler) fillStatusFromBoard(ctx context.Context, status *Status, b *schedule.Board, now time.Time) {
	memory := s.controller.ScheduleMemory(s.siteRequest, status.Name)
	status.Found = driftOf(b, status.Schedule)
	entry := b.Entry(status.Name)

	// The board may not know that a person has resumed its last run. The correction is shown, but not stored.
	record := s.readUnfinishedRun(ctx, status.Schedule, entry, now)
	if outcome, finished := resumedOutcome(record); finished {
		entry.Amend(outcome)
	} else if record != nil && record.State == journal.Running && len(record.Resumed) > 0 {
		status.Resuming = record.LastBy()
	}

	status.Success = status.CountLost(b, memory, now, schedule.SkipPlanned)
	status.Problem = s.stalledFinding(status.Schedule, status.Success, entry)
	status.Entry = *entry
	status.Now = now
	status.Asks = s.readOpenQuestion(ctx, status.Schedule, entry.Claim, now)
}

// readOpenQuestion returns the question that a claimed run waits on; "" if there is none, or the record cannot be
// read.
func (s *Scheduler) readOpenQuestion(ctx context.Context, sch schedule.Schedule, claim *schedule.Claim, now time.Time) string {
	if !claim.Live(now) || claim.Run == "" {
		return ""
	}
	if _, err := s.controller.FetchRecordVia(ctx, s.net, s.doc, s.Request(sch), claim.Run); err != nil {
		return ""
	}
	return s.controller.OpenQuestion(claim.Run)
}
