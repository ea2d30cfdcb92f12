package clock

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/pxrun/pxrun/lab/internal/stack"
)

// ErrClosed is what a sleeper gets when the clock is closed under it.
var ErrClosed = errors.New("the lab's clock is closed")

// Scaled is a clock that runs Speed times faster than time does. One that runs faster counts only the time in which the
// process gets to run.
type Scaled struct {
	start time.Time
	pulse *pulse // nil of one that began at a speed of 1 or less

	pace    sync.RWMutex
	speed   float64
	since   time.Duration // the real time at which it got this speed
	shown   time.Duration // what it showed then
	changed chan struct{} // closed when it gets another speed

	mu     sync.Mutex
	timers map[*alarmTimer]struct{}
	done   chan struct{}
	closed bool
	wg     sync.WaitGroup

	ticks struct {
		mu   sync.Mutex
		last time.Duration
		told chan struct{} // nil while nobody wants to know
	}
}

// alarmTimer gives a timer an identity that exists before the timer does. It is due in model time.
type alarmTimer struct {
	*time.Timer
	due time.Duration
}

// New starts a clock. A speed of 1 is real time, 50 is fifty times faster; 0 and less mean 1.
func New(speed float64) *Scaled {
	if speed <= 0 {
		speed = 1
	}
	c := &Scaled{speed: speed, start: time.Now(), changed: make(chan struct{}), timers: map[*alarmTimer]struct{}{}, done: make(chan struct{})}
	if speed > 1 {
		c.pulse = newPulse(c.start, speed)
		c.wg.Go(func() { c.pulse.keep(c.done) })
	}
	return c
}

// Speed is how many times faster than time the clock runs.
func (c *Scaled) Speed() float64 {
	c.pace.RLock()
	defer c.pace.RUnlock()
	return c.speed
}

// SetSpeed makes the clock run faster or slower from now on, also for those who sleep already.
func (c *Scaled) SetSpeed(speed float64) {
	if speed <= 0 {
		speed = 1
	}
	c.pace.Lock()
	if c.pulse != nil {
		c.pulse.quicken(time.Now(), speed)
	}
	passed := c.passed()
	c.shown, c.since, c.speed = c.showing(passed), passed, speed
	close(c.changed)
	c.changed = make(chan struct{})
	c.pace.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	for t := range c.timers {
		left, _ := c.real(t.due - c.Elapsed())
		t.Reset(left)
	}
}

// passed is the real time since the start that counts.
func (c *Scaled) passed() time.Duration {
	if c.pulse != nil {
		return c.pulse.since(time.Now())
	}
	return time.Since(c.start)
}

// showing is the model time at a real time. Whoever calls it holds pace.
func (c *Scaled) showing(passed time.Duration) time.Duration {
	return c.shown + time.Duration(float64(passed-c.since)*c.speed)
}

// Elapsed is the model time since the start.
func (c *Scaled) Elapsed() time.Duration {
	c.pace.RLock()
	defer c.pace.RUnlock()
	return c.showing(c.passed())
}

// Ticks tells of every moment at which the clock wakes anything. Who receives sees the model as it has been since the moment before, or as it
// is becoming. A tick that nobody has taken yet stands for all that follow.
func (c *Scaled) Ticks() <-chan struct{} {
	c.ticks.mu.Lock()
	defer c.ticks.mu.Unlock()
	if c.ticks.told == nil {
		c.ticks.told = make(chan struct{}, 1)
	}
	return c.ticks.told
}

func (c *Scaled) tick() {
	c.ticks.mu.Lock()
	defer c.ticks.mu.Unlock()
	if c.ticks.told == nil {
		return
	}
	if now := c.Elapsed(); now > c.ticks.last {
		c.ticks.last = now
		select {
		case c.ticks.told <- struct{}{}:
		default:
		}
	}
}

// real is the time that a model duration takes, at least 1 ns, unless the clock gets another speed: then changed is closed.
func (c *Scaled) real(d time.Duration) (left time.Duration, changed <-chan struct{}) {
	c.pace.RLock()
	defer c.pace.RUnlock()
	return max(1, time.Duration(math.Ceil(float64(d)/c.speed))), c.changed
}

// Sleep waits for a model duration, the end of ctx or Close.
func (c *Scaled) Sleep(ctx context.Context, d time.Duration) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	for due := c.Elapsed() + d; d > 0; d = due - c.Elapsed() {
		if err := c.nap(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

// nap waits for about a model duration, or until the clock gets another speed.
func (c *Scaled) nap(ctx context.Context, d time.Duration) error {
	left, changed := c.real(d)
	t := time.NewTimer(left)
	defer t.Stop()
	select {
	case <-t.C:
		c.tick()
		return nil
	case <-changed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-c.done:
		return ErrClosed
	}
}

// AfterFunc calls f once when d has passed. After Close it does nothing.
func (c *Scaled) AfterFunc(d time.Duration, f func()) (stop func() bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return func() bool { return false }
	}
	t := &alarmTimer{due: c.Elapsed() + d}
	c.timers[t] = struct{}{}
	wait, _ := c.real(d)
	t.Timer = time.AfterFunc(wait, func() {
		if c.take(t) {
			defer c.wg.Done()
			stack.Reserve()
			c.tick()
			f()
		}
	})
	return func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		_, waiting := c.timers[t]
		delete(c.timers, t)
		t.Stop()
		return waiting
	}
}

// take claims a timer for running; false when it was stopped in the meantime, or is not due yet and was set again.
func (c *Scaled) take(t *alarmTimer) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, waiting := c.timers[t]; !waiting {
		return false
	}
	if left := t.due - c.Elapsed(); left > 0 {
		wait, _ := c.real(left)
		t.Reset(wait)
		return false
	}
	delete(c.timers, t)
	c.wg.Add(1)
	return true
}

// Close stops all timers, wakes all sleepers with ErrClosed and waits for running functions. It may be called again.
func (c *Scaled) Close() {
	c.mu.Lock()
	if !c.closed {
		c.closed = true
		close(c.done)
	}
	for t := range c.timers {
		t.Stop()
	}
	clear(c.timers)
	c.mu.Unlock()
	c.wg.Wait()
}
