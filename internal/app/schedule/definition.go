package schedule

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Terms describes a scheduled run by its runbook, cluster, limit and arguments. An approval covers this text and the
// Settings.
func (s Schedule) Terms() string {
	text := s.describeWork()
	if s.Cluster != "" {
		text += " on " + s.Cluster
	}
	if len(s.Limit) > 0 {
		text += " (only " + strings.Join(s.Limit, ", ") + ")"
	}
	if len(s.Arguments) > 0 {
		text += " with " + strings.Join(slices.Sorted(slices.Values(s.Arguments)), ", ")
	}
	if len(text) > maxTerms {
		return fmt.Sprintf("%.*s… (%.8x)", maxTerms, text, sha256.Sum256([]byte(text)))
	}
	return text
}

const maxTerms = 200

func (s Schedule) timing() string { return fmt.Sprintf("at %q %s", s.Cron, s.Location) }

// definition describes all properties of the schedule on which controllers must agree.
func (s Schedule) definition() string {
	parts := []string{s.Terms(), s.timing()}
	if s.Window > 0 {
		parts = append(parts, "window "+s.Window.String())
	}
	if s.Undeclared {
		parts = append(parts, "with undeclared objects")
	}
	if s.CatchUp {
		parts = append(parts, "caught up if missed")
	}
	if s.Approval != nil {
		parts = append(parts, "needs an approval")
	}
	if s.After != nil {
		parts = append(parts, fmt.Sprintf("%d days after %s", s.After.Days, s.After.Schedule))
	}
	if len(s.Blackout) > 0 {
		sum := sha256.New()
		for _, p := range s.Blackout {
			fmt.Fprintln(sum, p.From.Unix(), p.To.Unix())
		}
		parts = append(parts, fmt.Sprintf("blackouts %.4x", sum.Sum(nil)))
	}
	return strings.Join(parts, "; ")
}

// Definition is a schedule as one controller has it.
type Definition struct {
	Text string `json:"text"`
	// Since and At are the first and the latest time that the controller recorded this text. It does so once per scheduled
	// run.
	Since time.Time `json:"since"`
	At    time.Time `json:"at"`
	Due   time.Time `json:"due"`
}

const (
	// sameTick is how far apart the timers of two controllers may be.
	sameTick = 45 * time.Second
	// forgetAfter is how long a controller that stays away is remembered.
	forgetAfter = 35 * 24 * time.Hour
)

// Observe records a controller's definition of the schedule for a due run. It reports whether there is a new Conflict:
// another controller has recorded a different definition since this controller first recorded its own. An edit that
// reaches all controllers between two runs is not a conflict.
func (s Schedule) Observe(e *Entry, due, now time.Time, controller string) bool {
	mine, text := e.Definitions[controller], s.definition()
	unchanged := mine.Text == text && mine.Due.Equal(due)
	if unchanged || !due.After(e.Settled.Add(-time.Second)) {
		return false
	}
	from := mine.Since
	if mine.Text != text {
		mine.Since, from = now, now
		if !mine.Due.Equal(due) {
			from = now.Add(-sameTick)
		}
	}
	if e.Definitions == nil {
		e.Definitions = map[string]Definition{}
	}
	maps.DeleteFunc(e.Definitions, func(_ string, d Definition) bool { return now.Sub(d.At) > forgetAfter })
	e.Definitions[controller], e.Timing = Definition{Text: text, Since: mine.Since, At: now, Due: due}, s.timing()
	differ := false
	for _, name := range slices.Sorted(maps.Keys(e.Definitions)) {
		other := e.Definitions[name]
		if other.Text == text {
			continue
		}
		differ = true
		if !other.At.Before(from) && (e.Conflict == nil || other.At.After(e.Conflict.At)) {
			e.Conflict = &Conflict{At: now, Text: fmt.Sprintf("%s has %s\n%s has %s", name, other.Text, controller, text)}
			return true
		}
	}
	if !differ {
		e.Conflict = nil
	}
	return false
}

// Conflict says how two controllers differ in a schedule.
type Conflict struct {
	At   time.Time `json:"at"`
	Text string    `json:"text"`
}

// claimWithin is how long after its time a scheduled run is claimed if any timer works.
const claimWithin = 3 * time.Minute

// OverdueRun is a due run that should have a claim or an outcome by now, and has neither. c is from CountLost.
func (s Schedule) OverdueRun(e *Entry, c Success, now time.Time) (due time.Time, ok bool) {
	if !s.Enabled || e.Claim != nil || c.Timing == "" {
		return due, false
	}
	if due = s.Next(c.Counted); !due.IsZero() && (s.TooLate(due, now) || now.Sub(due) > claimWithin) {
		return due, true
	}
	due = s.Next(c.Counted.Add(-time.Second))
	return due, c.Lost > 0 && due.Equal(c.Counted) && due.After(e.Settled)
}
