// Package schedule decides when a runbook runs by itself. It holds pure functions on schedules, on the board that controllers
// share, and on the time. Package scheduler acts on what they say.
package schedule

import (
	"cmp"
	"time"
)

// Schedule runs a runbook at certain times. Each of those times is a firing.
type Schedule struct {
	Name, Runbook string
	Cluster       string   // "" if the runbook works on hosts alone
	Arguments     []string // NAME=VALUE
	Enabled       bool
	// Drift compares instead of applying. Undeclared makes that include the objects that no task declares.
	Drift, Undeclared bool

	Cron     string
	Location *time.Location
	// Window is how long after a firing nodes may be at work; 0 for no limit.
	Window time.Duration
	// CatchUp runs a missed firing as soon as possible.
	CatchUp  bool
	Blackout Blackout
	Approval *Approval
	After    *After
	// Settings is nil until the scheduler needs it for an approval.
	Settings *Settings
	// Formerly names the schedules that this one has replaced, as far as this machine's timer has seen.
	Formerly []string

	// Family is the name of the block, if that has several clusters and so makes a schedule for each.
	Family string
	// Wave is that of the cluster, if the family upgrades in waves.
	Wave *Wave
}

// Approval makes each firing wait for a person.
type Approval struct {
	// Ask names the notify blocks that get the question; none means those that hear of paused runs.
	Ask []string
	// Before is how long before the firing the question is sent.
	Before time.Duration
	// Timeout is how long an answer is waited for from then on; 0 for as long as the firing may start.
	Timeout time.Duration
}

// After makes each firing depend on the results of another schedule.
type After struct {
	Schedule     string
	Days         int
	SameVersions bool
}

// lateStart is how late a firing without a window may start.
const lateStart = time.Hour

// Next is the first firing after t; the zero time if there is none. It counts on the wall clock: a time that a clock change
// repeats fires the first time only, and one that is skipped fires at the change.
func (s Schedule) Next(t time.Time) time.Time {
	cron, err := parseCron(s.Cron)
	if err != nil { // reported when the site was loaded
		return time.Time{}
	}
	loc := s.Location
	if cron.utc {
		loc = time.UTC
	}
	for wall := cron.next(wallClock(t.In(loc))); !wall.IsZero(); wall = cron.next(wall) {
		if due := firstInstant(wall, loc); due.After(t) {
			return due.In(s.Location)
		}
	}
	return time.Time{}
}

// Pending is the firing that needs attention at now, given the last one that is settled. Of many that have passed only the last
// two count: one stands for all that were missed, and one may still run.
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

// firstActionAt is when a firing first needs a controller.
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

// LatestStart is when a firing stops being on time.
func (s Schedule) LatestStart(due time.Time) time.Time { return due.Add(cmp.Or(s.Window, lateStart)) }

// TooLate reports whether a firing may not start any more.
func (s Schedule) TooLate(due, now time.Time) bool {
	expired := !s.CatchUp && !now.Before(s.LatestStart(due))
	return s.isSuperseded(due, now) || expired
}

// horizon is how far a run without a window looks for the next blackout.
const horizon = 31 * 24 * time.Hour

// Deadline ends the window of a firing that starts at now: at its length, or earlier at a blackout. A missed firing that is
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

// Stamp writes a time as people at the site read it.
func (s Schedule) Stamp(t time.Time) string { return t.In(s.Location).Format(TimeLayout) }
