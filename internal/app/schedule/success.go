package schedule

import (
	"cmp"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/wallclock"
)

// Success tracks a schedule's last success, and counts the "lost" runs since: runs that were due but did not succeed
// (ADR 135).
type Success struct {
	// Last is the end of the last successful run; zero if none is known.
	Last time.Time `json:"last,omitzero"`
	// Timing is the cron expression and time zone. Lost includes the runs that were due up to Counted.
	Timing  string    `json:"timing"`
	Counted time.Time `json:"counted"`
	Lost    int       `json:"lost,omitempty"`
	// Waits counts the runs that were skipped with SkipWaiting. The first was due at WaitingSince.
	Waits        int       `json:"waits,omitempty"`
	WaitingSince time.Time `json:"waiting_since,omitzero"`
	// Notified is the time of the last notification about the lost runs.
	Notified time.Time `json:"notified,omitzero"`
}

// Skip says whether a skipped run counts as lost.
type Skip int

const (
	// SkipPlanned does not count. A skip whose cause an older version has not recorded is taken for planned.
	SkipPlanned Skip = iota
	// SkipLost counts, unless a blackout or a pause with an end covers the run.
	SkipLost
	// SkipWaiting counts once the wait has lasted a day longer than the schedule declares.
	SkipWaiting
	// SkipUpToDate ends the count, because the run had nothing to do.
	SkipUpToDate
)

const (
	stalledFrom = 2
	// maxCounted bounds the work for a frequent schedule whose timer has been off for months.
	maxCounted = 2000
	// outcomeWithin is the time that a controller gets, after the end of a window, to record the outcome.
	outcomeWithin = time.Minute
	remindEvery   = 7 * wallclock.Day
	// clockSlack lets the same time on a later day count as whole days, also after a change of the clocks.
	clockSlack = 2 * time.Hour
)

// Stalled reports whether so many runs in a row are lost that the schedule has a problem.
func (c Success) Stalled() bool { return c.Lost >= stalledFrom }

// CountLost brings the board's count up to date, without storing it. The calendar says which runs were due, so a run
// counts even if no controller came for it. skip applies to the skipped runs that are not counted yet.
func (s Schedule) CountLost(b *Board, local Memory, now time.Time, skip Skip) Success {
	e := b.Entry(s.Name)
	c := s.startCount(b, local, now)
	if !s.Enabled {
		return Success{Last: c.Last}
	}
	for range maxCounted {
		due := s.Next(c.Counted)
		open := due.After(e.Settled) && now.Before(s.outcomeDeadline(due))
		if due.IsZero() || open || e.Claim.isRunningOnTime(now) {
			return c
		}
		c.Counted = due.UTC()
		s.countRun(&c, s.classify(b, due, skip))
	}
	c.Counted = now.UTC()
	return c
}

// startCount combines the stored count with the history and with what this machine knows.
func (s Schedule) startCount(b *Board, local Memory, now time.Time) Success {
	e := b.Entry(s.Name)
	c := b.Success(s.Name)
	if c.Timing == "" && len(e.History) > 0 {
		c.Timing = cmp.Or(e.Timing, s.timing())
		c.Counted = e.History[0].Due.Add(-time.Second)
	} else if c.Timing == "" {
		c = local.Success
	}
	if last := e.LastGood().Ended.UTC(); last.After(c.Last) {
		c = Success{Last: last, Counted: last, Timing: c.Timing}
	}
	if local.Last.After(c.Last) { // the schedule has succeeded under another name
		c = local.Success
	}
	if c.Timing != s.timing() { // a changed schedule has no past runs
		since := now.UTC()
		if local.Timing == s.timing() {
			since = local.Counted
		}
		c.Timing = s.timing()
		c.Counted = wallclock.Later(c.Counted, since)
	}
	c.Counted = wallclock.Later(c.Counted, local.Enabled)
	if local.Last.Equal(c.Last) && c.Lost > 0 {
		c.Notified = wallclock.Later(c.Notified, local.Notified)
	}
	return c
}

// classify says how a due run counts that has not succeeded.
func (s Schedule) classify(b *Board, due time.Time, skip Skip) Skip {
	e := b.Entry(s.Name)
	i := slices.IndexFunc(e.History, func(o Outcome) bool { return o.StartedBy == "" && o.Due.Equal(due) })
	if i < 0 {
		claimed := e.Claim != nil && e.Claim.Due.Equal(due)
		trimmed := !claimed && !due.After(e.Settled) // its outcome has left the history
		switch {
		case trimmed, s.isPlannedBreak(e, due):
			return SkipPlanned
		case s.Drift && b.Busy(due) != "":
			return SkipWaiting
		}
		return SkipLost
	}
	switch o := e.History[i]; {
	case s.Drift && o.Status == LeftOut: // a comparison gives way to runs
		return SkipWaiting
	case o.Status != event.Skipped:
		return SkipLost
	case s.isPlannedBreak(e, due), s.isPlannedBreak(e, wallclock.Later(due, o.Ended)):
		return SkipPlanned
	case e.Pause.Endless():
		return SkipLost
	}
	return skip
}

// countRun adds the run that was due at c.Counted.
func (s Schedule) countRun(c *Success, skip Skip) {
	switch skip {
	case SkipPlanned:
	case SkipLost:
		c.Lost++
	case SkipUpToDate:
		*c = Success{Last: c.Last, Timing: c.Timing, Counted: c.Counted}
	case SkipWaiting:
		c.Waits++
		c.WaitingSince = cmp.Or(c.WaitingSince, c.Counted)
		days := 1
		if s.After != nil {
			days += s.After.Days
		}
		if c.Counted.Add(clockSlack).After(c.WaitingSince.AddDate(0, 0, days)) {
			c.Lost += c.Waits
			c.Waits = 0
		}
	}
}

// isPlannedBreak reports whether a blackout, or a pause with an end, covers a time.
func (s Schedule) isPlannedBreak(e *Entry, t time.Time) bool {
	_, blackout := s.Blackout.Covers(t)
	return blackout || (e.Pause.Covers(t) && !e.Pause.Endless())
}

// Endless reports whether there is a pause, and only a person can end it.
func (p *Pause) Endless() bool { return p != nil && p.Until.IsZero() }

// outcomeDeadline returns the time at which a due run that has not started counts as lost.
func (s Schedule) outcomeDeadline(due time.Time) time.Time {
	return sooner(s.LatestStart(due), s.Next(due)).Add(outcomeWithin)
}

// isRunningOnTime reports whether a run is in progress, and has not taken so long that it counts as lost.
func (c *Claim) isRunningOnTime(now time.Time) bool {
	if c == nil || c.Abandoned(now) {
		return false
	}
	return now.Before(sooner(c.Due.Add(wallclock.Day), c.Deadline).Add(finishWithin))
}

// NeedsNotice reports whether the problem is new, or was last notified a week ago. A run in progress may still end it.
func (c Success) NeedsNotice(e *Entry, now time.Time) bool {
	return c.Stalled() && !e.Claim.isRunningOnTime(now) && now.Sub(c.Notified) >= remindEvery-clockSlack
}
