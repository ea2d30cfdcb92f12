package engine

import (
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/permit"
)

// forecast is what the hours of a block and its length leave time for, as the plan reckons it.
type forecast struct {
	opens time.Time // when the first host is begun, if that is waited for
	late  []string  // hosts that would not be begun
	ends  string    // what ends the time: "the window closes Sat 05:00 UTC"
	// most says that the gates may let fewer go at once, so that more hosts are late.
	most string
	// shortened says that the first host waits for only a part of its trial.
	shortened string
}

// foresee goes through the hosts in their order as allowed will, up to max of them at once and the first ones alone.
func (b *Rolling) foresee(now time.Time, c *module.Course, most int) forecast {
	var f forecast
	var end time.Time
	if b.Hours != nil {
		open, change := b.Hours.At(now)
		if !open {
			f.opens, now = change, change
			_, change = b.Hours.At(change)
		}
		end, f.ends = change, "the window closes "+formatDayAndTime(change)
	}
	if b.StopAfter > 0 && (end.IsZero() || now.Add(b.StopAfter).Before(end)) {
		end, f.ends = now.Add(b.StopAfter), "stop_after ends "+formatDayAndTime(now.Add(b.StopAfter))
	}
	if end.IsZero() {
		return f
	}
	if most > 1 {
		f.most = "at most "
	}
	free := make([]time.Time, max(most, 1)) // when a place is free again
	for i := range free {
		free[i] = now
	}
	for i, host := range c.Order {
		first := 0
		for j := range free {
			if free[j].Before(free[first]) {
				first = j
			}
		}
		done, trial := free[first].Add(c.Takes[host]), canaryTestBefore(c.Trials, host)
		if spare := end.Sub(done); i == 0 && spare > 0 && spare < trial.Wait {
			trial.Wait = shortCanaryWait(spare)
			f.shortened = shortCanaryWarning(trial, trial.Wait)
		}
		done = done.Add(trial.Wait)
		if done.After(end) {
			f.late = c.Order[i:]
			return f
		}
		for j := range free { // nobody begins during a trial
			free[j] = free[j].Add(trial.Wait)
		}
		own := canaryTestOf(c.Trials, host)
		free[first] = done
		if !b.overlapsSoak(own) {
			free[first] = done.Add(b.Soak)
		}
		if i < b.Canary || own.First == host { // nobody begins beside it
			for j := range free {
				free[j] = free[first]
			}
		}
	}
	return f
}

// tell puts what is not so without the hours into the course: what is waited for, and who has to wait for the next time. If that is everybody, the
// block is refused.
func (f forecast) tell(c *module.Course) {
	var lead []string
	if !f.opens.IsZero() {
		lead = append(lead, fmt.Sprintf("The first host starts when the window opens, %s.", formatDayAndTime(f.opens)))
	}
	if f.shortened != "" {
		lead = append(lead, f.shortened)
	}
	switch {
	case len(f.late) == 0:
	case len(f.late) == len(c.Order):
		fix := permit.Attribute("stop_after").After("set a longer time window or a higher ").Then(", or start at another time")
		c.Refusals = append(c.Refusals, module.WithFix(&module.Refusal{
			Host: f.late[0], Gate: "the window is too short", Saw: fmt.Sprintf("the host needs about %s, and %s", minutes(c.Takes[f.late[0]]), f.ends),
			Want: "time for at least one host",
		}, fix))
	default:
		lead = append(lead, fmt.Sprintf("There is time for %s%d of %d hosts: %s. Left for the next run: %s.",
			f.most, len(c.Order)-len(f.late), len(c.Order), f.ends, strings.Join(f.late, ", ")))
	}
	if len(lead) > 0 && c.Showing != nil {
		shown := *c.Showing
		shown.Lead = append(append([]string{}, shown.Lead...), lead...)
		c.Showing = &shown
	}
}

// minutes is a duration without seconds: "7m", "1h".
func minutes(d time.Duration) string { return humanize.Span(d.Round(time.Minute)) }
