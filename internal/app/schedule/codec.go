package schedule

import (
	"encoding/json"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"
)

// An older controller drops the fields that it does not know when it writes the board, but keeps the pause of every entry.
// Newer kinds of state are therefore stored as records: pauses of entries whose names no schedule can have. A record is
// decoded only on demand, so one that is damaged or comes from a newer release keeps its bytes.
const (
	approvedPrefix  = "approved@"
	conditionsEntry = "conditions@"
	driftPrefix     = "drift@"
	reviewPrefix    = "review@"
	roundPrefix     = "round@"
	successPrefix   = "success@"
)

func isRecord(key string) bool { return strings.Contains(key, "@") }

// countedSchedule names the schedule whose Success is stored under key. It returns any other key unchanged.
func countedSchedule(key string) string { return strings.TrimPrefix(key, successPrefix) }

func (b *Board) record(key string) (Pause, bool) {
	if e := b.Schedules[key]; e != nil && e.Pause != nil {
		return *e.Pause, true
	}
	return Pause{}, false
}

// decode leaves value alone if there is no record.
func (b *Board) decode(key string, value any) error {
	if r, found := b.record(key); found {
		return json.Unmarshal([]byte(r.Reason), value)
	}
	return nil
}

func (b *Board) encode(key string, value any) {
	if text, err := json.Marshal(value); err == nil { // only a year after 9999 fails
		b.Entry(key).Pause = &Pause{Reason: string(text)}
	}
}

// Approved returns the hash of each cluster's settings at the last approved start of a first-wave schedule. It returns
// nil after a manual start, and for boards of earlier releases.
func (b *Board) Approved(name string) (settings map[string]string) {
	if b.decode(approvedPrefix+name, &settings) != nil && settings == nil {
		return map[string]string{} // a damaged record approves nothing
	}
	return settings
}

// SetApproved stores the hashes, or removes them if settings is nil.
func (b *Board) SetApproved(name string, settings map[string]string) {
	delete(b.Schedules, approvedPrefix+name)
	if settings != nil {
		b.encode(approvedPrefix+name, settings)
	}
}

// Conditions returns the stored observations.
func (b *Board) Conditions() (stored Conditions, err error) {
	if err := b.decode(conditionsEntry, &stored); err != nil {
		return nil, fmt.Errorf("the list of already reported problems is damaged, so a notification may be repeated or missed: %w", err)
	}
	return stored, nil
}

func (b *Board) setConditions(all Conditions) {
	delete(b.Schedules, conditionsEntry)
	if len(all) > 0 {
		b.encode(conditionsEntry, all)
	}
}

// Drift is the stored state of a schedule's comparisons: see drift.State.
func (b *Board) Drift(name string) string {
	r, _ := b.record(driftPrefix + name)
	return r.Reason
}

// SetDrift stores the state of a schedule's comparisons.
func (b *Board) SetDrift(name, state string) {
	b.Entry(driftPrefix + name).Pause = &Pause{Reason: state}
}

// ClaimReview reserves the periodic check of the cluster (Controller.Review) for a controller. It returns false if a
// controller with the same settings has claimed the check within period.
func (b *Board) ClaimReview(settings, controller string, now time.Time, period time.Duration) bool {
	own, until := reviewPrefix+settings, now.Add(period).UTC()
	maps.DeleteFunc(b.Schedules, func(name string, e *Entry) bool {
		if !strings.HasPrefix(name, reviewPrefix) {
			return false
		}
		if e == nil || !e.Pause.Covers(now) {
			return true
		}
		edited := e.Pause.By == controller && name != own
		wrongClock := e.Pause.Until.Sub(until) > period
		return edited || wrongClock
	})
	if b.Schedules[own] != nil {
		return false
	}
	b.Entry(own).Pause = &Pause{By: controller, Until: until}
	return true
}

// Round returns the round that a schedule entered last.
func (b *Board) Round(name string) Round {
	r, _ := b.record(roundPrefix + name)
	number, _ := strconv.Atoi(r.Reason) // 0 is no round
	return Round{number, r.Until, r.By}
}

// Enter stores a schedule's round. It clears Green, because earlier successes do not count for the new round.
func (b *Board) Enter(name string, r Round) {
	b.Entry(roundPrefix + name).Pause = &Pause{Reason: strconv.Itoa(r.Number), Until: r.Entered, By: r.Token}
	b.Entry(name).Green = nil
}

// Success returns a schedule's stored count. CountLost rebuilds a damaged record from the history.
func (b *Board) Success(name string) (c Success) {
	if b.decode(successPrefix+name, &c) != nil {
		return Success{}
	}
	return c
}

// SetSuccess stores the count of a schedule.
func (b *Board) SetSuccess(name string, c Success) { b.encode(successPrefix+name, c) }
