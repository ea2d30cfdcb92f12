package watch

import (
	"time"

	"github.com/pxrun/pxrun/engine/module"
)

// Timed is a target that knows the time limits of its rolling block: the schedule's window, the block's hours, and stop_after.
type Timed interface{ SpareTime() time.Duration }

// SpareTime returns how long the work on the task's host may still be delayed, and yet end within the time limits. The
// result is not positive if there is no limit.
func SpareTime(t module.Target) time.Duration {
	if timed, ok := t.(Timed); ok {
		return timed.SpareTime()
	}
	return 0
}
