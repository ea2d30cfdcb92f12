package schedule

import (
	"time"

	"github.com/pxrun/pxrun/internal/base/wallclock"
)

// Memory is the state of a schedule that a controller keeps in its state folder. It tells a tick, without a login,
// when to check that the schedule still succeeds. It also replaces a board that cannot be read.
type Memory struct {
	// Success and Pause are copies from the board.
	Success
	Pause *Pause `json:"pause,omitempty"`

	Runbook string `json:"runbook"`
	Cluster string `json:"cluster,omitempty"`
	Drift   bool   `json:"drift,omitempty"`
	// Formerly is Schedule.Formerly, separated by spaces.
	Formerly string `json:"formerly,omitempty"`
	// Active says that the schedule had an upcoming run at the last tick.
	Active bool `json:"active,omitempty"`
	// Enabled is when the schedule came back after it was disabled or removed. No run was due in between.
	Enabled time.Time `json:"enabled,omitzero"`
	// Missing is when a tick first found the schedule gone. It limits the retries of that notification.
	Missing time.Time `json:"missing,omitzero"`
	// Checked is the time of the last check outside a run.
	Checked time.Time `json:"checked,omitzero"`
}

// Remember returns m updated to the current definition of the schedule.
func (s Schedule) Remember(m Memory, now time.Time) Memory {
	now = now.UTC()
	if m.Cluster != s.Cluster {
		m = Memory{Cluster: s.Cluster}
	}
	active := s.Enabled && !s.Next(now).IsZero()
	if active && !m.Active && m.Timing != "" {
		m.Enabled = now
	}
	clockWasWrong := m.Checked.After(now.Add(time.Hour)) || m.Counted.After(s.Next(now).Add(remindEvery))
	if m.Timing != s.timing() || (active && clockWasWrong) {
		m.Timing = s.timing()
		m.Counted = now
		m.Checked = time.Time{}
	}
	m.Runbook = s.Runbook
	m.Drift = s.Drift
	m.Active = active
	m.Missing = time.Time{}
	return m
}

// Continues reports whether the schedule that m describes is still in effect. A schedule that has simply reached its
// last date counts as in effect.
func (s Schedule) Continues(m Memory, now time.Time) bool {
	movedToThePast := m.Timing != s.timing() && s.Next(now).IsZero()
	return s.Enabled && s.Cluster == m.Cluster && !movedToThePast
}

// Replaces reports whether the schedule does the work of a remembered one, under whatever name.
func (s Schedule) Replaces(m Memory) bool {
	return s.Enabled && s.Runbook == m.Runbook && s.Cluster == m.Cluster && s.Drift == m.Drift
}

// Board builds a substitute board with the remembered pause, for use when the real board cannot be read.
func (m Memory) Board(name string) *Board {
	return &Board{Schedules: map[string]*Entry{name: {Pause: m.Pause}}}
}

// CheckDue reports whether the last success needs a check that no run has made: a window has ended without a known
// outcome, a reminder is due, or the board has yet to learn that the schedule is enabled again.
func (s Schedule) CheckDue(m Memory, now time.Time) bool {
	if !s.Enabled {
		return false
	}
	delay := claimWithin
	if next := s.Next(now.Add(-claimWithin)); !next.IsZero() && next.Sub(now) < clockSlack {
		delay = clockSlack // that run may end the problem, and is an hour later when summer time ends
	}
	reminder := m.Stalled() && now.Sub(m.Notified) >= remindEvery+delay
	if (reminder && now.Sub(m.Checked) >= wallclock.Day) || m.Enabled.After(m.Checked) {
		return true
	}
	return !s.LastEnded(m, now).IsZero()
}

// LastEnded is the latest due run without a known outcome whose window has ended since the last check; else zero.
func (s Schedule) LastEnded(m Memory, now time.Time) (last time.Time) {
	longest := s.LatestStart(now).Sub(now) + outcomeWithin
	due := wallclock.Later(m.Counted, m.Checked.Add(-longest))
	for range maxCounted {
		due = s.Next(due)
		if due.IsZero() || due.After(now) || now.Before(s.outcomeDeadline(due)) {
			break
		}
		if s.outcomeDeadline(due).After(m.Checked) {
			last = due
		}
	}
	return last
}
