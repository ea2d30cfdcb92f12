package incident

import (
	"fmt"
	"maps"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Dismissed is an event that a rule has judged harmless. If the event has repeated, it is the last occurrence.
type Dismissed struct {
	Incident
	Rule string

	key string
	// times has the second of each occurrence.
	times []int64
}

// dismissals groups the repetitions of dismissed events. Events must be added oldest first.
type dismissals struct {
	all   []Dismissed
	index map[string]int
}

func (d *dismissals) add(c candidate, rule string) {
	key := c.series() + " " + c.fault
	at := c.At
	undated := c.Seen || c.Name != "" // its time differs between readings
	if undated {
		key += " " + c.Name + " " + rule
	}
	if undated && !c.passed {
		at = time.Unix(1, 0)
	}
	i, again := d.index[key+rule]
	if !again {
		i = len(d.all)
		d.index[key+rule] = i
		d.all = append(d.all, Dismissed{Rule: rule, key: digest(key)})
	}
	d.all[i].Incident = c.Incident
	d.all[i].times = append(d.all[i].times, at.Unix())
}

// Logged has the second up to which each dismissed event has been logged. It is stored.
type Logged map[string]int64

// Add returns a line for each event that has not been logged yet, and the state after logging those lines.
func (l Logged) Add(events []Dismissed) (next Logged, lines []string) {
	next = Logged{}
	maps.Copy(next, l)
	for _, d := range events {
		fresh := lists.Filter(d.times, func(at int64) bool { return at > l[d.key] })
		if len(fresh) == 0 {
			continue
		}
		next[d.key] = max(next[d.key], fresh[len(fresh)-1])
		if len(fresh) > 1 {
			d.What += fmt.Sprintf("; %d times", len(fresh))
		}
		lines = append(lines, "dismissed by rule "+d.Rule+": "+d.Event())
	}
	return next, lines
}
