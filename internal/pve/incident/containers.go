package incident

import (
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// lxc-start exits well whether a container's init has died or powered off. Only the circumstances tell them apart.
const (
	// shortLife is too short for anybody to log in and power off.
	shortLife = 10 * time.Second
	// tooManyEnds is more than it takes a person to notice that HA starts the container again.
	tooManyEnds = 3
)

var containerUnit = lazy.Compile(`^pve-container@([0-9]+)\.service$`)

// containerEnds recognizes a reboot from inside, after which systemd starts the unit again at once.
func containerEnds(journal []entry, tasks []task) []end {
	var ends []end
	started := map[string]entry{}
	for _, e := range journal {
		m := containerUnit.FindStringSubmatch(e.Unit)
		if m == nil {
			continue
		}
		now := end{guest: "ct" + m[1], at: e.at(), entry: e}
		switch e.ID {
		case unitFailed:
			now.how = "its unit failed (" + e.Result + ")"
			ends = append(ends, now)
		case unitEnded:
			now.quiet = true
			start := started[now.guest]
			now.early = start.Boot == e.Boot && e.sinceBoot()-start.sinceBoot() < shortLife
			ends = append(ends, now)
		case unitStarted:
			started[now.guest] = e
			if i := slices.IndexFunc(tasks, now.duringStart); i >= 0 {
				tasks = slices.Concat(tasks[:i], tasks[i+1:]) // a task explains one start
				continue
			}
			for i, earlier := range ends {
				ends[i].rebooted = earlier.rebooted || now.reboots(earlier)
			}
		}
	}
	return ends
}

func (e end) reboots(earlier end) bool {
	return earlier.quiet && earlier.guest == e.guest && e.at.Sub(earlier.at) <= endsWithin
}

func (e end) duringStart(t task) bool {
	running := t.End.IsZero() || e.at.Sub(t.End) <= time.Second
	return t.starts() && t.guest() == e.guest && !e.at.Before(t.Start) && running
}

// counts reports whether the update could have caused a container's quiet end.
func (s search) counts(c candidate) bool {
	explained := c.end.requested || c.end.rebooted || c.entry.inShutdown || s.stoppedByBackup(c)
	return c.end.quiet && !explained && s.mark.ran(c.end.guest) && s.upgraded(*c.node, c.end.at)
}

func (search) containerPoweroff(c candidate) bool {
	return c.end.quiet && !c.end.rebooted && !c.end.suspect()
}

// suspect reports whether a quiet end does not look like a poweroff.
func (e end) suspect() bool { return e.count >= tooManyEnds || e.again }
