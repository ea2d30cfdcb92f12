package scripts

import (
	"context"
	"sync"
	"time"
)

// runClock is the time that a script sees: the time of day, ahead by what the run's own clock has slept faster, as in a lab.
type runClock struct {
	now   func() time.Time
	sleep func(ctx context.Context, d time.Duration) error

	mu    sync.Mutex
	ahead time.Duration
}

// Now is the time.
func (c *runClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now().Add(c.ahead)
}

// Sleep waits on the run's clock. After it, so much time has passed, also for those who slept meanwhile.
func (c *runClock) Sleep(ctx context.Context, d time.Duration) error {
	end := c.Now().Add(d)
	if err := c.sleep(ctx, d); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead += max(0, end.Sub(c.now().Add(c.ahead)))
	return nil
}
