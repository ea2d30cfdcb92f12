package schedule

import (
	"maps"
	"strings"
	"time"
)

// reviewPrefix marks internal board entries. No schedule can have a name with this prefix.
const reviewPrefix = "review@"

// ClaimReview reserves the periodic check of the cluster (Controller.Review) for a controller. It returns false if a
// controller with the same settings has claimed the check within period. The claim is stored in the pause of an
// internal entry, which older releases preserve; see SetDrift.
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
