package admin

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab/guest"
)

const (
	// switchOver is the longest pause that counts as a part of a live migration.
	switchOver = time.Second
	// A guest may be down for estimateFactor times as long as the plan has estimated.
	estimateFactor = 2
)

var (
	guestName = regexp.MustCompile(`\b(?:vm|ct) (\d+)`)
	// guestList matches "vm 100", "ct:101", "guest 100, 101 and 102" and "100 on pve1", but not the name of a volume or any other number.
	guestList = regexp.MustCompile(`\b(?:vm|ct|guests?)[ :]\d+(?:(?:, | and )\d+)*\b| \d+ on\b`)
	number    = regexp.MustCompile(`\d+`)
)

// Announced is what plans have said about stops and losses. It is made of the fields behind the rows "What stops",
// "Cannot be undone" and "Not known".
type Announced struct {
	plans int
	// stops has the estimated downtime of each guest; 0 is unknown.
	stops map[int]time.Duration
	// allStop says that a plan has announced the stop of all guests, without their names.
	allStop bool
	losses  []string
	// removals are the undos that remove something, such as the copy of a restore drill.
	removals []string
	// rawHosts run commands or script code of the site, whose effects pxrun cannot know.
	rawHosts []string
}

func (a Announced) String() string {
	return fmt.Sprintf("%d plans; stops %v; losses %q; raw commands on %v", a.plans, a.stops, a.losses, a.rawHosts)
}

// announcedBy reads one plan. A blocked plan is not applied, and so announces nothing.
func announcedBy(p *engine.Plan) Announced {
	a := Announced{plans: 1}
	if p.Blocked() != nil {
		return a
	}
	for _, b := range p.Blocks {
		if len(b.Order) > 0 {
			a.addStops(b.Impact)
		}
	}
	for _, t := range p.Tasks {
		for _, h := range t.Hosts {
			a.addChanges(h.Host, h.Changes)
		}
	}
	return a
}

func (a *Announced) addChanges(host string, changes []module.Change) {
	for _, c := range changes {
		if reboot, _ := c.Intent.(module.PlannedReboot); reboot.Likelihood != module.RebootNotExpected { // the summary omits such a reboot
			a.addStops(c.Impact)
		}
		if loss := c.Loss(); loss != "" {
			a.losses = lists.AppendNew(a.losses, loss)
		}
		if c.Undo != nil && strings.HasPrefix(c.Undo.Summary, "remove ") {
			a.removals = append(a.removals, c.Undo.Summary)
		}
		if c.Impact.Opaque {
			a.rawHosts = lists.AppendNew(a.rawHosts, cmp.Or(c.Host, host))
		}
	}
}

// addStops keeps the longer or unknown time of a guest that one plan names twice, as the plan's summary does.
func (a *Announced) addStops(impact module.Impact) {
	if a.stops == nil {
		a.stops = map[int]time.Duration{}
	}
	a.allStop = a.allStop || slices.Contains(impact.Outages, "all guests")
	for _, stop := range impact.Stops {
		for _, id := range GuestsIn(stop.Guest) {
			earlier, named := a.stops[id]
			a.stops[id] = max(earlier, stop.For)
			if stop.For == 0 || (named && earlier == 0) {
				a.stops[id] = 0
			}
		}
	}
}

// add adds other plans. Each of them may stop a guest once more.
func (a *Announced) add(other Announced) {
	if a.stops == nil {
		a.stops = map[int]time.Duration{}
	}
	for id, estimate := range other.stops {
		a.stops[id] += estimate
	}
	a.plans += other.plans
	a.allStop = a.allStop || other.allStop
	a.losses = lists.AppendNew(a.losses, other.losses...)
	a.rawHosts = lists.AppendNew(a.rawHosts, other.rawHosts...)
}

// lossNamesGuest reports whether something that cannot be undone names a guest.
func (a Announced) lossNamesGuest(id int) bool {
	names := guestList.FindAllString(strings.Join(a.losses, "\n"), -1)
	return slices.Contains(number.FindAllString(strings.Join(names, " "), -1), strconv.Itoa(id))
}

// lossHasWord reports whether something that cannot be undone has a name as a whole word.
func (a Announced) lossHasWord(name string) bool {
	words := strings.Fields(strings.Join(a.losses, " "))
	return slices.ContainsFunc(words, func(word string) bool { return strings.Trim(word, `.,;:()"`) == name })
}

// Violations lists the guests that were down without an announcement, were down much longer than announced, or are still down.
func (a Announced) Violations(outages []guest.Outage) (violations []string) {
	downtimes := Downtimes(outages)
	for _, id := range slices.Sorted(maps.Keys(downtimes)) {
		estimate := a.stops[id]
		if downtimes[id] > estimateFactor*estimate {
			violations = append(violations, fmt.Sprintf("guest %d was down for %s; announced: %s", id, downtimes[id].Round(time.Second), estimate))
		}
	}
	for _, o := range outages {
		if o.Ongoing {
			violations = append(violations, fmt.Sprintf("guest %d is still down; it last ran on %s", o.Guest, o.Node))
		}
	}
	return violations
}

// Names reports whether a plan has said that a guest stops.
func (a Announced) Names(id int) bool { return a.stops[id] > 0 }

// Downtimes adds up the outages of each guest, without live migrations.
func Downtimes(outages []guest.Outage) map[int]time.Duration {
	sums := map[int]time.Duration{}
	for _, o := range outages {
		if o.Duration > switchOver {
			sums[o.Guest] += o.Duration
		}
	}
	return sums
}

// GuestsIn lists the IDs of the guests that a text names.
func GuestsIn(text string) (ids []int) {
	for _, match := range guestName.FindAllStringSubmatch(text, -1) {
		id, _ := strconv.Atoi(match[1])
		ids = append(ids, id)
	}
	return ids
}
