package module

import "time"

// WallClock is a Target with its own time of day.
type WallClock interface{ WallTime() time.Time }

// WallTime is the time of day that timestamps of hosts can be compared with.
func WallTime(t Target) time.Time {
	if clock, ok := t.(WallClock); ok {
		return clock.WallTime()
	}
	return time.Now()
}
