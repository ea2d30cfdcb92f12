package schedule

import (
	"cmp"
	"time"
)

const (
	// Without a window, a cluster waits at most ShortSoak for a soak, and LongestWait for the runs of other clusters.
	ShortSoak   = time.Hour
	LongestWait = 12 * time.Hour
	// bootWithin limits the wait for an unreachable cluster, whose only node may be rebooting.
	bootWithin = 15 * time.Minute
	// The intervals between checks of other clusters that are being upgraded, and of clusters that soak.
	wavePollInterval = 30 * time.Second
	soakPollInterval = time.Minute
)

// WaitPolicy decides how long a cluster waits for the clusters that are ahead of it in the waves.
type WaitPolicy struct {
	Began time.Time
	// Window is the end of the window; zero without one.
	Window time.Time
	// Unattended says that no person waits for the answer.
	Unattended bool
	// busy is when another cluster was last seen running.
	busy time.Time
}

// Pause returns the time until the next check. It returns 0 if waiting would not let the run start in time.
func (p *WaitPolicy) Pause(t Admission, now time.Time) time.Duration {
	if t.WaitsForRuns {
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
	case t.WaitsForRuns, mayBoot && now.Sub(quiet) < bootWithin:
		return wavePollInterval
	case !t.SoakEnd.IsZero() && t.SoakEnd.Before(limit):
		return max(time.Second, min(soakPollInterval, t.SoakEnd.Sub(now)))
	}
	return 0
}
