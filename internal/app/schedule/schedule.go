// Package schedule decides when scheduled runs start. It has pure functions of a schedule, the time, and the board
// that controllers share. Package scheduler carries the decisions out.
package schedule

import (
	"cmp"
	"time"

	"github.com/pxrun/pxrun/internal/base/cron"
)

// Schedule runs a runbook at certain times. Go names call one scheduled run a "firing".
type Schedule struct {
	Name, Runbook string
	Cluster       string   // "" if the runbook works on hosts alone
	Arguments     []string // NAME=VALUE
	Limit         []string // the hosts that a run may change; nil for all
	Enabled       bool
	// Drift compares instead of applying. Undeclared makes that include the objects that no task declares.
	Drift, Undeclared bool

	Cron     string
	Location *time.Location
	// Window is how long after the due time a run may work on nodes; 0 for no limit.
	Window time.Duration
	// CatchUp runs a missed scheduled run as soon as possible.
	CatchUp  bool
	Blackout Blackout
	Approval *Approval
	After    *After
	// Settings is nil until the scheduler needs it for an approval.
	Settings *Settings
	// Formerly names the schedules that this one has replaced, as far as this machine's timer has seen.
	Formerly []string
	// Folder is the name of the folder that has the schedule's file, without its parents.
	Folder string

	// Family is the name of the schedule block if the block has several clusters. Such a block yields one Schedule per
	// cluster.
	Family string
	// Wave is the cluster's wave, or nil if the block does not upgrade in waves.
	Wave *Wave
}

// Approval makes each scheduled run wait for a person.
type Approval struct {
	// Ask names the notify blocks that receive the request. The default is all blocks that subscribe to "paused".
	Ask []string
	// Before is how long before the scheduled run the question is sent.
	Before time.Duration
	// Timeout is how long an answer is waited for from then on; 0 for as long as the scheduled run may start.
	Timeout time.Duration
}

// After makes each scheduled run depend on the results of another schedule.
type After struct {
	Schedule     string
	Days         int
	SameVersions bool
}

// lateStart is how late a scheduled run without a window may start.
const lateStart = time.Hour

// Next returns the first due time after t, or the zero time.
func (s Schedule) Next(t time.Time) time.Time {
	times, err := cron.ParseSyntax(s.Cron)
	if err != nil { // reported when the site was loaded
		return time.Time{}
	}
	return times.Next(t.In(s.Location))
}

// Pending returns the due time that needs attention at now. settled is the last due time that has an outcome. If many
// have passed, only the last two count: one represents all missed runs, and the other may still start.
func (s Schedule) Pending(settled, now time.Time) (due time.Time, ok bool) {
	due = s.Next(settled)
	if !s.Enabled || due.IsZero() || now.Before(s.firstActionAt(due)) {
		return due, false
	}
	for s.isSuperseded(due, now) && s.isSuperseded(s.Next(due), now) {
		due = s.Next(due)
	}
	return due, true
}

// firstActionAt returns when a controller must first act on a run: at the approval request, or else at the due time.
func (s Schedule) firstActionAt(due time.Time) time.Time {
	if s.Approval != nil {
		return due.Add(-s.Approval.Before)
	}
	return due
}

func (s Schedule) isSuperseded(due, now time.Time) bool {
	next := s.Next(due)
	return !next.IsZero() && !now.Before(next)
}

// LatestStart is when a scheduled run stops being on time.
func (s Schedule) LatestStart(due time.Time) time.Time { return due.Add(cmp.Or(s.Window, lateStart)) }

// TooLate reports whether a scheduled run may not start any more.
func (s Schedule) TooLate(due, now time.Time) bool {
	expired := !s.CatchUp && !now.Before(s.LatestStart(due))
	return s.isSuperseded(due, now) || expired
}

// horizon is how far a run without a window looks for the next blackout.
const horizon = 31 * 24 * time.Hour

// Deadline ends the window of a scheduled run that starts at now: at its length, or earlier
// at a blackout. A missed scheduled run that is
// caught up gets a whole window. The zero time is no limit.
func (s Schedule) Deadline(due, now time.Time) (end time.Time) {
	if !now.Before(s.LatestStart(due)) {
		due = now
	}
	limit := now.Add(horizon)
	if s.Window > 0 {
		end = due.Add(s.Window)
		limit = end
	}
	if begins := s.Blackout.NextBefore(now, limit); !begins.IsZero() {
		end = begins
	}
	return end.In(s.Location)
}

// TimeLayout is how the times of schedules are shown.
const TimeLayout = "Mon 2006-01-02 15:04 MST"

// Stamp formats a time in the schedule's time zone.
func (s Schedule) Stamp(t time.Time) string { return t.In(s.Location).Format(TimeLayout) }

// WaitsForSoakOf reports whether incidents on the cluster of predecessor keep s from running.
func (s Schedule) WaitsForSoakOf(predecessor Schedule) bool {
	follows := s.After != nil && s.After.Schedule == predecessor.Name
	bothMakeChanges := !predecessor.Drift && !s.Drift // a drift check only plans
	onOtherCluster := predecessor.Cluster != "" && predecessor.Cluster != s.Cluster
	return follows && bothMakeChanges && onOtherCluster
}
