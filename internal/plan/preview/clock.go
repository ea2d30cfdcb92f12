package preview

import (
	"context"
	"sync"
	"time"
)

// maxStillReads is how often a clock is read before it begins to move, which ends a loop that waits for a deadline.
const maxStillReads = 1000

// Clock is the simulated time of a Lua script that is only being planned (a preview). It advances only by the sleeps that
// the preview skips, so that recreating a saved plan gives the same result. While Tracker.Waits is true, the script
// really sleeps and sees the real time.
type Clock struct {
	tracker *Tracker

	mu    sync.Mutex
	now   time.Time
	reads int
}

// NewClock begins at the time of the plan.
func NewClock(t *Tracker, at time.Time) *Clock { return &Clock{tracker: t, now: at} }

// Now replaces the real clock of a script.
func (c *Clock) Now(actual func() time.Time) func() time.Time {
	return func() time.Time {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.reads++
		switch {
		case c.tracker.Waits():
			c.now = actual()
		case c.reads > maxStillReads:
			c.now = c.now.Add(100 * time.Millisecond)
		}
		return c.now
	}
}

// Sleep replaces the real pauses of a script.
func (c *Clock) Sleep(actual func(context.Context, time.Duration) error) func(context.Context, time.Duration) error {
	return func(ctx context.Context, d time.Duration) error {
		if c.tracker.Waits() {
			return actual(ctx, d)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.now = c.now.Add(d)
		return nil
	}
}
