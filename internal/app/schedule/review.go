package schedule

import (
	"maps"
	"strings"
	"time"
)

// reviewPrefix cannot begin the name of a schedule.
const reviewPrefix = "review@"

// ClaimReview reports whether a controller is the first within a period to check the cluster. Controllers with different
// settings check separately. The claim is stored as SetDrift stores its state, and for the same reason.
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
