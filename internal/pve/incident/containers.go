package incident

import (
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// lxc-start exits well whether a container's init has died or powered off. Only the circumstances tell them apart.
const (
	// shortLife is too short for anybody to log in and power off.
	shortLife = 10 * time.Second
	// tooManyEnds is more than it takes a person to notice that HA starts the container again.
	tooManyEnds = 3
)

var containerUnit = lazy.Compile(`^pve-container@([0-9]+)\.service$`)

// containerEnds leaves out a reboot from inside, after which systemd starts the unit again at once.
func containerEnds(journal []entry, tasks []task) []end {
	var ends []end
	started := map[string]entry{}
	for _, e := range journal {
		m := containerUnit.FindStringSubmatch(e.Unit)
		if m == nil {
			continue
		}
		now := end{guest: "ct" + m[1], at: e.at()}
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
			if !slices.ContainsFunc(tasks, now.duringStart) {
				ends = slices.DeleteFunc(ends, now.reboots)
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

// suspectEnds picks from the quiet ends that no task explains those that do not look like a poweroff.
func (s search) suspectEnds(n node, quiet []end) []end {
	quiet = lists.Filter(quiet, func(e end) bool {
		return s.mark.ran(e.guest) && s.upgraded(n, e.at) && !slices.ContainsFunc(n.tasks, e.duringBackup)
	})
	var suspect []end
	count := map[string]int{}
	for _, e := range quiet {
		count[e.guest]++
		switch {
		case e.early:
			e.how = "it ended right after its start"
		case count[e.guest] >= tooManyEnds:
			e.how = fmt.Sprintf("it has ended by itself %d times", count[e.guest])
		default:
			continue
		}
		suspect = append(suspect, e)
	}
	return suspect
}
