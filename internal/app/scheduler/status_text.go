package scheduler

import (
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// This file describes a Status for people. A Status embeds the schedule and its entry on the board, which has the Claim
// of a run that has begun, the Pause, and the request for an approval (Question). Stamp formats a time.

// State is one word for the state of the schedule, and a phrase with the details. A run that has begun matters most,
// then whether the schedule is switched off, and then its next run.
func (s Status) State() (word, detail string) {
	switch {
	case s.Err != nil:
		return "unknown", transport.Explain(s.Err)
	case s.Claim.Live(s.Now) && s.Asks != "":
		return "running", "running on " + s.Claim.Controller + " as run " + s.Claim.Run + ", which is waiting: " + s.Asks
	case s.Claim.Live(s.Now):
		return "running", strings.TrimSuffix("running on "+s.Claim.Controller+" as run "+s.Claim.Run, " as run ")
	case s.Resuming != "":
		return "running", s.Resuming + " has resumed run " + s.OpenRun(s.Now)
	case s.Claim != nil: // the claim has expired
		return "interrupted", strings.TrimSuffix(s.Claim.Controller+" stopped during run "+s.Claim.Run, " during run ")
	case !s.Enabled:
		return "disabled", ""
	case s.Pause.Covers(s.Now):
		return "paused", s.Pause.Describe(s.Schedule)
	}
	return s.nextRunState()
}

// nextRunState is the State of an active schedule without a run. A late run that can still start is only called
// overdue if neither an obstacle nor its approval explains the delay.
func (s Status) nextRunState() (word, detail string) {
	due, overdue := s.OverdueRun(&s.Entry, s.Success, s.Now)
	switch approval := s.Question; {
	case overdue && s.TooLate(due, s.Now):
		return "overdue", s.Stamp(due) + " has no result: no controller has started the run"
	case s.Obstacle != nil:
		return "blocked", s.Stamp(s.Obstacle.Due) + " has not started: " + oneLine(s.Obstacle.Reason)
	case s.AwaitsApproval():
		return "waiting", "waiting for an approval until " + s.Stamp(approval.Until)
	case approval != nil && approval.Yes:
		return "approved", s.Stamp(approval.Due) + " is approved by " + approval.By
	case approval != nil && approval.By != "":
		return "rejected", s.Stamp(approval.Due) + " is rejected by " + approval.By
	case overdue:
		return "overdue", s.Stamp(due) + " has not started yet"
	}
	return "idle", ""
}

// AwaitsApproval reports whether the request for the next run's approval is open.
func (s Status) AwaitsApproval() bool {
	return s.Question != nil && s.Question.By == "" && s.Now.Before(s.Question.Until)
}

// NextRun is the next scheduled run outside of blackouts and the pause; the zero time if none is in sight.
func (s Status) NextRun() time.Time {
	due := s.Now
	if s.Pause.Covers(due) {
		if s.Pause.Until.IsZero() {
			return time.Time{}
		}
		due = s.Pause.Until.Add(-time.Second)
	}
	due, _ = s.Outlook(due)
	return due
}

// Describe formats an outcome of the schedule as one line.
func (s Status) Describe(o schedule.Outcome) string {
	parts := []string{s.Stamp(o.Due) + ": " + string(o.Status)}
	for _, detail := range []struct{ label, value string }{
		{"", oneLine(o.Reason)}, {"started by ", o.StartedBy}, {"approved by ", o.ApprovedBy}, {"run ", o.Run},
	} {
		if detail.value != "" {
			parts = append(parts, detail.label+detail.value)
		}
	}
	if o.Takeovers > 0 {
		parts = append(parts, "taken over by "+o.Controller)
	}
	return strings.Join(parts, ", ")
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
