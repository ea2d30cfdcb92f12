package module

import "time"

// WallClock is an optional interface of a Target that supplies the time of day. In a simulated cluster or a test, the clocks of
// the hosts may differ from time.Now.
type WallClock interface{ WallTime() time.Time }

// WallTime returns the current time. A module must use it instead of time.Now for comparisons with a timestamp from a host,
// such as the time of the last backup.
func WallTime(t Target) time.Time {
	if clock, ok := t.(WallClock); ok {
		return clock.WallTime()
	}
	return time.Now()
}
