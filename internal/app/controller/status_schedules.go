package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/runbooks"
)

// `pxrun status` warns of a stalled schedule: one whose last due runs were all lost, because they failed or never
// started. The facts come from the schedule's entry on the cluster's board. If the board cannot be read, they come from
// this machine's copy, the schedule.Memory.

// CheckSchedule is the name of the check under which these findings are reported.
const CheckSchedule = "schedule"

// StalledFinding describes a schedule whose last due runs have not succeeded. count has the number of those runs, the due
// time up to which they were counted, and the time of the last success. entry is nil if the board cannot be read.
func (c *Controller) StalledFinding(doc *runbooks.Document, r Request, sch schedule.Schedule, count schedule.Success, entry *schedule.Entry) pve.Finding {
	last := "no successful run is recorded"
	if !count.Last.IsZero() {
		last = "the last success was " + sch.Stamp(count.Last)
	}
	target := sch.Name + c.Hint(r)
	verdict := "did not succeed"
	cause := "no controller has started the last run"
	remedy := "check the timer, and run on its machine: pxrun schedule check " + target
	switch {
	case entry == nil:
		verdict = "have no known success"
		cause = c.Owner + " cannot read the schedule board"
	case entry.Pause.Endless():
		cause = entry.Pause.Describe(sch)
		remedy = "end the pause: pxrun schedule resume " + target
	case entry.Claim != nil:
		cause = "the run on " + entry.Claim.Controller + " has not finished"
		remedy = "check that run: pxrun runs show " + cmp.Or(entry.Claim.Run, "last") + c.Hint(r)
	case len(entry.History) > 0 && !count.Counted.After(entry.Settled):
		// Runs up to the due time entry.Settled have an outcome. That includes the last counted run, so show the latest outcome.
		outcome := entry.History[len(entry.History)-1]
		cause = "last result: " + string(outcome.Status)
		if outcome.Reason != "" {
			cause += ", " + strings.ReplaceAll(outcome.Reason, "\n", " ")
		}
		remedy = "fix the cause, then wait for the next run or start one: pxrun schedule run " + target
	}
	f := pve.Finding{
		Severity: pve.Warning, Check: CheckSchedule, Subject: sch.Name, Look: "pxrun schedule list " + target, Remedy: remedy,
		Saw: fmt.Sprintf("%d due runs of schedule %s in a row %s (%s); %s", count.Lost, sch.Name, verdict, cause, last),
	}
	r.Cluster = sch.Cluster
	excuse, _ := c.AcceptedProblems(doc, r).Excuses(f.Problem())
	f.Name = f.Problem().Name()
	f.Accepted = excuse.Text
	return f
}

// addSchedules adds the problems and last successes of a cluster's schedules. b is nil if the board cannot be read.
// Schedules without a cluster have no status of their own, so they go with the site's first cluster.
func (m *Monitor) addSchedules(ctx context.Context, s *monitoredSite, cluster string, b *schedule.Board, status *ClusterStatus) {
	ctx, cancel := context.WithTimeout(ctx, recordsWithin)
	defer cancel()
	const noCluster = ""
	boards := map[string]*schedule.Board{cluster: b}
	hasClusterless := slices.ContainsFunc(s.doc.Schedules, func(d runbooks.Schedule) bool { return d.Enabled && d.Cluster == noCluster })
	if hasClusterless && cluster == s.doc.Site.Clusters[0].Name {
		store := m.c.Board(s.doc, s.net, noCluster)
		defer store.Close()
		// After an error the board is nil, and the finding says that it cannot be read.
		boards[noCluster], _, _ = store.Read(ctx)
	}
	status.LastSuccess = map[string]time.Time{}
	for _, d := range s.doc.Schedules {
		if board, belongsHere := boards[d.Cluster]; belongsHere && d.Enabled {
			m.addSchedule(ctx, s, d.Schedule, board, status)
		}
	}
}

// addSchedule adds a schedule's last success, and a finding if it is stalled or paused without an end.
func (m *Monitor) addSchedule(ctx context.Context, s *monitoredSite, sch schedule.Schedule, b *schedule.Board, status *ClusterStatus) {
	local := m.c.ScheduleMemory(s.Request, sch.Name)
	var entry *schedule.Entry
	switch {
	case b != nil:
		entry = b.Entry(sch.Name)
	case local.Timing != "": // this machine's timer has a memory of the schedule
		b = local.Board(sch.Name)
	default:
		return
	}
	count := sch.CountLost(b, local, m.c.Now(), schedule.SkipPlanned)
	if count.Stalled() && entry != nil {
		// Somebody may have resumed the failed run by hand. Correct the entry, which is a part of b, and count again.
		m.amendResumedRun(ctx, s, sch, entry)
		count = sch.CountLost(b, local, m.c.Now(), schedule.SkipPlanned)
	}
	status.LastSuccess[sch.Name] = count.Last
	if count.Stalled() {
		status.Report.Findings = append(status.Report.Findings, m.c.StalledFinding(s.doc, s.Request, sch, count, entry))
	} else if entry != nil && entry.Pause.Endless() {
		status.Report.Findings = append(status.Report.Findings, pve.Finding{
			Severity: pve.Info, Check: CheckSchedule, Subject: sch.Name + ":paused",
			Saw:    "schedule " + sch.Name + " has no upcoming run, because it is " + entry.Pause.Describe(sch),
			Remedy: "end the pause: pxrun schedule resume " + sch.Name + m.c.Hint(s.Request),
		})
	}
}

// amendResumedRun corrects entry if its unfinished run has since succeeded, and was not rolled back. It stores nothing.
func (m *Monitor) amendResumedRun(ctx context.Context, s *monitoredSite, sch schedule.Schedule, entry *schedule.Entry) {
	id := entry.OpenRun(m.c.Now())
	if id == "" {
		return
	}
	r := s.Request
	r.Runbook = sch.Runbook
	r.Cluster = sch.Cluster
	record, err := m.c.FetchRecordVia(ctx, s.net, s.doc, r, id)
	if err != nil || record.State != journal.Over || len(record.Rollbacks) > 0 {
		return
	}
	outcome := schedule.Outcome{Firing: schedule.Firing{Run: id}, Status: record.History.Status, Ended: record.History.Last}
	if outcome.Succeeded() {
		entry.Amend(outcome)
	}
}
