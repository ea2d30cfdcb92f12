package admin

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/lab/guest"
)

const (
	// switchOver is the longest pause that counts as a part of a live migration.
	switchOver = time.Second
	// A guest may be down for estimateFactor times as long as the plan has estimated.
	estimateFactor = 2
)

var (
	stopsRow  = regexp.MustCompile(`What stops +(.*(?:\n {20}.*)*)`)
	lossesRow = regexp.MustCompile(`Cannot be undone +(.*(?:\n {20}.*)*)`)
	rawRow    = regexp.MustCompile(`Not known +whether the commands in|This plan is incomplete from`)
	stopGroup = regexp.MustCompile(`([^;]*?) for (?:at most )?(?:about ((?:\d+ (?:h|min|s)\b ?)+)|an unknown time)`)
	guestName = regexp.MustCompile(`\b(?:vm|ct) (\d+)`)
	moreStops = regexp.MustCompile(`(\d+) more$`)
	toGoUnits = strings.NewReplacer(" ", "", "min", "m")
)

// Announced is what plans have shown in their rows "What stops" and "Cannot be undone".
type Announced struct {
	named map[int]time.Duration
	// unnamed has an entry for each guest that a shortened row only counts.
	unnamed []time.Duration
	// allStop says that a plan has announced the stop of all guests, without their names.
	allStop bool
	losses  string
	// rawCommands says that a plan has commands or script code of the site, whose effects pxrun cannot know.
	rawCommands bool
}

// AddPlan adds the plan in the output of a run, and the plan of its automatic rollback.
func (a *Announced) AddPlan(output string) {
	for _, row := range stopsRow.FindAllStringSubmatch(output, -1) {
		a.addRow(strings.Join(strings.Fields(row[1]), " "))
	}
	for _, row := range lossesRow.FindAllStringSubmatch(output, -1) {
		a.losses += strings.Join(strings.Fields(row[1]), " ") + "\n"
	}
	a.rawCommands = a.rawCommands || rawRow.MatchString(output)
}

// AddChanges adds the plan of one module, from the fields of which those rows are made.
func (a *Announced) AddChanges(changes []module.Change) {
	for _, c := range changes {
		for _, stop := range c.Impact.Stops {
			a.addRow(stop.Guest + " for an unknown time")
		}
		a.allStop = a.allStop || slices.Contains(c.Impact.Outages, "all guests")
		a.losses += c.Loss() + "\n"
		a.rawCommands = a.rawCommands || c.Impact.Opaque
	}
}

func (a *Announced) addRow(row string) {
	if a.named == nil {
		a.named = map[int]time.Duration{}
	}
	a.allStop = a.allStop || strings.HasPrefix(row, "all guests")
	for _, group := range stopGroup.FindAllStringSubmatch(row, -1) {
		estimate, _ := time.ParseDuration(toGoUnits.Replace(group[2])) // an unknown time is 0
		for _, id := range GuestsIn(group[1]) {
			a.named[id] += estimate
		}
		if more := moreStops.FindStringSubmatch(group[1]); more != nil {
			count, _ := strconv.Atoi(more[1])
			a.unnamed = append(a.unnamed, slices.Repeat([]time.Duration{estimate}, count)...)
		}
	}
}

// Violations lists the guests that were down without an announcement, were down much longer than announced, or are still down.
func (a *Announced) Violations(outages []guest.Outage) (violations []string) {
	unnamed := a.unnamed
	downtimes := Downtimes(outages)
	for _, id := range slices.Sorted(maps.Keys(downtimes)) {
		estimate, named := a.named[id]
		if !named && len(unnamed) > 0 {
			estimate, unnamed = unnamed[0], unnamed[1:]
		}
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
func (a *Announced) Names(id int) bool { return a.named[id] > 0 }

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
