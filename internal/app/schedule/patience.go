package schedule

import (
	"cmp"
	"time"
)

const (
	// ShortSoak is how long a soak is waited for without a window, and LongestWait how long other runs are.
	ShortSoak   = time.Hour
	LongestWait = 12 * time.Hour
	// bootWithin is how long a silent cluster is waited for: its only node may be booting.
	bootWithin = 15 * time.Minute
	// wavePollInterval paces the wait for other clusters, and examineEvery the looks at those that soak.
	wavePollInterval = 30 * time.Second
	soakPollInterval = time.Minute
)

// Patience decides how long a cluster waits for its turn.
type Patience struct {
	Began time.Time
	// Window is the end of the window; zero without one.
	Window time.Time
	// Unattended says that no person waits for the answer.
	Unattended bool
	// busy is when another cluster was last seen running.
	busy time.Time
}

// Pause is the time until the next look; 0 if waiting leads to no run in time.
func (p *Patience) Pause(t Turn, now time.Time) time.Duration {
	if t.Soon {
		p.busy = now
	}
	quiet := cmp.Or(p.busy, p.Began)
	limit := p.Window
	if limit.IsZero() {
		limit = sooner(quiet.Add(ShortSoak+2*wavePollInterval), p.Began.Add(LongestWait))
	}
	mayBoot := t.Hold.Cause == Unreadable && (p.Unattended || !p.busy.IsZero())
	switch {
	case !now.Before(limit):
		return 0
	case t.Soon, mayBoot && now.Sub(quiet) < bootWithin:
		return wavePollInterval
	case !t.Until.IsZero() && t.Until.Before(limit):
		return max(time.Second, min(soakPollInterval, t.Until.Sub(now)))
	}
	return 0
}
